//! The preflight of a restore. A broken etcd is no blocker here; what the restore needs is.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::{HostedCluster, RawPod, RawStatefulSet};
use windlass_cluster::views::{StatefulSet, View as _};
use windlass_cluster::{Cluster, HostedName};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::meaning::{Meaning, Premise};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{Check, CheckFindings, PlanFindings};

use super::data::VOLUME_RESERVE;
use super::pod::VolumePodTemplate;
use super::volumes::EtcdVolumes;
use crate::etcd::check::UNMANAGED;
use crate::etcd::file::{EtcdFile, SnapshotOrigin};
use crate::etcd::layout::{POD_SELECTOR, STATEFUL_SET, bytes_text, claim_name};
use crate::etcd::next::NextRepair;
use crate::etcd::observe::{is_paused, read_etcd};
use crate::etcd::rbac::READ_ETCD;
use crate::etcd::snapshot::encryption_key;
use crate::etcd::status::{EtcdMember, EtcdStatus};
use crate::outage::Outage;
use crate::rbac::READ_WEBHOOKS;
use crate::scale::ScalePlaneWorkload;
use crate::target::HostedRef;
use crate::{checks, limits};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckEtcdRestore {
    pub cluster: HostedName,
    /// A snapshot on this machine.
    pub from: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EtcdRestoreReport {
    pub findings: PlanFindings,
    pub status: EtcdStatus,
    pub volumes: EtcdVolumes,
    /// The snapshot, if one was given and is intact.
    pub file: Option<EtcdFile>,
    pub origin: Option<SnapshotOrigin>,
    /// Whether the hosted cluster is already paused.
    pub paused: bool,
}

impl ClusterActivity for CheckEtcdRestore {
    card!("check-etcd-restore", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|report: &mut EtcdRestoreReport| &mut report.findings);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|step, report| {
        let is_needed = !report.status.problems().is_empty();
        Vec::from_iter(is_needed.then(|| still_unhealthy(step.cluster.clone())))
    });
    type Output = EtcdRestoreReport;

    fn summary(&self) -> String {
        format!("check that the etcd of {} can be restored", self.cluster)
    }

    fn permissions() -> Vec<Permission> {
        [READ_ETCD, &READ_WEBHOOKS].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<EtcdRestoreReport, ActivityError> {
        let cluster = HostedRef::from(self.cluster.clone());
        let management = cx.world();
        let hosted = cluster.read(management).await?;
        let status = read_etcd(management, &cluster).await?;
        let namespace = self.cluster.control_plane_namespace();
        let set: Option<RawStatefulSet> = management.get(Some(&namespace), STATEFUL_SET).await?;
        let set = set.unwrap_or_default();
        let mut pods: Vec<RawPod> =
            management.list(&cluster.in_control_plane(Some(POD_SELECTOR))).await?;
        // A pod has the user and the SELinux label that admission chose; the template does not.
        pods.push(RawPod { spec: set.spec["template"]["spec"].clone(), ..RawPod::default() });
        let template = pods.iter().find_map(|pod| VolumePodTemplate::of(pod, &set));
        let examined = match &self.from {
            Some(path) => Some(EtcdFile::examine_in_background(path.into()).await),
            None => None,
        };
        let file = examined.clone().and_then(Result::ok);
        let origin = match &file {
            Some(file) => SnapshotOrigin::of(file).await,
            None => None,
        };
        let mut obstacles = obstacles(&cluster, &set);
        if template.is_none() && !status.members.is_empty() {
            obstacles.push("StatefulSet etcd has no container etcd".to_owned());
        }
        obstacles.extend(
            status
                .members
                .iter()
                .filter_map(|member| volume_problem(member, &status, file.as_ref())),
        );
        let mut checks = vec![self.etcd_check(&status, obstacles), pause_check(&hosted)];
        checks.extend(self.outage_check(management).await?);
        checks.extend(examined.as_ref().map(content_check));
        checks.extend(file.as_ref().map(|_| origin_check(&hosted, origin.as_ref())));
        Ok(EtcdRestoreReport {
            findings: self.findings(checks, file.as_ref(), origin.as_ref()),
            volumes: EtcdVolumes {
                cluster: self.cluster,
                members: status.names(),
                template: template.unwrap_or_default(),
            },
            status,
            file,
            origin,
            paused: is_paused(&hosted),
        })
    }
}

/// A hosted etcd still needs its restore, until the run stops its first workload.
fn still_unhealthy(cluster: HostedName) -> Premise {
    let plane = cluster.control_plane_namespace();
    let clause = format!("the etcd of {cluster} has recovered");
    Premise::about::<StatefulSet>(Some(&plane), STATEFUL_SET, "status")
        .broken_if_read(clause, move |reader| async move {
            let status = read_etcd(&reader.cluster, &cluster.into()).await?;
            Ok(status.problems().is_empty())
        })
        .also_until(ScalePlaneWorkload::NAME)
}

impl CheckEtcdRestore {
    async fn outage_check(&self, management: &Cluster) -> Result<Option<Check>, ActivityError> {
        let HostedName { namespace, name } = &self.cluster;
        let hosted = management.get_value(HostedCluster::RESOURCE, Some(namespace), name);
        let hosted = hosted.await?.unwrap_or_default();
        let outage = Outage::new(&self.cluster, &hosted["spec"]);
        outage.check(&[management], None).await
    }

    fn findings(
        &self,
        checks: Vec<Check>,
        file: Option<&EtcdFile>,
        origin: Option<&SnapshotOrigin>,
    ) -> PlanFindings {
        let findings = PlanFindings::of(checks);
        let findings = match (file, &self.from) {
            (Some(file), _) => findings
                .fact("source", describe_snapshot(file, origin))
                .pin("the snapshot's SHA-256", &file.sha256),
            (None, Some(path)) => findings.fact("source", path),
            (None, None) => findings.fact("source", "the volume with the highest revision"),
        };
        let findings = findings.fact("old data", "kept in /var/lib/data.RUN on each volume");
        findings.fact("outage", "the hosted API is down during the restore; workloads keep running")
    }

    /// P42. `obstacles` each say how to fix them.
    pub(crate) fn etcd_check(&self, status: &EtcdStatus, obstacles: Vec<String>) -> Check {
        let cluster = HostedRef::from(self.cluster.clone());
        let mut findings = CheckFindings::default();
        let problems = status.problems();
        let next = status.next_repair();
        let has_milder_repair = matches!(
            next,
            NextRepair::Replace(_)
                | NextRepair::DeletePod(_)
                | NextRepair::Unlist(_)
                | NextRepair::Defragment
                | NextRepair::Disarm
        );
        let refusal = if status.members.is_empty() {
            Some(UNMANAGED.to_owned())
        } else if status.sharded {
            Some("etcd is sharded, and a snapshot has only the default shard".to_owned())
        } else {
            let needs_file = status.needs_file().filter(|_| self.from.is_none());
            status.scale_problem().or(needs_file.map(str::to_owned))
        };
        let remedy = if let Some(refusal) = refusal {
            findings.block([refusal]);
            findings.warn(problems);
            status.remedy(&cluster)
        } else if !obstacles.is_empty() {
            findings.block(obstacles);
            "fix that, then plan again".to_owned()
        } else if problems.is_empty() {
            findings.warn(["etcd is healthy".to_owned()]);
            "restore it only to go back to older data".to_owned()
        } else if matches!(next, NextRepair::Unknown(_)) {
            findings.warn(problems);
            status.remedy(&cluster)
        } else if has_milder_repair {
            findings.warn(problems);
            let milder = status.remedy(&cluster);
            format!("etcd has its quorum, and this loses no write and causes no outage: {milder}")
        } else {
            findings.warn(problems);
            findings.warn(status.members.iter().filter_map(lost_node));
            "the restore replaces the data of all members".to_owned()
        };
        let lost = status.members.iter().filter(|member| !member.keeps_volume());
        findings.warn(lost.map(|member| {
            let claim = claim_name(&member.name);
            format!("volume claim {claim} is missing or being deleted, so the run makes a new one")
        }));
        checks::ETCD.judge(findings, &remedy)
    }
}

/// What keeps the run from stopping etcd.
fn obstacles(cluster: &HostedRef, set: &RawStatefulSet) -> Vec<String> {
    let oc = cluster.oc();
    let mut found = Vec::new();
    if set.spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete" {
        found.push(format!(
            "stopping etcd would delete its volumes: pause the hosted cluster, then set \
             persistentVolumeClaimRetentionPolicy.whenScaled to Retain with `{oc} edit \
             statefulset/etcd`"
        ));
    }
    found
}

