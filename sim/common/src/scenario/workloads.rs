//! The words with which a scenario describes applications and their failures.

use serde::{Deserialize, Serialize};

/// What goes wrong with a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodFailure {
    /// Its container exits some seconds after each start.
    Crash,
    /// Its container runs, and fails its probe.
    Unready,
    /// Its image can't be pulled. A pod that already runs is not affected.
    ImagePull,
    /// Its volume can't be mounted. A pod that already runs is not affected.
    NoVolume,
    /// No node has room for it. A pod that already has a node is not affected.
    NoRoom,
    /// Its container is killed for memory after 11 minutes, and is ready again at once.
    OutOfMemory,
    /// Its kubelet refuses it when it arrives, or when its node boots. The pod is then `Failed`.
    Refused,
    /// Admission refuses to create it, for any node. A ReplicaSet then has `ReplicaFailure`.
    /// DaemonSets are not affected.
    NotAdmitted,
    /// Its VM is paused by an I/O error. Other pods are not affected.
    IoError,
}

/// Which pods of a workload fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AffectedPods {
    #[default]
    All,
    /// Those on a node that the maintenance has rebooted, or that has joined with the
    /// configuration of such a node.
    UpdatedNodes,
    /// Those that are created once the fault has begun.
    NewPods,
}

/// How the kubelet learns that an application's container is ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ContainerProbe {
    /// It counts as ready whenever it runs.
    #[default]
    None,
    Readiness,
    /// A startup probe that allows 20 minutes, and then a readiness probe.
    Startup,
}
