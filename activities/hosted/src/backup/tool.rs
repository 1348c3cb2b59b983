//! OADP on a management cluster (P53).

use windlass_cluster::views::hosted::{DataProtection, StorageLocation, VeleroBackup};
use windlass_cluster::views::{Conditions as _, View as _};
use windlass_cluster::{Cluster, HostedName, Query};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityError, RunId};
use windlass_openshift::preflight::{Check, CheckFindings};

use crate::checks;
use crate::target::HostedRef;

/// The namespace of Velero's objects.
pub const OADP: &str = "openshift-adp";

/// Labels the objects that a run creates there.
pub(crate) const RUN_LABEL: &str = "windlass.dev/run";

/// Velero labels what it restores.
pub(crate) const RESTORE_LABEL: &str = "velero.io/restore-name";

pub(crate) const fn velero(verb: &'static str, resource: &'static str) -> Permission {
    within(OADP, verb, "velero.io", resource)
}

pub(crate) const READ_TOOL: [Permission; 2] = [
    within(OADP, "list", "oadp.openshift.io", "dataprotectionapplications"),
    velero("list", "backupstoragelocations"),
];

/// The name of a run's Backup, and the stem of its Restores. Velero shortens names over 63
/// characters in its labels, so this leaves room for a suffix.
pub fn object_name(cluster: &HostedName, run: RunId) -> String {
    let name: String = cluster.name.replace('.', "-").chars().take(28).collect();
    format!("windlass-{name}-{run:#}")
}

pub(crate) fn in_oadp(labels: Option<String>) -> Query {
    Query { namespace: Some(OADP.to_owned()), labels, fields: None }
}

/// The unfinished backups that include this control plane.
pub(crate) async fn running_backups(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<String>, ActivityError> {
    let backups: Vec<VeleroBackup> = management.list_if_served(&in_oadp(None)).await?;
    let namespace = cluster.name.control_plane_namespace();
    let running = backups
        .iter()
        .filter(|backup| !backup.status.has_ended() && backup.spec.includes(&namespace));
    Ok(running.map(|backup| backup.name().to_owned()).collect())
}

#[derive(Default)]
pub(crate) struct BackupTool {
    pub(crate) applications: Vec<DataProtection>,
    pub(crate) locations: Vec<StorageLocation>,
}

impl BackupTool {
    pub(crate) async fn read(management: &Cluster) -> Result<Self, ActivityError> {
        Ok(Self {
            applications: management.list_if_served(&in_oadp(None)).await?,
            locations: management.list_if_served(&in_oadp(None)).await?,
        })
    }

    /// The default location, or the only one.
    pub(crate) fn default_location(&self) -> Option<&StorageLocation> {
        match &self.locations[..] {
            [only] => Some(only),
            all => all.iter().find(|location| location.spec.default),
        }
    }

    pub(crate) fn location(&self, name: &str) -> Option<&StorageLocation> {
        self.locations.iter().find(|one| one.name() == name)
    }

    /// Whether the node agent restores a claim without waiting for its first pod.
    pub(crate) fn ignores_late_binding(&self) -> bool {
        self.applications.first().is_some_and(|application| {
            let agent = &application.spec["configuration"]["nodeAgent"];
            agent["restorePVC"]["ignoreDelayBinding"] == true
        })
    }

    /// What keeps OADP from using this location. Each line has a stable word, since Velero's
    /// messages change.
    pub(crate) fn problems(
        &self,
        location: Option<&StorageLocation>,
    ) -> Vec<(&'static str, String)> {
        let Some(application) = self.applications.first() else {
            let line = format!("OADP is not set up: {OADP} has no DataProtectionApplication");
            return vec![("missing", line)];
        };
        let about = |what: &str| format!("DataProtectionApplication {} {what}", application.name());
        let mut problems = Vec::new();
        if application.holds("Reconciled").is_none() {
            let why = application.condition("Reconciled");
            let why = why.map_or("it has no status", |condition| condition.explanation());
            problems.push(("unreconciled", about(&format!("is not reconciled: {why}"))));
        }
        if !application.has_plugin("hypershift") {
            let what = "lacks the plugin hypershift, which needs OADP 1.5 or later";
            problems.push(("no-hypershift-plugin", about(what)));
        }
        let configuration = &application.spec["configuration"];
        let mut flags = configuration["velero"]["featureFlags"].as_array().into_iter().flatten();
        if !application.has_plugin("csi") && !flags.any(|flag| flag == "EnableCSI") {
            let what = "lacks the plugin csi, which snapshots volumes";
            problems.push(("no-csi-plugin", about(what)));
        }
        if configuration["nodeAgent"]["enable"] != true {
            let what = "does not enable nodeAgent, which copies volumes";
            problems.push(("no-node-agent", about(what)));
        }
        match location {
            None => {
                let line = "there is no matching BackupStorageLocation";
                problems.push(("no-location", line.to_owned()));
            }
            Some(location) if location.status.phase != "Available" => {
                let line = format!(
                    "BackupStorageLocation {} is not available. {}",
                    location.name(),
                    location.status.message
                );
                problems.push(("location-unavailable", line.trim_end().to_owned()));
            }
            Some(_) => {}
        }
        problems
    }

    /// The problems as findings of the check `backup-tool`.
    pub(crate) fn findings(&self, location: Option<&StorageLocation>) -> CheckFindings {
        let mut findings = CheckFindings::default();
        for (symptom, line) in self.problems(location) {
            findings.block_as(symptom, line);
        }
        findings
    }
}

pub(crate) fn judge_tool(mut findings: CheckFindings, location: Option<&StorageLocation>) -> Check {
    if let Some(location) = location {
        findings.fine(format!(
            "location {} (bucket {}) is available",
            location.name(),
            location.spec.object_storage.bucket
        ));
    }
    let remedy = format!(
        "see `oc -n {OADP} get dataprotectionapplications,backupstoragelocations`; `hosted-backup \
         --etcd-only` needs no OADP"
    );
    checks::BACKUP_TOOL.judge(findings, &remedy)
}