/// For a node that has been deleted, or that the login can't read. P63 names a silent one.
fn lost_node(member: &EtcdMember) -> Option<String> {
    let is_terminating = member.pod.as_ref().is_some_and(|pod| pod.terminating);
    let is_lost = member.report.is_err() && (is_terminating || member.is_unscheduled);
    (member.silent_node.is_none() && is_lost).then(|| {
        format!(
            "the node of {} may be lost, and the run needs every volume: see \"A lost node\" in \
             docs/workflows/hosted-etcd.md",
            member.name
        )
    })
}

/// An estimate that spares an outage. The restore measures the free space.
fn volume_problem(
    member: &EtcdMember,
    status: &EtcdStatus,
    file: Option<&EtcdFile>,
) -> Option<String> {
    let claim = claim_name(&member.name);
    let old = member.report.as_ref().map_or(0, |report| report.db_bytes);
    let largest = status.answering().map(|(_, report)| report.db_bytes).max();
    let new = file.map(|file| file.bytes).or(largest)?;
    let needed = old + new + VOLUME_RESERVE;
    let volume = member.volume_bytes.filter(|volume| *volume < needed)?;
    Some(format!(
        "the old and the restored data need {}, and {claim} has {}: expand that claim",
        bytes_text(needed),
        bytes_text(volume)
    ))
}

