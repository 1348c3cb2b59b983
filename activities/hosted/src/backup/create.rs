//! Creates a Velero Backup and waits for it.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::VeleroBackup;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits,
};
use windlass_common::condition::Verdict;
use windlass_common::lasting::LastingWrite;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use super::check::BackupScope;
use super::content::{self, VolumeCopies};
use super::kinds::{self, HOSTED_CLUSTERS, grants};
use super::progress::{self, RestoredClaims};
use super::tool::{OADP, RUN_LABEL, velero};
use crate::limits;
use crate::rbac::{CONTROL_PLANE, HOSTED, LIST_NODES};
use crate::target::HostedRef;

/// What the operators can't rebuild, or would rebuild with a new identity.
const RESOURCES: [&str; 22] = [
    "configmaps",
    "secrets",
    "services",
    "serviceaccounts",
    "pods",
    "persistentvolumes",
    "persistentvolumeclaims",
    "deployments.apps",
    "statefulsets.apps",
    "poddisruptionbudgets.policy",
    "priorityclasses.scheduling.k8s.io",
    "roles.rbac.authorization.k8s.io",
    "rolebindings.rbac.authorization.k8s.io",
    "routes.route.openshift.io",
    "hostedclusters.hypershift.openshift.io",
    "hostedcontrolplanes.hypershift.openshift.io",
    "nodepools.hypershift.openshift.io",
    "clusters.cluster.x-k8s.io",
    "machinedeployments.cluster.x-k8s.io",
    "machinesets.cluster.x-k8s.io",
    "machines.cluster.x-k8s.io",
    "clusterdeployments.hive.openshift.io",
];

const HOST_RESOURCES: [&str; 4] = [
    "agents.agent-install.openshift.io",
    "infraenvs.agent-install.openshift.io",
    "nmstateconfigs.agent-install.openshift.io",
    "baremetalhosts.metal3.io",
];

pub(super) fn resources(platform: &str) -> Vec<String> {
    let (group, others): (_, &[&str]) = match platform {
        "Agent" => ("capi-provider.agent-install.openshift.io", &HOST_RESOURCES),
        "KubeVirt" => ("infrastructure.cluster.x-k8s.io", &["datavolumes.cdi.kubevirt.io"]),
        _ => ("infrastructure.cluster.x-k8s.io", &[]),
    };
    let prefix = platform.to_lowercase();
    let of_platform = ["clusters", "machinetemplates", "machines"]
        .iter()
        .filter(|_| platform != "None")
        .map(|kind| format!("{prefix}{kind}.{group}"));
    // A pod brings its claims past any selector, so those of the machines would add the boot disks.
    let is_wanted = |kind: &&&str| platform != "KubeVirt" || **kind != "pods";
    let fixed = RESOURCES.iter().filter(is_wanted).chain(others);
    let fixed = fixed.map(ToString::to_string);
    fixed.chain(of_platform).collect()
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateBackup {
    pub cluster: HostedRef,
    pub name: String,
    pub scope: BackupScope,
    pub keep_seconds: u64,
}

impl CreateBackup {
    fn spec(&self) -> Value {
        let mut spec = json!({
            "includedNamespaces": self.scope.namespaces,
            "includedResources": resources(&self.scope.platform),
            "storageLocation": self.scope.location,
            "ttl": format!("{}s", self.keep_seconds),
            "snapshotVolumes": true,
            "snapshotMoveData": true,
            "defaultVolumesToFsBackup": false,
        });
        if self.scope.platform == "KubeVirt" {
            // The boot images are large, and are imported again.
            let key = content::BOOT_DISK;
            spec["labelSelector"] =
                json!({"matchExpressions": [{"key": key, "operator": "DoesNotExist"}]});
        }
        spec
    }
}

impl ClusterActivity for CreateBackup {
    card!("create-velero-backup", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("start a backup of {}", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let path = VeleroBackup::RESOURCE.path(Some(OADP));
        vec![format!("POST {path} {}", json!({"spec": self.spec()}))]
    }

    /// Velero's plugin pauses them for the backup.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        Vec::from(kinds::manifests(&self.cluster).map(|it| it.set("spec.pausedUntil", None)))
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![velero("get", "backups"), velero("create", "backups")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let run = cx.attempt().run.to_string();
        match management.get::<VeleroBackup>(Some(OADP), &self.name).await? {
            Some(found) if found.label(RUN_LABEL) == Some(&run) => {}
            Some(_) => {
                let message =
                    format!("backup {} exists and is not this run's; start a new run", self.name);
                return Err(ActivityError::permanent("name-taken", message));
            }
            None => {
                let backup = json!({
                    "apiVersion": "velero.io/v1",
                    "kind": "Backup",
                    "metadata": {"name": self.name, "namespace": OADP, "labels": {RUN_LABEL: run}},
                    "spec": self.spec(),
                });
                management.create::<VeleroBackup>(Some(OADP), &backup).await?;
            }
        }
        Ok(format!("backup {} was requested", self.name))
    }
}

/// Waits until a backup has ended, and fails unless the hosted cluster can be restored from it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitBackup {
    pub cluster: HostedRef,
    pub name: String,
}

impl AwaitBackup {
    async fn observe(&self, cx: &ActivityContext<Cluster>) -> Result<Verdict, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(cx.world()).await?;
        let name = &self.name;
        let backup: VeleroBackup = management.must_get(Some(OADP), name).await?;
        let copies = VolumeCopies::uploaded(&management, &backup, &self.cluster.name).await?;
        let look = format!("velero -n {OADP} backup describe {name} --details");
        if !backup.status.has_ended() {
            let own = progress::of_request(cluster, "backup", &backup, &backup.status, cx.now());
            let mut reasons = vec![own];
            reasons.extend(progress::on_silent_nodes(cluster, &management, &copies).await);
            reasons.extend(progress::of_copies(
                cluster,
                "datauploads",
                &copies,
                &RestoredClaims::default(),
            ));
            return Ok(Verdict::from_reasons(reasons, String::new));
        }
        let hosted = kinds::require_hosted(&management, &self.cluster).await?;
        let mut problems =
            content::object_problems(&backup, &self.cluster.name, kinds::platform(&hosted));
        problems.extend(copies.problems(kinds::etcd_volumes(&hosted)));
        let claims = kinds::owned(&management, cluster, kinds::CLAIMS).await?;
        problems.extend(content::Uncopied::of(&claims, &backup, &copies).problem());
        if !problems.is_empty() {
            let message = format!(
                "backup {name} can't restore {}: {}; see `{look}`",
                self.cluster,
                problems.join("; ")
            );
            return Ok(Verdict::Failed { code: "backup-incomplete", message });
        }
        let expiry = backup.status.expiration.map(content::utc);
        let evidence = format!(
            "backup {name} holds {} items and {}; it expires {}",
            backup.status.progress.items_done,
            copies.summary(),
            expiry.as_deref().unwrap_or("never")
        );
        Ok(Verdict::Met { evidence })
    }
}

impl ClusterActivity for AwaitBackup {
    card!("await-velero-backup", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait for the backup, and check that it holds etcd".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let mut permissions = grants(HOSTED, &["list"], &[HOSTED_CLUSTERS]);
        permissions.extend(grants(CONTROL_PLANE, &["list"], &[kinds::CLAIMS]));
        permissions.extend([velero("get", "backups"), velero("list", "datauploads")]);
        permissions.push(LIST_NODES);
        permissions
    }

    fn duration(&self, _: &PlanState) -> Spread {
        content::TRANSFER
    }

    fn limits(&self) -> ActivityOptions {
        waits(limits::VELERO)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(&cx))).await
    }
}
