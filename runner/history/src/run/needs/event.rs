//! The events under which notifications arrive. Their names are a public contract.

use serde::{Deserialize, Serialize};

/// What a notification is about. `scripts/reference` copies the variants' comments into the manual.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NotifyEvent {
    /// A gate waits for approval, or asks about a finding.
    Gate,
    /// A run parks, waits for `recover`, is paused by an adoption or repair, or is paused with
    /// something unfinished.
    Parked,
    /// A run is stuck or overdue.
    Stuck,
    /// windlass could not use the cluster for 5 minutes, or a recheck has found something that no
    /// gate asks about, or a fleet's cluster is blocked at its turn.
    Blocked,
    /// etcd is unreachable or full. A target's `clusters` does not filter this event.
    JournalAway,
    /// etcd has been back for 10 s.
    JournalBack,
    /// The window ends within 30 minutes during a disruption, unless the run works in rounds.
    WindowEnding,
    /// A run completes, fails or is cancelled.
    Ended,
    /// A takeover has moved a run into a journal that was served before.
    TakenOver,
    /// A fleet begins a wave.
    Wave,
    /// Someone else has undone a temporary change, such as a pool's pause, or nodes were drained or
    /// rebooted unasked; a replaced node counts only if a pool may have rolled unasked too.
    Interference,
    /// A step was not started in its window; if a failing check delayed the step, this is sent only
    /// once the check passes.
    WindowMissed,
    /// windlass exits and leaves a run without a runner.
    Stopped,
    /// A cluster of a fleet has failed.
    ClusterFailed,
    /// A node is lost after its update, a critical alert is new under `--alerts block`,
    /// a workload is worse than before, or a watch finds a likely mistake.
    Warning,
    /// The runner's login ends before its next work does.
    LoginEnding,
    /// A freeze without an end holds a run, and a window is at most 12 hours away.
    Frozen,
    /// The replica has no room left.
    ReplicaFull,
    /// The run no longer needs a person.
    Resolved,
}

impl NotifyEvent {
    pub const ALL: [Self; 19] = [
        Self::Gate,
        Self::Parked,
        Self::Stuck,
        Self::Blocked,
        Self::JournalAway,
        Self::JournalBack,
        Self::WindowEnding,
        Self::Ended,
        Self::TakenOver,
        Self::Wave,
        Self::Interference,
        Self::WindowMissed,
        Self::Stopped,
        Self::ClusterFailed,
        Self::Warning,
        Self::LoginEnding,
        Self::Frozen,
        Self::ReplicaFull,
        Self::Resolved,
    ];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Gate => "gate",
            Self::Parked => "parked",
            Self::Stuck => "stuck",
            Self::Blocked => "blocked",
            Self::JournalAway => "journal-away",
            Self::JournalBack => "journal-back",
            Self::WindowEnding => "window-ending",
            Self::Ended => "ended",
            Self::TakenOver => "taken-over",
            Self::Wave => "wave",
            Self::Interference => "interference",
            Self::WindowMissed => "window-missed",
            Self::Stopped => "stopped",
            Self::ClusterFailed => "cluster-failed",
            Self::Warning => "warning",
            Self::LoginEnding => "login-ending",
            Self::Frozen => "frozen",
            Self::ReplicaFull => "replica-full",
            Self::Resolved => "resolved",
        }
    }
}
