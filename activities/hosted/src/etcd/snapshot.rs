//! Takes a snapshot of a running etcd, and keeps it beside the journal.

use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use super::check::UNMANAGED;
use super::container::{EtcdContainer, TRANSFER_LIMIT, is_about_access};
use super::file::{EtcdFile, SnapshotOrigin, download};
use super::layout::{SCRATCH, bytes_text};
use super::observe::{read_members, read_settled};
use super::rbac::READ_ETCD;
use super::status::{Answering, EtcdStatus};
use crate::limits;
use crate::target::HostedRef;

/// The snapshot's file in a member's pod. Not on the data volume, which it could fill.
pub fn scratch_file() -> String {
    format!("{SCRATCH}/windlass-snapshot.db")
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SaveEtcdSnapshot {
    pub cluster: HostedRef,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EtcdSnapshot {
    /// The file has mode 0600.
    pub path: String,
    pub bytes: u64,
    /// Hex-encoded.
    pub sha256: String,
    pub revision: u64,
    pub member: String,
    /// Names the key without which its Secrets can't be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_key: Option<String>,
    /// Whether some resources are in other shards, and so not in the snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_shards: bool,
    /// The nodes that fell silent while the snapshot was taken from their members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub interrupted_on: Vec<SilentNode>,
}

impl EtcdSnapshot {
    pub fn summary(&self) -> String {
        let mut parts = vec![format!(
            "etcd snapshot at revision {}: {} ({}, sha256 {})",
            self.revision,
            self.path,
            bytes_text(self.bytes),
            self.sha256
        )];
        let key = self.encryption_key.as_ref();
        parts.extend(key.map(|key| format!("a restore also needs {key}")));
        if self.lacks_shards {
            parts.push("it has only the default shard".to_owned());
        }
        parts.extend(
            self.interrupted_on
                .iter()
                .map(|silent| format!("{silent}, and its etcd pod may keep {}", scratch_file())),
        );
        parts.join("; ")
    }
}

/// Names the key that encrypts Secrets in etcd.
pub(super) fn encryption_key(hosted: &HostedCluster) -> Option<String> {
    let encryption = hosted.spec.secret_encryption.as_ref()?;
    let keys = [&encryption.aescbc.active_key, &encryption.aescbc.backup_key];
    let names: Vec<String> = keys
        .into_iter()
        .flatten()
        .map(|key| format!("Secret {}/{}", hosted.namespace_name(), key.name))
        .collect();
    Some(if names.is_empty() {
        format!("the {} key in spec.secretEncryption", encryption.kind)
    } else {
        names.join(" and ")
    })
}

/// Members that follow a leader; the leader last, because it is busier. None if their data differs.
pub(super) fn sources(status: &EtcdStatus) -> Vec<Answering<'_>> {
    if status.is_split() || status.data_differs() {
        return Vec::new();
    }
    let mut sources: Vec<Answering<'_>> =
        status.answering().filter(|(_, report)| report.leader.is_some()).collect();
    sources.sort_by_key(|(_, report)| report.leads());
    sources
}

async fn remove_scratch(container: EtcdContainer<'_>) -> Result<(), ActivityError> {
    let file = scratch_file();
    let part = format!("{file}.part");
    if container.test("-e", &file).await? || container.test("-e", &part).await? {
        container.write(&["rm", "-f", &file, &part]).await?;
    }
    Ok(())
}

async fn save(
    container: EtcdContainer<'_>,
    db_bytes: u64,
    folder: &Path,
) -> Result<(EtcdFile, u64), ActivityError> {
    let remote = scratch_file();
    remove_scratch(container).await?;
    container.reserve_scratch(db_bytes).await?;
    let request = ["snapshot", "save", &remote];
    container.etcdctl(&request, CommandEffect::Write, TRANSFER_LIMIT).await?;
    let revision = container.revision_of(&remote).await?;
    let file = download(container, &remote, folder, container.namespace).await?;
    Ok((file, revision))
}

impl ClusterActivity for SaveEtcdSnapshot {
    card!("save-etcd-snapshot", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = EtcdSnapshot;

    fn summary(&self) -> String {
        format!("save a snapshot of the etcd of {} on this machine", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "EXEC {}/etcd-N: etcdctl snapshot save {}",
            self.cluster.name.control_plane_namespace(),
            scratch_file()
        )]
    }

    fn assumed(&self) -> Option<EtcdSnapshot> {
        Some(EtcdSnapshot::default())
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::minutes(1, 10)
    }

    fn limits(&self) -> ActivityOptions {
        limits::on_disk()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdSnapshot, ActivityError> {
        let folder = cx.world().make_folder(&cx.attempt().run.to_string()).await?;
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let status = read_settled(&cx, &self.cluster, &|it| !sources(it).is_empty()).await?;
        let mut failures = Vec::new();
        let mut tried = Vec::new();
        for (member, report) in sources(&status) {
            cx.progress(format!("copying {} from {member}", bytes_text(report.db_bytes)));
            let container =
                EtcdContainer { cluster: &management, namespace: &namespace, pod: member };
            match save(container, report.db_bytes, &folder).await {
                Ok((file, revision)) => {
                    let snapshot = self.keep(&cx, &management, member, file, revision).await?;
                    return Ok(EtcdSnapshot {
                        interrupted_on: self.silent_under(&management, &tried).await?,
                        ..snapshot
                    });
                }
                Err(error) if is_about_access(&error) => return Err(error),
                Err(error) => failures.push(error),
            }
            tried.push(member);
        }
        Err(self.failure(&status, &failures))
    }
}

impl SaveEtcdSnapshot {
    async fn keep(
        &self,
        cx: &ActivityContext<Cluster>,
        management: &Cluster,
        member: &str,
        file: EtcdFile,
        revision: u64,
    ) -> Result<EtcdSnapshot, ActivityError> {
        let hosted = self.cluster.read(management).await?;
        let origin = SnapshotOrigin {
            sha256: file.sha256.clone(),
            cluster: self.cluster.name.to_string(),
            infra_id: hosted.spec.infra_id.clone(),
            member: member.to_owned(),
            revision,
            taken: cx.now(),
            encryption_key: encryption_key(&hosted),
        };
        origin.store_beside(&file).await?;
        Ok(EtcdSnapshot {
            path: file.path,
            bytes: file.bytes,
            sha256: file.sha256,
            revision,
            member: origin.member,
            encryption_key: origin.encryption_key,
            lacks_shards: !hosted.spec.etcd.managed.shards.is_empty(),
            interrupted_on: Vec::new(),
        })
    }

    async fn silent_under(
        &self,
        management: &Cluster,
        members: &[&str],
    ) -> Result<Vec<SilentNode>, ActivityError> {
        if members.is_empty() {
            return Ok(Vec::new());
        }
        let now = read_members(management, &self.cluster).await?;
        let members = members.iter().filter_map(|name| now.member(name));
        Ok(members.filter_map(|it| it.silent_node.clone()).collect())
    }

    fn failure(&self, status: &EtcdStatus, failures: &[ActivityError]) -> ActivityError {
        let mut causes: Vec<String> = failures.iter().map(ToString::to_string).collect();
        if status.members.is_empty() {
            causes.push(UNMANAGED.to_owned());
        } else if causes.is_empty() {
            causes = status.problems();
            causes.push(status.remedy(&self.cluster));
        }
        let message = format!("no snapshot could be taken: {}", causes.join("; "));
        if failures.iter().all(|error| error.kind == FailureKind::Permanent) {
            ActivityError::permanent("no-snapshot", message)
        } else {
            ActivityError::transient("no-snapshot", message)
        }
    }
}

/// Deletes the snapshot's file in every member that answers. Returns the other members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveEtcdScratch {
    pub cluster: HostedRef,
}

impl ClusterActivity for RemoveEtcdScratch {
    card!("remove-etcd-scratch", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        "delete the snapshot's temporary file in the etcd pod".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        let namespace = self.cluster.name.control_plane_namespace();
        vec![format!("EXEC {namespace}/etcd-N: rm -f {}", scratch_file())]
    }

    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        READ_ETCD.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.control_plane_namespace();
        let mut unreached = Vec::new();
        for member in read_members(&management, &self.cluster).await?.members {
            if member.report.is_err() {
                unreached.push(member.name);
                continue;
            }
            let container =
                EtcdContainer { cluster: &management, namespace: &namespace, pod: &member.name };
            remove_scratch(container).await?;
        }
        Ok(unreached)
    }
}
