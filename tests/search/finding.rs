//! What can be wrong in a story.

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) kind: FindingKind,
    pub(super) text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FindingKind {
    /// The judge's reason, without its numbers.
    Rule(String),
    HookAfterStop,
    HookOutlastsWindow,
    PoolOpenAfterTakeover,
    RebootNotReported,
    RebootWithoutTicket,
    StatusUntrue,
    LeftoversUntrue,
    PolicyLeft,
    HealthChecksLeftPaused,
    NoWayOn,
    /// The verb of a command that `status` or `explain` has offered.
    Refused(String),
    Circle(String),
    NeverEnds,
    DoesNotStart,
    Panic,
}
