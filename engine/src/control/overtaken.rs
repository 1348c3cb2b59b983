//! The pause of a run whose work someone else has finished or undone.

use crate::state::OpenRun;

/// The requester of that pause. While it lasts, no [kept](crate::WorkflowContext::keep) change is
/// restored. A cancelled run refuses it, so that its reverts go on.
pub const OVERTAKEN_CHECK: &str = "windlass cluster check";

impl OpenRun {
    /// Whether [`OVERTAKEN_CHECK`] has paused it.
    pub fn is_overtaken(&self) -> bool {
        let pause = self.paused.as_ref();
        pause.is_some_and(|pause| pause.by == OVERTAKEN_CHECK)
    }
}
