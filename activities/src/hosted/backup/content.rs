//! Judges what a backup holds. Velero calls it `Completed` even if it left out etcd.

use windlass_cluster::views::hosted::{
    DataUpload, TransferStatus, VeleroBackup, VeleroBackupSpec, VeleroStatus,
};
use windlass_cluster::views::{View as _, timestamp};
use windlass_cluster::{Cluster, HostedName, UntypedObject};
use windlass_engine::ActivityError;

use super::kinds::{self, CLAIMS};
use super::tool::in_oadp;
use crate::card::Spread;
use crate::hosted::target::HostedRef;
use crate::text::list::and_more;
use crate::text::plural::count;

/// Snapshots of three volumes, copied to or from the object store.
pub(crate) const TRANSFER: Spread = Spread {
    p50_seconds: 8 * 60,
    p90_seconds: 25 * 60,
};

/// On the claims of KubeVirt's boot images and boot disks.
pub(super) const BOOT_DISK: &str = "hypershift.openshift.io/is-kubevirt-rhcos";
pub(crate) const EXCLUDED: &str = "velero.io/exclude-from-backup";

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
pub fn object_problems(backup: &VeleroBackup, cluster: &HostedName, platform: &str) -> Vec<String> {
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

    let missing: Vec<&str> = (ESSENTIAL.iter().chain(essential_on(platform)))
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

fn phase(phase: &str) -> &str {
    if phase.is_empty() { "New" } else { phase }
}

/// `is InProgress, 97 of 412 items`.
pub(crate) fn progress(status: &VeleroStatus) -> String {
    let phase = phase(&status.phase);
    match (status.progress.items_done, status.progress.total_items) {
        (_, 0) => format!("is {phase}"),
        (done, total) => format!("is {phase}, {done} of {total} items"),
    }
}

/// The claims in the control plane's namespace that hold data, besides etcd's. They are deleted with
/// the hosted cluster. Boot disks are made anew.
pub(crate) async fn workload_claims(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<UntypedObject>, ActivityError> {
    let mut claims = kinds::owned(management, cluster, CLAIMS).await?;
    claims.retain(|claim| {
        claim.spec["volumeName"].is_string()
            && !claim.is_terminating()
            && !claim.name().starts_with("data-etcd-")
            && claim.label(BOOT_DISK).is_none()
    });
    Ok(claims)
}

/// The claims without a complete copy in a backup, by name.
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
        for claim in claims {
            let mut copies = copies.0.iter();
            if copies.any(|(name, copy)| name == claim.name() && copy.phase == "Completed") {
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

/// The copies of one control plane's volumes, by claim.
pub struct VolumeCopies(pub Vec<(String, TransferStatus)>);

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
        Ok(Self(
            ours.map(|one| (one.spec.source_claim, one.status))
                .collect(),
        ))
    }

    /// One line for each of etcd's volumes that has no complete copy.
    pub fn etcd_problems(&self, volumes: usize) -> Vec<String> {
        let problem = |member| {
            let claim = format!("data-etcd-{member}");
            match self.0.iter().find(|(name, _)| *name == claim) {
                None => Some(format!("it has no copy of etcd's volume {claim}")),
                Some((_, copy)) if copy.phase != "Completed" => {
                    let line = format!(
                        "the copy of {claim} is {}: {}",
                        phase(&copy.phase),
                        copy.message
                    );
                    Some(line.trim_end_matches([':', ' ']).to_owned())
                }
                Some((_, copy)) if copy.progress.bytes_done == 0 => {
                    Some(format!("the copy of {claim} is empty"))
                }
                Some(_) => None,
            }
        };
        (0..volumes).filter_map(problem).collect()
    }

    /// `3 volumes, 412 MiB`.
    pub(crate) fn summary(&self) -> String {
        let bytes: u64 = self.0.iter().map(|(_, one)| one.progress.bytes_done).sum();
        let mebibytes = bytes.div_ceil(1 << 20);
        format!("{}, {mebibytes} MiB", count(self.0.len(), "volume"))
    }

    /// The claim and state of each copy that is still under way.
    pub(crate) fn unfinished(&self) -> impl Iterator<Item = (String, String)> {
        let running = self.0.iter().filter(|(_, copy)| copy.phase != "Completed");
        running.map(|(claim, copy)| {
            let phase = phase(&copy.phase);
            let what = match (
                copy.progress.bytes_done >> 20,
                copy.progress.total_bytes >> 20,
            ) {
                (_, 0) => format!("is {phase}"),
                (done, total) => format!("is {phase}, {done} of {total} MiB copied"),
            };
            (format!("volume {claim}"), what)
        })
    }
}

pub(crate) fn utc(time: chrono::DateTime<chrono::Utc>) -> String {
    time.format("%Y-%m-%d %H:%M UTC").to_string()
}
