//! The checks before a move, on both management clusters.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::views::hosted::{HostedCluster, NodePool, StorageLocation};
use windlass_cluster::views::{
    Condition, Conditions as _, ConfigMap, Deployment, Namespace, View as _,
};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::check::FindingKey;
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{Permission, on, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{AcceptChecks as _, Check, CheckFindings, PlanFindings};

use crate::backup::binding::LateBinding;
use crate::backup::check::judge_holds;
use crate::backup::content::judge_skips;
use crate::backup::kinds::{self, CLAIMS, HOSTED_CLUSTERS, NODE_POOLS, STORAGE_CLASSES, grants};
use crate::backup::tool::{BackupTool, READ_TOOL};
use crate::backup::{BackupScope, BackupSurvey};
use crate::outage::Outage;
use crate::pools::observation::unpause_warning;
use crate::rbac::{CONTROL_PLANE, GET_HOSTED, HOSTED, LIST_STORAGE_CLASSES, READ_WEBHOOKS};
use crate::restore::CreateRestore;
use crate::restore::hosts::BoundHosts;
use crate::restore::selection::HostObjects;
use crate::state::unpause_command;
use crate::target::{HostedRef, PeerContext};
use crate::{checks, premises};

/// Where the HyperShift operator is installed by default.
const OPERATOR: &str = "hypershift";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckMove {
    pub cluster: HostedRef,
    /// The target's kubeconfig context.
    pub to_context: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveSurvey {
    pub findings: PlanFindings,
    /// The HostedCluster's uid on the source.
    pub uid: String,
    pub target: HostedRef,
    pub scope: BackupScope,
    pub hosts: Option<HostObjects>,
    /// The DNS names that must follow the control plane.
    pub names: Vec<String>,
    /// Those of them that belong to a Route.
    pub routed_names: Vec<String>,
    /// Whether the nodes reach the control plane through AWS PrivateLink.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_private_link: bool,
}

/// Each published service, with its DNS name if that is fixed.
fn published(hosted: &UntypedObject) -> Vec<(&str, Option<&str>)> {
    fn named(service: &Value) -> (&str, Option<&str>) {
        let strategy = &service["servicePublishingStrategy"];
        let name = match strategy["type"].as_str() {
            Some("LoadBalancer") => &strategy["loadBalancer"]["hostname"],
            Some("NodePort") => &strategy["nodePort"]["address"],
            Some(_) | None => &strategy["route"]["hostname"],
        };
        let is_name = |name: &&str| !name.is_empty() && name.parse::<IpAddr>().is_err();
        let service = service["service"].as_str().unwrap_or_default();
        (service, name.as_str().filter(is_name))
    }
    let services = hosted.spec["services"].as_array().into_iter().flatten();
    // The operators no longer publish these two.
    let is_used = |(service, _): &(&str, _)| !matches!(*service, "OIDC" | "OVNSbDb");
    services.map(named).filter(is_used).collect()
}

fn is_routed(hosted: &UntypedObject, name: &str) -> bool {
    let mut services = hosted.spec["services"].as_array().into_iter().flatten();
    services.any(|service| service["servicePublishingStrategy"]["route"]["hostname"] == name)
}

/// P55.
pub(super) fn judge_names(hosted: &UntypedObject, private_access: Option<&str>) -> Check {
    let mut findings = CheckFindings::default();
    let services = published(hosted);
    let api = services.iter().find(|(service, _)| *service == "APIServer");
    match api.and_then(|(_, name)| *name) {
        Some(name) => findings.fine(format!("the nodes reach the API as {name}")),
        None => findings.block([
            "service APIServer has no host name, so the nodes would keep calling the source"
                .to_owned(),
        ]),
    }
    let is_private = private_access == Some("Private");
    if is_private {
        findings.block([
            "its endpointAccess is Private, so it has no public name that could lead to the target"
                .to_owned(),
        ]);
    } else {
        findings.warn(private_access.map(|access| {
            format!(
                "its endpointAccess is {access}, so the target's operator needs AWS credentials \
                 for its region; if it refuses the paused copy, the run starts the source again"
            )
        }));
    }
    let unnamed =
        services.iter().filter(|(service, name)| name.is_none() && *service != "APIServer");
    findings.warn(
        unnamed.map(|(service, _)| {
            format!("service {service} has no host name, so its address changes")
        }),
    );
    let remedy = if is_private {
        "create a new hosted cluster on the target with `hcp create cluster aws`"
    } else if private_access.is_some() {
        "install the target's operator like the source's; spec.services can't be changed"
    } else {
        "spec.services can't be changed after creation"
    };
    checks::FIXED_NAMES.judge(findings, remedy)
}

/// P39 and P40. The target resumes everything, so it can't keep a pause.
fn judge_state(cluster: &HostedRef, hosted: &HostedCluster, pools: &[NodePool]) -> [Check; 2] {
    let mut health = CheckFindings::default();
    let object = format!("hosted cluster {cluster}");
    let key = |symptom| FindingKey::new(checks::HEALTH.id, &object, symptom);
    if hosted.holds("Available").is_none() {
        let why = hosted.condition("Available").map(Condition::explanation);
        let why = why.unwrap_or("it has no status");
        health.block_on([key("Available")], format!("it is not available: {why}"));
    }
    let updating = ["Progressing", "ClusterVersionProgressing"].map(|kind| hosted.holds(kind));
    if let Some(updating) = updating.into_iter().flatten().next() {
        let line = format!("it is being updated: {}", updating.explanation());
        health.block_on([key("updating")], line);
    }
    health.fine("it is available, and no update is under way");
    let mut leftovers = CheckFindings::default();
    let is_set = |until: Option<&str>| until.is_some_and(|one| !one.eq_ignore_ascii_case("false"));
    let name = hosted.name();
    leftovers.block(is_set(hosted.spec.paused_until.as_deref()).then(|| {
        let command = unpause_command(cluster, "hostedcluster", name);
        format!("hostedcluster/{name} is paused: {command}")
    }));
    let paused = pools.iter().filter(|pool| is_set(pool.spec.paused_until.as_deref()));
    leftovers.block(paused.map(|pool| {
        format!("nodepool/{} is paused: {}", pool.name(), unpause_warning(cluster, hosted, pool))
    }));
    leftovers.fine("nothing is paused");
    [
        checks::HEALTH.judge(health, "fix that first, or wait for the update to end"),
        checks::LEFTOVERS.judge(leftovers, "the move would end these pauses; end them first"),
    ]
}

impl CheckMove {
    async fn connect(&self, source: &Cluster) -> Result<Arc<Cluster>, ActivityError> {
        let connected = Box::pin(source.peer(&self.to_context, None)).await;
        connected.map_err(|error| ActivityError {
            message: error.message.replace("--context", "--to-context"),
            ..error
        })
    }

    fn copy_on(&self, target: &Cluster) -> HostedRef {
        let on = PeerContext { context: self.to_context.clone(), cluster: target.id().clone() };
        HostedRef { name: self.cluster.name.clone(), on: Some(on) }
    }

    /// P59, on the target.
    async fn judge_collisions(
        &self,
        target: &Cluster,
        pools: &[NodePool],
    ) -> Result<Check, ActivityError> {
        let name = &self.cluster.name;
        let plane = name.control_plane_namespace();
        let mut taken = Vec::new();
        if kinds::find_hosted(target, &self.cluster).await?.is_some() {
            taken.push(format!("hosted cluster {name}"));
        }
        if target.get::<Namespace>(None, &plane).await?.is_some() {
            taken.push(format!("namespace {plane}"));
        }
        let theirs = target.list_untyped(NODE_POOLS, Some(&name.namespace)).await?;
        let twins = theirs.iter().filter(|one| pools.iter().any(|pool| pool.name() == one.name()));
        taken.extend(twins.map(|pool| format!("node pool {}", pool.name())));
        let mut findings = CheckFindings::default();
        findings.block(taken.iter().map(|what| format!("{} already has {what}", self.to_context)));
        findings.fine(format!("only {name} moves, and its names are free on the target"));
        Ok(checks::NAMESPACE_SHARED.judge(findings, "remove it there, or choose another target"))
    }

    /// P56.
    async fn judge_target(
        &self,
        source: &Cluster,
        target: &Cluster,
        hosted: &HostedCluster,
        copy: &HostedRef,
        claims: &[UntypedObject],
        location: Option<&StorageLocation>,
    ) -> Result<Check, ActivityError> {
        let context = &self.to_context;
        let mut findings = CheckFindings::default();
        let tool = BackupTool::read(target).await?;
        let bucket = location.map(|location| &location.spec.object_storage);
        let shared = tool.locations.iter().find(|one| Some(&one.spec.object_storage) == bucket);
        for (symptom, problem) in tool.problems(shared) {
            findings.block_as(symptom, format!("on {context}: {problem}"));
        }
        let classes = target.list_untyped(STORAGE_CLASSES, None).await?;
        let claims: Vec<(&str, &str)> = claims
            .iter()
            .filter_map(|claim| Some((claim.name(), claim.spec["storageClassName"].as_str()?)))
            .collect();
        let binding = LateBinding::read(target, &tool).await?;
        binding.judge(copy, &claims, &mut findings);
        let mut needed: BTreeSet<&str> = claims.iter().map(|(_, class)| *class).collect();
        needed.retain(|name| classes.iter().all(|class| class.name() != *name));
        findings.block(needed.iter().map(|name| format!("{context} lacks StorageClass {name}")));
        let minor = minor_of(hosted);
        match supported_minors(target).await? {
            Some(minors) if minors.contains(&minor) => {}
            Some(minors) => findings.block([format!(
                "the HyperShift operator on {context} supports {}, but not {minor}",
                minors.join(", ")
            )]),
            None => findings.block([format!(
                "{context} has no ConfigMap {OPERATOR}/supported-versions; is HyperShift installed?"
            )]),
        }
        if hosted.spec.platform.kind == "AWS" {
            let ours: Option<Deployment> = source.get(Some(OPERATOR), "external-dns").await?;
            let theirs: Option<Deployment> = target.get(Some(OPERATOR), "external-dns").await?;
            if ours.is_some() && theirs.is_none() {
                findings.warn([format!("{context} has no external-dns to publish the names")]);
            }
        }
        findings.fine(format!("{context} supports {minor}, and has the bucket and storage class"));
        let remedy = "set up the target like the source, with OADP on the same bucket and prefix";
        Ok(checks::TARGET_CLUSTER.judge(findings, remedy))
    }
}

fn minor_of(hosted: &HostedCluster) -> String {
    let newest = hosted.status.version.history.first();
    let parts = newest.map_or("", |entry| &entry.version).split('.');
    parts.take(2).collect::<Vec<_>>().join(".")
}

async fn supported_minors(target: &Cluster) -> Result<Option<Vec<String>>, ActivityError> {
    #[derive(Deserialize)]
    struct MinorList {
        versions: Vec<String>,
    }
    let map: Option<ConfigMap> = target.get(Some(OPERATOR), "supported-versions").await?;
    let text = map.and_then(|mut map| map.data.remove("supported-versions"));
    let list = text.map(|text| serde_json::from_str::<MinorList>(&text)).transpose();
    let list = list.map_err(|error| {
        let message = format!("ConfigMap {OPERATOR}/supported-versions can't be read: {error}");
        ActivityError::permanent("unreadable", message)
    })?;
    Ok(list.map(|list| list.versions))
}

impl ClusterActivity for CheckMove {
    card!("check-hosted-move", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|survey: &mut MoveSurvey| &mut survey.findings);
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.establishes(|Self { cluster, .. }, survey| {
            let exists = premises::exists(&cluster.name, survey.uid.clone());
            let mut found = vec![exists.only_until(CreateRestore::NAME)];
            if survey.findings.blockers(&[]).is_empty() {
                found.push(premises::unpaused(&cluster.name));
            }
            found
        });
    type Output = MoveSurvey;

    fn summary(&self) -> String {
        format!("check that {} can move to {}", self.cluster, self.to_context)
    }

    fn permissions() -> Vec<Permission> {
        let others = vec![
            GET_HOSTED,
            on("get", "", "namespaces"),
            LIST_STORAGE_CLASSES,
            within(OPERATOR, "get", "", "configmaps").named("supported-versions"),
            within(OPERATOR, "get", "apps", "deployments").named("external-dns"),
        ];
        [
            grants(HOSTED, &["list"], &[HOSTED_CLUSTERS, NODE_POOLS]),
            grants(CONTROL_PLANE, &["list"], &[CLAIMS]),
            READ_TOOL.to_vec(),
            READ_WEBHOOKS.to_vec(),
            BoundHosts::permissions(),
            others,
        ]
        .concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MoveSurvey, ActivityError> {
        let source = cx.world();
        let cluster = &self.cluster;
        let hosted = kinds::require_hosted(source, cluster).await?;
        let platform = kinds::platform(&hosted);
        if !matches!(platform, "Agent" | "AWS") {
            let message = format!(
                "{cluster} is on {platform}, and only nodes on Agent and AWS can follow their \
                 control plane; create a new hosted cluster with `hcp create cluster`"
            );
            return Err(ActivityError::permanent("unsupported-platform", message));
        }
        let target = self.connect(source).await?;
        let typed = cluster.read(source).await?;
        let pools = cluster.pools(source).await?;
        let hosts = BoundHosts::read(source, cluster, &hosted).await?;
        let tool = BackupTool::read(source).await?;
        let claims = kinds::owned(source, cluster, CLAIMS).await?;
        let copy = self.copy_on(&target);
        let BackupSurvey { mut findings, scope } = BackupSurvey::of(cluster, &hosted, &tool);
        findings.checks.extend(judge_state(cluster, &typed, &pools));
        findings.checks.extend(hosts.as_ref().map(|hosts| hosts.judge(true)));
        findings.checks.extend([
            judge_names(&hosted, typed.private_access()),
            self.judge_target(source, &target, &typed, &copy, &claims, tool.default_location())
                .await?,
            self.judge_collisions(&target, &pools).await?,
        ]);
        findings.checks.extend(judge_skips(cluster, &claims, CheckFindings::block));
        findings.checks.extend(judge_holds(source, cluster).await?);
        let outage = Outage::new(&cluster.name, &hosted.spec);
        let both = [source, &*target];
        let check = outage.check(&both, tool.default_location()).await?;
        findings.checks.extend(check);
        let pin = format!("the cluster behind context {}", self.to_context);
        findings.pins.insert(pin, target.id().to_string());
        let pin = format!("the uid of {cluster}");
        findings.pins.insert(pin, hosted.uid().to_owned());
        let names = published(&hosted).into_iter().filter_map(|(_, name)| name);
        let names: BTreeSet<String> = names.map(str::to_owned).collect();
        Ok(MoveSurvey {
            findings: findings
                .fact("target", format!("{} (cluster {})", self.to_context, target.id())),
            target: copy,
            has_private_link: typed.private_access().is_some(),
            scope,
            hosts: hosts.as_ref().map(BoundHosts::objects),
            routed_names: names.iter().filter(|name| is_routed(&hosted, name)).cloned().collect(),
            names: names.into_iter().collect(),
            uid: hosted.uid().to_owned(),
        })
    }
}
