//! The steps that roll a paused pool round by round. `workflows/src/steps/rounds.rs` explains why.

mod choose;
mod open;
mod progress;
mod wait;

pub use open::{NONE_CHOSEN, OpenRound};
pub use progress::{FindRollout, PassedOver, PoolProgress};
pub use wait::{AwaitRound, RoundGoal};
