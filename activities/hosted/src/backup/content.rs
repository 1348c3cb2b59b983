//! Judges what a backup holds. Velero calls it `Completed` even if it left out etcd.

use windlass_cluster::views::hosted::{
    DataUpload, TransferStatus, VeleroBackup, VeleroBackupSpec, VeleroStatus,
};
use windlass_cluster::views::{View as _, timestamp};
use windlass_cluster::{Cluster, HostedName, UntypedObject};
use windlass_common::card::Spread;
use windlass_common::text::list::and_more;
use windlass_common::text::plural::count;
use windlass_engine::ActivityError;
use windlass_openshift::preflight::{Check, CheckFindings};

use super::tool::in_oadp;
use crate::checks;
use crate::target::HostedRef;

/// Snapshots of three volumes, copied to or from the object store.
pub(crate) const TRANSFER: Spread = Spread { p50_seconds: 8 * 60, p90_seconds: 25 * 60 };

/// On the claims of KubeVirt's boot images and boot disks.
pub(super) const BOOT_DISK: &str = "hypershift.openshift.io/is-kubevirt-rhcos";
const EXCLUDED: &str = "velero.io/exclude-from-backup";

/// What a restore can't do without: the plural and the short name.
const ESSENTIAL: [(&str, &str); 8] = [
    ("hostedclusters", "hc"),
    ("nodepools", "np"),
    ("hostedcontrolplanes", "hcp"),
    ("secrets", ""),
    ("configmaps", "cm"),
    ("services", "svc"),
    ("statefulsets", "sts"),
    ("persistentvolumeclaims", "pvc"),
];

fn essential_on(platform: &str) -> &'static [(&'static str, &'static str)] {
    match platform {
        // Hosts are found again through these.
        "Agent" => &[("machines", "ma"), ("agentmachines", "")],
        // The volumes of the hosted cluster's workloads.
        "KubeVirt" => &[("datavolumes", "dv")],
        _ => &[],
    }
}

/// Why a backup can't bring back this hosted cluster's objects.
pub(crate) fn object_problems(
    backup: &VeleroBackup,
    cluster: &HostedName,
    platform: &str,
) -> Vec<String> {
    let VeleroBackup { spec, status, .. } = backup;
    let mut problems = Vec::from_iter(failure(status));
    let progress = &status.progress;
    if problems.is_empty() && progress.items_done < progress.total_items {
        problems.push(format!(
            "it holds only {} of {} items",
            progress.items_done, progress.total_items
        ));
    }
    for namespace in [cluster.namespace.clone(), cluster.control_plane_namespace()] {
        if !spec.includes(&namespace) {
            problems.push(format!("it leaves out namespace {namespace}"));
        }
    }

    let missing: Vec<&str> = ESSENTIAL
        .iter()
        .chain(essential_on(platform))
        .filter(|(plural, short)| !has_kind(spec, plural, short))
        .map(|(plural, _)| *plural)
        .collect();
    if !missing.is_empty() {
        problems.push(format!("it leaves out {}", missing.join(", ")));
    }
    let mut selectors = spec.label_selector.iter().chain(&spec.or_label_selectors);
    if selectors.clone().next().is_some() && !selectors.any(|selector| selector.selects(None)) {
        problems.push("its label selector leaves out objects without labels".to_owned());
    }
    problems
}

/// Velero accepts a kind in the singular, plural or short form, with or without its group.
fn has_kind(spec: &VeleroBackupSpec, plural: &str, short: &str) -> bool {
    let is_meant = |entry: &String| {
        let entry = entry.to_lowercase();
        let name = entry.split('.').next().unwrap_or_default();
        ["*", plural, plural.trim_end_matches('s'), short].contains(&name)
    };
    (spec.included_resources.is_empty() || spec.included_resources.iter().any(is_meant))
        && !spec.excluded_resources.iter().any(is_meant)
}

/// Describes a Backup or Restore that did not complete cleanly.
pub(crate) fn failure(status: &VeleroStatus) -> Option<String> {
    if status.phase == "Completed" && status.errors == 0 {
        return None;
    }
    let errors = (status.errors > 0).then(|| count(status.errors as usize, "error"));
    let reason = Some(status.failure_reason.clone()).filter(|reason| !reason.is_empty());
    let details = errors.into_iter().chain(reason);
    let details: Vec<String> = details.chain(status.validation_errors.clone()).collect();
    Some(match &details[..] {
        [] => format!("it is {}", phase(&status.phase)),
        _ => format!("it is {} ({})", phase(&status.phase), details.join(", ")),
    })
}

pub(super) fn phase(phase: &str) -> &str {
    if phase.is_empty() { "New" } else { phase }
}

pub(crate) fn is_of_etcd(claim: &str) -> bool {
    claim.starts_with("data-etcd-")
}

/// Whether a claim in the control plane's namespace holds data, besides etcd's. It is deleted with
/// the hosted cluster. Boot disks are made again.
fn is_of_workload(claim: &UntypedObject) -> bool {
    claim.spec["volumeName"].is_string()
        && !claim.is_terminating()
        && !is_of_etcd(claim.name())
        && claim.label(BOOT_DISK).is_none()
}