fn pause_check(hosted: &HostedCluster) -> Check {
    let mut findings = CheckFindings::default();
    if is_paused(hosted) {
        findings.warn(["the hosted cluster is already paused".to_owned()]);
    }
    findings.fine("the hosted cluster is not paused");
    let remedy = "it stays paused, so the run can't restart its control plane";
    checks::LEFTOVERS.judge(findings, remedy)
}

fn content_check(examined: &Result<EtcdFile, String>) -> Check {
    let mut findings = CheckFindings::default();
    match examined {
        Err(why) => findings.block([why.clone()]),
        Ok(file) if file.has_checksum => findings.fine("the snapshot matches its own checksum"),
        Ok(file) => findings.warn([format!(
            "{} has no checksum: it is a member's db file, or a truncated snapshot",
            file.path
        )]),
    }
    let remedy = "use a file from `windlass start hosted-backup --etcd-only` or `etcdctl snapshot \
                  save`";
    checks::BACKUP_CONTENT.judge(findings, remedy)
}

fn origin_check(hosted: &HostedCluster, origin: Option<&SnapshotOrigin>) -> Check {
    let mut findings = CheckFindings::default();
    match origin {
        None => findings.unknown(
            "the snapshot's cluster, age and encryption key are not recorded beside it",
            "make sure that it is from this hosted cluster",
        ),
        Some(origin) if origin.infra_id != hosted.spec.infra_id => findings.block([format!(
            "the snapshot is from {} (infra ID {}), and this cluster has infra ID {}",
            origin.cluster, origin.infra_id, hosted.spec.infra_id
        )]),
        Some(origin) => {
            let changed = origin.encryption_key.as_ref();
            let changed = changed.filter(|key| Some(*key) != encryption_key(hosted).as_ref());
            findings.warn(changed.map(|key| {
                format!("the snapshot's Secrets need {key}, but spec.secretEncryption has changed")
            }));
            findings.fine(format!("the snapshot is from {}", origin.cluster));
        }
    }
    checks::COPY.judge(findings, "use a snapshot of this cluster, with its current key")
}

pub fn describe_snapshot(file: &EtcdFile, origin: Option<&SnapshotOrigin>) -> String {
    let taken = origin.map(|origin| {
        let time = origin.taken.to_datetime().format("%Y-%m-%d %H:%M UTC");
        format!(", revision {}, taken {time}", origin.revision)
    });
    format!(
        "{} ({}{}, sha256 {})",
        file.path,
        bytes_text(file.bytes),
        taken.unwrap_or_default(),
        file.sha256
    )
}
