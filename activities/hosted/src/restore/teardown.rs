//! Deletes a hosted cluster's objects and leaves its machines and its cloud identity alone.
//!
//! Deleting a HostedCluster destroys the machines, from 4.22 on even if it is paused.
//! The operator also adds its finalizer again while it is paused, so its clean-up can't be skipped.
//! Everything that the clean-up would destroy is therefore deleted first, without finalizers and with
//! no controller running.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::Deployment;
use windlass_cluster::{Cluster, Patch, UntypedObject, lease, retry_on_conflict};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes,
    requests_per_node, slow,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{Harm, Meaning, ObjectPart, WorkMark};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::removal::{deletion_outcome, deletions, doomed};
use crate::backup::kinds::{
    self, AGENT_CLUSTERS, AGENT_MACHINES, CAPI_CLUSTERS, CAPI_PAUSED, CLAIMS, CLUSTER_DEPLOYMENTS,
    CONTROL_PLANES, DEPLOYMENTS, ENDPOINT_SERVICES, HOSTED_CLUSTERS, JOBS, MACHINE_DEPLOYMENTS,
    MACHINE_SETS, MACHINES, NODE_POOLS, ObjectKind, PLATFORM_CLUSTERS, PLATFORM_MACHINES, PODS,
    STATEFUL_SETS, grants,
};
use crate::backup::tool::{OADP, running_backups, velero};
use crate::premises;
use crate::rbac::{CONTROL_PLANE, HOSTED};
use crate::scale::{AwaitPlaneStopped, PlaneWorkload};
use crate::target::HostedRef;

pub(super) const KEEP_NAMESPACE: &str =
    "hypershift.openshift.io/skip-delete-hosted-controlplane-namespace";

/// With this finalizer, the operator deletes the cluster's OIDC documents from their bucket.
const OIDC_FINALIZER: &str = "hypershift.io/aws-oidc-discovery";

/// The control-plane operator comes first, because it scales the others.
const CONTROLLERS: [&str; 3] = ["control-plane-operator", "cluster-api", "capi-provider"];

const SERVERS: [&str; 4] = [
    "hosted-cluster-config-operator",
    "openshift-oauth-apiserver",
    "openshift-apiserver",
    "kube-apiserver",
];

/// The deployments that act on machines.
pub fn controllers() -> Vec<PlaneWorkload> {
    CONTROLLERS.map(deployment).to_vec()
}

/// The deployments that act on machines or write to etcd.
pub fn writers() -> Vec<PlaneWorkload> {
    writer_names().map(deployment).collect()
}

pub(crate) fn writer_names() -> impl Iterator<Item = &'static str> {
    CONTROLLERS.into_iter().chain(SERVERS)
}

fn deployment(name: &str) -> PlaneWorkload {
    PlaneWorkload::Deployment(name.to_owned())
}

