//! The people of a story.

use super::story::Tool;

/// The first person of every story.
pub(super) const PERSON: &str = "ana";

pub(super) const COLLEAGUE: &str = "ben";

/// The number of the colleague's machine.
pub(super) const BASTION: usize = 2;

/// As the manual has it, for `oc`.
pub(super) const STOP: &str = "windlass.dev/stop-";

pub(super) struct GivenFreeze {
    pub(super) id: String,
    pub(super) tool: Tool,
}
