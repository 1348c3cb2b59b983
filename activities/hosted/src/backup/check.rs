//! The checks before a backup.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View as _;
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{Check, CheckFindings, PlanFindings};

use super::content::judge_skips;
use super::kept::persons_pause;
use super::kinds::{self, CLAIMS, HOSTED_CLUSTERS, NODE_POOLS, grants};
use super::tool::{BackupTool, READ_TOOL, judge_tool};
use crate::checks;
use crate::pools::observation::held_in_namespace;
use crate::rbac::{CONTROL_PLANE, HOSTED};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckBackup {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackupSurvey {
    pub findings: PlanFindings,
    pub scope: BackupScope,
}

/// What a backup covers, and where it goes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BackupScope {
    pub platform: String,
    pub namespaces: Vec<String>,
    pub location: String,
}

impl BackupSurvey {
    pub(crate) fn of(cluster: &HostedRef, hosted: &UntypedObject, tool: &BackupTool) -> Self {
        let name = &cluster.name;
        let location = tool.default_location();
        let mut of_tool = tool.findings(location);
        let read_only = location.filter(|location| location.spec.access_mode == "ReadOnly");
        of_tool.block(
            read_only.map(|one| format!("BackupStorageLocation {} is read-only", one.name())),
        );
        let mut namespaces = vec![name.namespace.clone(), name.control_plane_namespace()];
        let hosts = kinds::agent_namespace(hosted).map(str::to_owned);
        namespaces.extend(hosts.filter(|hosts| !namespaces.contains(hosts)));
        let scope = BackupScope {
            platform: kinds::platform(hosted).to_owned(),
            namespaces,
            location: location.map_or("default", |one| one.name()).to_owned(),
        };
        let checks = vec![judge_copy(hosted), judge_tool(of_tool, location)];
        let findings = PlanFindings::of(checks)
            .fact("hosted cluster", format!("{name} on {}", scope.platform))
            .fact(
                "backs up",
                format!("{} to location {}", scope.namespaces.join(", "), scope.location),
            );
        Self { findings, scope }
    }
}

/// P43: what a restore needs and the backup can't hold.
fn judge_copy(hosted: &UntypedObject) -> Check {
    let mut findings = CheckFindings::default();
    if kinds::etcd_volumes(hosted) == 0 {
        findings.warn(["etcd is unmanaged, so its data is not in the backup".to_owned()]);
    }
    if hosted.spec["secretEncryption"]["type"] == "kms" {
        findings.warn(["a KMS key encrypts etcd's Secrets, and is not in the backup".to_owned()]);
    }
    findings.fine("this run takes one, with the Secrets that etcd's data needs");
    checks::COPY.judge(findings, "keep it for as long as the backup")
}

/// P60. Nothing on the cluster tells the plugin's age.
pub(crate) async fn judge_holds(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Option<Check>, ActivityError> {
    let held = held_in_namespace(management, cluster).await?;
    let mut findings = CheckFindings::default();
    findings.block(held.iter().map(|pool| {
        format!(
            "an update holds node pool {} of {}/{}, and its nodes roll if the backup unpauses it",
            pool.name(),
            cluster.name.namespace,
            pool.spec.cluster_name
        )
    }));
    let namespace = &cluster.name.namespace;
    let mut paused = management.list_untyped(NODE_POOLS, Some(namespace)).await?;
    paused.retain(|pool| persons_pause(pool, management.time()).is_some());
    findings.warn(paused.iter().map(|pool| {
        format!(
            "node pool {} of {namespace}/{} is paused, and a change that waits there begins if the \
             backup unpauses it",
            pool.name(),
            kinds::cluster_of(pool)
        )
    }));
    let remedy = if held.is_empty() {
        "OADP's hypershift plugin from before March 2026 unpauses every node pool in the \
         namespace: make sure that your plugin is newer"
    } else {
        "OADP's hypershift plugin from before March 2026 unpauses every node pool in the \
         namespace: update these pools with hosted-update first, or accept this check if your \
         plugin is newer"
    };
    let is_found = !held.is_empty() || !paused.is_empty();
    Ok(is_found.then(|| checks::POOLS_STAY.judge(findings, remedy)))
}

impl ClusterActivity for CheckBackup {
    card!("check-hosted-backup", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|survey: &mut BackupSurvey| &mut survey.findings);
    type Output = BackupSurvey;

    fn summary(&self) -> String {
        format!("check that {} can be backed up", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(HOSTED, &["list"], &[HOSTED_CLUSTERS, NODE_POOLS]),
            grants(CONTROL_PLANE, &["list"], &[CLAIMS]),
            READ_TOOL.to_vec(),
        ]
        .concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<BackupSurvey, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = kinds::require_hosted(&management, &self.cluster).await?;
        let tool = BackupTool::read(&management).await?;
        let mut survey = BackupSurvey::of(&self.cluster, &hosted, &tool);
        let claims = kinds::owned(&management, &self.cluster, CLAIMS).await?;
        // A copy of etcd is worth having even so, and the run fails only once it has one.
        let skipped = judge_skips(&self.cluster, &claims, CheckFindings::warn);
        survey.findings.checks.extend(skipped);
        let holds = judge_holds(&management, &self.cluster).await?;
        survey.findings.checks.extend(holds);
        Ok(survey)
    }
}
