//! The initial state of a hosted cluster's etcd.

use serde::{Deserialize, Serialize};

/// A hosted cluster's etcd at the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EtcdShape {
    pub state: EtcdState,
    pub recovery: EtcdRecovery,
    /// The space that the model's database and each copy of it take on a disk. The files stay
    /// small: only `dbSize`, `totalSize`, `df` and `du` show this size.
    pub database_mib: u64,
    /// Overrides the version that the release ships.
    pub version: Option<EtcdVersion>,
    /// Runs the locally installed etcd instead of the model.
    pub real: bool,
}

impl EtcdShape {
    /// The HostedCluster's `restoreSnapshotURL`, if the state has one.
    pub fn restore_url(&self) -> Option<&'static str> {
        let has_url = matches!(self.state, EtcdState::Split | EtcdState::SnapshotUrlExpired);
        has_url.then_some("https://backups.example.com/etcd/snapshot.db?X-Amz-Expires=3600")
    }
}

/// What is wrong with the members at the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EtcdState {
    #[default]
    Healthy,
    /// The last member crashes on a damaged write-ahead log.
    MemberBroken,
    /// The last member was removed from the member list, and crashes.
    MemberMissing,
    /// The last two members crash on damaged write-ahead logs, and the operator has given up. Every
    /// database file is readable.
    QuorumLost,
    /// `etcd-0` was restored from a snapshot, and the others started empty.
    RestoredAlone,
    /// Each member was restored from `restoreSnapshotURL`, and is a cluster of its own.
    Split,
    /// The volumes are empty, and `restoreSnapshotURL` has expired.
    SnapshotUrlExpired,
}

/// How the hypershift operator's repair of a member behaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EtcdRecovery {
    #[default]
    Enabled,
    /// As with `--enable-etcd-recovery=false`.
    Disabled,
    /// The Job's pods fail without acting. For a member that is broken at the start, the Job has
    /// already failed.
    Failing,
}

/// A minor version of etcd and its tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EtcdVersion {
    #[serde(rename = "3.4")]
    V3_4,
    #[serde(rename = "3.5")]
    V3_5,
    #[serde(rename = "3.6")]
    V3_6,
}

impl EtcdVersion {
    pub const ALL: [Self; 3] = [Self::V3_4, Self::V3_5, Self::V3_6];

    /// The release that the model follows.
    pub fn release(self) -> &'static str {
        match self {
            Self::V3_4 => "3.4.23",
            Self::V3_5 => "3.5.21",
            Self::V3_6 => "3.6.5",
        }
    }

    pub fn minor(self) -> &'static str {
        &self.release()[..3]
    }

    /// Whether the image has `etcdutl`, which then is the only tool that reads snapshots.
    pub fn has_etcdutl(self) -> bool {
        self >= Self::V3_6
    }
}