/// P54 before a backup, if there are workload claims: `report` gets those that Velero is known to
/// skip. The backup itself is checked for all of them.
pub(crate) fn judge_skips(
    cluster: &HostedRef,
    claims: &[UntypedObject],
    report: fn(&mut CheckFindings, Vec<String>),
) -> Option<Check> {
    let mut claims = claims.iter().filter(|claim| is_of_workload(claim)).peekable();
    claims.peek()?;
    let skipped = |claim: &UntypedObject| {
        let provisioner = claim.annotation("volume.kubernetes.io/storage-provisioner");
        let why = if claim.label(EXCLUDED) == Some("true") {
            format!("has the label {EXCLUDED}")
        } else {
            // The name of a CSI driver can't have a slash.
            let other = provisioner.filter(|name| name.contains('/'))?;
            format!("is on a volume of {other}, which is not a CSI driver")
        };
        Some(format!(
            "claim {} {why}, so the backup would lack it, and the run would fail",
            claim.name()
        ))
    };
    let mut findings = CheckFindings::default();
    report(&mut findings, claims.filter_map(skipped).collect());
    findings.fine("no workload claim is excluded from backups");
    let oc = cluster.oc();
    let remedy = format!(
        "`{oc} label pvc NAME {EXCLUDED}-` includes it; or save its data, then `{oc} delete pvc NAME`"
    );
    Some(checks::BACKUP_CONTENT.judge(findings, &remedy))
}

/// The workload claims without a complete copy in a backup, by name.
#[derive(Default)]
pub(crate) struct Uncopied {
    /// Velero left them out, and says nothing.
    pub(crate) skipped: Vec<String>,
    pub(crate) newer: Vec<String>,
}

impl Uncopied {
    pub(crate) fn of(
        claims: &[UntypedObject],
        backup: &VeleroBackup,
        copies: &VolumeCopies,
    ) -> Self {
        let mut found = Self::default();
        for claim in claims.iter().filter(|claim| is_of_workload(claim)) {
            if copies.of(claim.name()).is_some_and(VolumeCopy::is_complete) {
                continue;
            }
            let created = claim.metadata.creation_timestamp.as_ref().map(timestamp);
            let list = match created.zip(backup.status.start_timestamp) {
                Some((created, taken)) if created > taken.into() => &mut found.newer,
                Some(_) | None => &mut found.skipped,
            };
            list.push(claim.name().to_owned());
        }
        found
    }

    pub(crate) fn problem(&self) -> Option<String> {
        (!self.skipped.is_empty()).then(|| {
            format!(
                "it has no copy of the workload claims {}, which a restore or a move deletes \
                 (Velero skips a claim that has the label {EXCLUDED} or no CSI volume)",
                and_more(&self.skipped, 10)
            )
        })
    }
}

/// A DataUpload or a DataDownload.
pub(crate) struct VolumeCopy {
    pub(crate) claim: String,
    /// The claim's storage class; empty if the record lacks it.
    pub(crate) class: String,
    pub(crate) status: TransferStatus,
}

impl VolumeCopy {
    pub(crate) fn is_complete(&self) -> bool {
        self.status.phase == "Completed"
    }

    fn problem(&self) -> String {
        let TransferStatus { message, .. } = &self.status;
        let phase = phase(&self.status.phase);
        let line = format!("the copy of {} is {phase}: {message}", self.claim);
        line.trim_end_matches([':', ' ']).to_owned()
    }
}

/// The copies of one control plane's volumes.
#[derive(Default)]
pub(crate) struct VolumeCopies(pub(crate) Vec<VolumeCopy>);

impl VolumeCopies {
    pub(crate) async fn uploaded(
        management: &Cluster,
        backup: &VeleroBackup,
        cluster: &HostedName,
    ) -> Result<Self, ActivityError> {
        let query = in_oadp(None);
        let uploads: Vec<DataUpload> = management.list_if_served(&query).await?;
        let namespace = cluster.control_plane_namespace();
        // Velero hashes long names in labels, so the uid counts too.
        let is_ours = |upload: &DataUpload| {
            let is_of_backup = upload.label("velero.io/backup-uid") == Some(backup.uid_text())
                || upload.label("velero.io/backup-name") == Some(backup.name());
            is_of_backup && upload.spec.source_namespace == namespace
        };
        let ours = uploads.into_iter().filter(is_ours);
        let copy = |one: DataUpload| VolumeCopy {
            claim: one.spec.source_claim,
            class: one.spec.csi_snapshot.storage_class,
            status: one.status,
        };
        Ok(Self(ours.map(copy).collect()))
    }

    fn of(&self, claim: &str) -> Option<&VolumeCopy> {
        self.0.iter().find(|copy| copy.claim == claim)
    }

    /// One line for each of etcd's volumes that has no complete copy, and for each other copy that
    /// is not complete.
    pub(crate) fn problems(&self, etcd_volumes: usize) -> Vec<String> {
        let of_member = |member| {
            let claim = format!("data-etcd-{member}");
            match self.of(&claim) {
                None => Some(format!("it has no copy of etcd's volume {claim}")),
                Some(copy) if !copy.is_complete() => Some(copy.problem()),
                Some(copy) if copy.status.progress.bytes_done == 0 => {
                    Some(format!("the copy of {claim} is empty"))
                }
                Some(_) => None,
            }
        };
        let others = self.0.iter().filter(|copy| !is_of_etcd(&copy.claim) && !copy.is_complete());
        let of_etcd = (0..etcd_volumes).filter_map(of_member);
        of_etcd.chain(others.map(VolumeCopy::problem)).collect()
    }

    /// `3 volumes, 412 MiB`.
    pub(crate) fn summary(&self) -> String {
        let bytes: u64 = self.0.iter().map(|one| one.status.progress.bytes_done).sum();
        let mebibytes = bytes.div_ceil(1 << 20);
        format!("{}, {mebibytes} MiB", count(self.0.len(), "volume"))
    }
}

pub(crate) fn utc(time: chrono::DateTime<chrono::Utc>) -> String {
    time.format("%Y-%m-%d %H:%M UTC").to_string()
}