/// Dependents come before their owners, so that no deletion cascades to an object with finalizers.
fn stripped_kinds() -> Vec<ObjectKind> {
    let pools = [MACHINES, MACHINE_SETS, MACHINE_DEPLOYMENTS];
    let plane = [ENDPOINT_SERVICES, DEPLOYMENTS, STATEFUL_SETS, CONTROL_PLANES, CAPI_CLUSTERS];
    [&PLATFORM_MACHINES[..], &pools, &PLATFORM_CLUSTERS, &plane].concat()
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TearDownHosted {
    pub cluster: HostedRef,
    /// `None` if only parts of it are left.
    pub uid: Option<String>,
    /// Keeps the control plane's namespace, and in it the ClusterDeployment that binds the hosts.
    pub keeps_namespace: bool,
}

impl TearDownHosted {
    pub(crate) async fn tear_down(
        &self,
        cx: &ActivityContext<Cluster>,
        always_yields: bool,
    ) -> Result<String, ActivityError> {
        let world = cx.world();
        let cluster = &self.cluster;
        let management = cluster.management(world).await?;
        let done = format!("{cluster} is deleted; its machines were not touched");
        let hosted = doomed(&management, cluster, self.uid.as_deref()).await?;
        if hosted.is_none() && self.uid.is_some() {
            return Ok(done);
        }
        self.require_idle(world, hosted.as_ref()).await?;
        self.protect_hosts(&management).await?;
        if let Some(hosted) = &hosted {
            self.disarm(&management, hosted).await?;
        }
        if always_yields {
            postpone_if_stopped(cx).await?;
        }
        // The protections take a request for each machine, so a stop or a blackout may have come
        // meanwhile. Nothing is lost until here.
        cx.confirm().await?;
        for kind in stripped_kinds() {
            for object in kinds::owned(&management, cluster, kind).await? {
                remove(&management, kind, &object).await?;
            }
        }
        self.delete_jobs(&management).await?;
        for kind in [CLAIMS, NODE_POOLS] {
            for object in kinds::owned(&management, cluster, kind).await? {
                management.delete_untyped(kind, &object).await?;
            }
        }
        poll::until_met(cx, 1, &|| Box::pin(self.backups_ended(&management))).await?;
        if let Some(hosted) = doomed(&management, cluster, self.uid.as_deref()).await? {
            self.require_protected(&management, &hosted).await?;
            management.delete_untyped(HOSTED_CLUSTERS, &hosted).await?;
        }
        Ok(done)
    }

    async fn require_idle(
        &self,
        world: &Cluster,
        hosted: Option<&UntypedObject>,
    ) -> Result<(), ActivityError> {
        let cluster = &self.cluster;
        if hosted.is_some_and(|hosted| !kinds::is_paused(hosted)) {
            let message = format!(
                "{cluster} is no longer paused, so its controllers could destroy the machines; \
                 find out who unpaused it"
            );
            return Err(ActivityError::permanent("unpaused", message));
        }
        let stopped = AwaitPlaneStopped { cluster: cluster.clone(), workloads: controllers() };
        match stopped.observe(world).await? {
            Verdict::Met { .. } => Ok(()),
            Verdict::Failed { code, message } => Err(ActivityError::permanent(code, message)),
            Verdict::NotYet { .. } => Err(ActivityError::transient(
                "still-running",
                format!("a machine controller of {cluster} still has a pod"),
            )),
        }
    }

    /// An unpaused AgentMachine unbinds its host when it is deleted, and so does a
    /// ClusterDeployment without `preserveOnDelete`. Without an owner, the latter outlives the
    /// AgentCluster.
    async fn protect_hosts(&self, management: &Cluster) -> Result<(), ActivityError> {
        let pause = Patch::Merge(json!({"metadata": {"annotations": {CAPI_PAUSED: "true"}}}));
        for kind in [AGENT_MACHINES, AGENT_CLUSTERS] {
            for object in kinds::owned(management, &self.cluster, kind).await? {
                if object.annotation(CAPI_PAUSED) != Some("true") {
                    management.patch_untyped(kind, &object, &pause).await?;
                }
            }
        }
        let preserve = Patch::Merge(json!({
            "metadata": {"ownerReferences": null},
            "spec": {"preserveOnDelete": true},
        }));
        for object in kinds::owned(management, &self.cluster, CLUSTER_DEPLOYMENTS).await? {
            if !is_preserved(&object) {
                management.patch_untyped(CLUSTER_DEPLOYMENTS, &object, &preserve).await?;
            }
        }
        Ok(())
    }

    async fn disarm(
        &self,
        management: &Cluster,
        hosted: &UntypedObject,
    ) -> Result<(), ActivityError> {
        let mut kept = hosted.finalizers().to_vec();
        kept.retain(|finalizer| finalizer != OIDC_FINALIZER);
        keep_finalizers(management, HOSTED_CLUSTERS, hosted, &kept).await?;
        if self.keeps_namespace && hosted.annotation(KEEP_NAMESPACE) != Some("true") {
            let keep = Patch::Merge(json!({"metadata": {"annotations": {KEEP_NAMESPACE: "true"}}}));
            management.patch_untyped(HOSTED_CLUSTERS, hosted, &keep).await?;
        }
        Ok(())
    }

    /// The Job of a failed etcd repair has no owner, and deleting a Job leaves its pods.
    async fn delete_jobs(&self, management: &Cluster) -> Result<(), ActivityError> {
        for kind in [JOBS, PODS] {
            for object in kinds::owned(management, &self.cluster, kind).await? {
                if kind == JOBS || object.label("job-name").is_some() {
                    management.delete_untyped(kind, &object).await?;
                }
            }
        }
        Ok(())
    }

    /// Any backup turns `preserveOnDelete` off.
    async fn backups_ended(&self, management: &Cluster) -> Result<Verdict, ActivityError> {
        let cluster = &self.cluster;
        let mut backups = Vec::new();
        if !kinds::owned(management, cluster, CLUSTER_DEPLOYMENTS).await?.is_empty() {
            backups = running_backups(management, cluster).await?;
        }
        let reason = |backup| {
            let what = "is running, and may turn off the protection of the hosts";
            Reason::waiting(format!("backup {backup}"), what)
                .look(format!("{} get backups.velero.io", cluster.oc_in(OADP)))
        };
        Ok(Verdict::from_reasons(backups.iter().map(reason).collect(), String::new))
    }

    /// Reads the protections again. The next attempt sets what is missing.
    async fn require_protected(
        &self,
        management: &Cluster,
        hosted: &UntypedObject,
    ) -> Result<(), ActivityError> {
        let cluster = &self.cluster;
        let deployments = kinds::owned(management, cluster, CLUSTER_DEPLOYMENTS).await?;
        let Some(lapse) = self.lapse(hosted, &deployments) else {
            return Ok(());
        };
        let message = format!("{cluster} is not deleted yet: {lapse}");
        Err(ActivityError::transient("unprotected", message))
    }

    /// The protection that is missing, given the HostedCluster and its ClusterDeployments.
    pub(super) fn lapse(
        &self,
        hosted: &UntypedObject,
        deployments: &[UntypedObject],
    ) -> Option<String> {
        if hosted.finalizers().iter().any(|one| one == OIDC_FINALIZER) {
            Some(format!("it has the finalizer {OIDC_FINALIZER} again"))
        } else if self.keeps_namespace && hosted.annotation(KEEP_NAMESPACE) != Some("true") {
            Some(format!("it has lost the annotation {KEEP_NAMESPACE}"))
        } else if !deployments.iter().all(is_preserved) {
            Some("its ClusterDeployment has lost preserveOnDelete".to_owned())
        } else {
            None
        }
    }
}

/// The runner's own check lets the retry of a failed step pass a freeze. After this refusal, the
/// runner decides whether the next attempt may begin.
async fn postpone_if_stopped(cx: &ActivityContext<Cluster>) -> Result<(), ActivityError> {
    let run = cx.attempt().run;
    let now = cx.world().time();
    let stops = lease::read_stops(cx.world()).await?.stops;
    if stops.iter().any(|stop| stop.freezes_at(now) || stop.pauses(run) || stop.ends(run)) {
        let why = "a stop has come before the deletions";
        return Err(ActivityError::transient(ActivityError::POSTPONED, why));
    }
    Ok(())
}

fn is_preserved(deployment: &UntypedObject) -> bool {
    let owners = deployment.metadata.owner_references.as_deref();
    deployment.spec["preserveOnDelete"] == true && owners.unwrap_or_default().is_empty()
}

async fn remove(
    management: &Cluster,
    kind: ObjectKind,
    object: &UntypedObject,
) -> Result<(), ActivityError> {
    if kind == DEPLOYMENTS {
        // The operator keeps adding its finalizer to these, until they are terminating.
        management.delete_untyped(kind, object).await?;
        return keep_finalizers(management, kind, object, &[]).await;
    }
    keep_finalizers(management, kind, object, &[]).await?;
    Ok(management.delete_untyped(kind, object).await?)
}

async fn keep_finalizers(
    management: &Cluster,
    kind: ObjectKind,
    object: &UntypedObject,
    kept: &[String],
) -> Result<(), ActivityError> {
    if object.finalizers() == kept {
        return Ok(());
    }
    let patch = Patch::Json(json!([
        {"op": "test", "path": "/metadata/uid", "value": object.uid()},
        {"op": "test", "path": "/metadata/finalizers", "value": object.finalizers()},
        {"op": "replace", "path": "/metadata/finalizers", "value": kept},
    ]));
    let patched = management.patch_untyped(kind, object, &patch).await;
    patched.map_err(retry_on_conflict)
}

impl ClusterActivity for TearDownHosted {
    card!("tear-down-hosted-cluster", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Begins(Harm::HostedRestore)]).changes(|step| {
            let plane = step.cluster.name.control_plane_namespace();
            vec![ObjectPart::of::<Deployment>(Some(&plane), premises::OPERATOR, "")]
        });
    type Output = String;

    fn summary(&self) -> String {
        format!("delete hosted cluster {}, but not its machines", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.cluster.name;
        let plane = name.control_plane_namespace();
        vec![
            format!("PATCH each AgentMachine and AgentCluster in {plane}: {CAPI_PAUSED}=true"),
            format!("PATCH each ClusterDeployment in {plane}: preserveOnDelete, and no owner"),
            format!("PATCH HostedCluster {name}: remove the finalizer {OIDC_FINALIZER}"),
            format!(
                "DELETE, without their finalizers, the machine objects, workloads and \
                 HostedControlPlane in {plane}"
            ),
            format!("DELETE each Job, its pods, and each PersistentVolumeClaim in {plane}"),
            format!("DELETE its NodePools, then HostedCluster {name}"),
        ]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        deletions(&self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(CONTROL_PLANE, &["list", "patch", "delete"], &stripped_kinds()),
            // None is deleted, but OpenShift asks for that right before it removes an owner.
            grants(CONTROL_PLANE, &["list", "patch", "delete"], &[CLUSTER_DEPLOYMENTS]),
            grants(CONTROL_PLANE, &["list", "delete"], &[CLAIMS, JOBS, PODS]),
            grants(HOSTED, &["list", "delete"], &[NODE_POOLS]),
            grants(HOSTED, &["list", "patch", "delete"], &[HOSTED_CLUSTERS]),
            AwaitPlaneStopped::permissions(),
            vec![velero("list", "backups")],
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    /// Two requests for each machine object, of a few hundred machines.
    fn limits(&self) -> ActivityOptions {
        slow(minutes(20) + requests_per_node().timeout)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        // A restore keeps the namespace. Its retry must go on, since the hosted API may be down.
        let always_yields = !self.keeps_namespace;
        self.tear_down(&cx, always_yields).await
    }

    /// The HostedCluster goes last, and every earlier write is safe to repeat.
    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        match &self.uid {
            Some(uid) => deletion_outcome(cx.world(), &self.cluster, uid).await,
            None => Ok(OutcomeCheck::DidNotHappen(
                "another attempt deletes only what is still left".to_owned(),
            )),
        }
    }
}
