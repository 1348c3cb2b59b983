//! The kinds of needs, and which of them a person deals with first.

/// What a run needs a person for. The kinds are in order, the gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Need {
    /// The run has left unfinished work, and nothing works on that.
    Unfinished,
    Overtaken,
    Damage,
    Recovery,
    PlanApproval,
    HistoryCheck,
    Parked,
    Gate,
    /// The runner can't use the cluster or the journal.
    Blocked,
    Runner,
    /// A watch does not see its cluster. Without a runner it never does, so that need comes first.
    Blind,
    Stuck,
    Overdue,
    ClusterFailed,
    Warning,
    /// A recheck has a finding that no gate asks about.
    Finding,
    /// A fleet's cluster can't start at its turn.
    ClusterBlocked,
    /// A freeze without an end is about to cost it a window.
    Freeze,
}

impl Need {
    /// The name in JSON and in metrics; a public contract.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Unfinished => "unfinished",
            Self::Damage => "damage",
            Self::Recovery => "recovery",
            Self::PlanApproval => "plan-approval",
            Self::HistoryCheck => "history-check",
            Self::Overtaken => "overtaken",
            Self::Parked => "parked",
            Self::Gate => "gate",
            Self::Blocked | Self::Blind | Self::Finding | Self::ClusterBlocked => "blocked",
            Self::Runner => "runner",
            Self::Stuck => "stuck",
            Self::Overdue => "overdue",
            Self::ClusterFailed => "cluster-failed",
            Self::Warning => "warning",
            Self::Freeze => "freeze",
        }
    }

    /// Whether it is one of the kinds that JSON calls `blocked`.
    pub(crate) fn is_blocked(self) -> bool {
        self.as_str() == Self::Blocked.as_str()
    }

    /// What the person has to do.
    pub const fn task(self) -> &'static str {
        match self {
            Self::Unfinished => "finish what the run has started",
            Self::Damage => "set its damaged history aside",
            Self::Recovery => "continue or end it after the restore",
            Self::PlanApproval => "approve its plan",
            Self::HistoryCheck => "compare its history with the cluster",
            Self::Overtaken => "end it, and plan what is left",
            Self::Parked => "fix what parked it",
            Self::Gate => "answer its gate",
            Self::Blocked | Self::Blind | Self::ClusterBlocked => "fix what holds it up",
            Self::Finding => "fix what the preflight has found",
            Self::Runner => "resume it",
            Self::Stuck => "fix what it is stuck on",
            Self::Overdue => "look at its overdue step",
            Self::ClusterFailed => "retry or skip a failed cluster",
            Self::Warning => "read its warning",
            Self::Freeze => "lift the freeze, or lose the window",
        }
    }
}
