//! How OADP is set up on a simulated management cluster, and what goes wrong with it.

use serde::{Deserialize, Serialize};

/// The OADP installation. A second management cluster has the same one, on the same bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BackupShape {
    pub installed: bool,
    pub plugin: HypershiftPlugin,
    /// Whether a Backup `nightly` of `shop`, or else of the first hosted cluster, exists already.
    pub nightly: bool,
    pub faults: Vec<BackupFault>,
}

impl Default for BackupShape {
    fn default() -> Self {
        Self { installed: true, plugin: HypershiftPlugin::Current, nightly: false, faults: vec![] }
    }
}

impl BackupShape {
    pub fn has(&self, fault: BackupFault) -> bool {
        self.faults.contains(&fault)
    }
}

/// The release of OADP's plugin `hypershift`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HypershiftPlugin {
    Current,
    /// Pauses every HostedCluster and NodePool of the namespace while a backup runs.
    Pausing,
    Absent,
}

/// Something that goes wrong with a backup, a restore or a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupFault {
    /// The bucket can't be reached.
    LocationUnavailable,
    /// Velero restarts during the first backup.
    Interrupted,
    /// The upload of `data-etcd-1` fails in the first backup.
    UploadFails,
    /// The etcd claims carry the label that excludes them from backups.
    EtcdExcluded,
    /// The other hosted clusters were paused when `nightly` was taken.
    NeighboursChanged,
    /// A scheduled backup starts when `preserveOnDelete` is first set.
    ScheduledBackup,
    /// A GitOps tool un-pauses the source once its copy appears on the target.
    SourceResumes,
    /// The OIDC documents of the clusters on AWS are gone from the start.
    OidcDocumentsLost,
}
