//! Pauses that only an approver lifts.

use windlass_engine::Pause;

use crate::adopt;

/// The author of the pause in which a new run waits for the approval of its plan.
const START: &str = "windlass start";

/// As in `windlass repair`.
const OWN_PREFIX: &str = "windlass ";

/// Whether the run has not begun, because its plan is not approved yet.
pub fn holds_start(pause: &Pause) -> bool {
    pause.by == START
}

/// Whether windlass made the pause to ask a person: about a new plan, or a history that may lack
/// steps. Lifting it amounts to an approval.
pub fn needs_approver(pause: &Pause) -> bool {
    pause.by.starts_with(OWN_PREFIX) || pause.reason.starts_with(adopt::PAUSE_REASON)
}
