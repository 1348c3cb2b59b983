//! Replay: from a history and a workflow function to the commands that come next. Pure: no clock,
//! no disk, no tasks.

mod answers;
mod command;
mod lookahead;
mod machine;
mod mismatch;
mod pauses;
mod provenance;
mod shadow;
mod shared;

pub(crate) use command::{CommandKind, CommandOutcome, WorkflowCommand};
pub(crate) use lookahead::Lookahead;
pub(crate) use machine::{ReplayMachine, panic_text};
pub use machine::{Step, replay, replay_with};
pub use mismatch::{ADVICE_MARK, Mismatch};
pub use shadow::DeterminismCheck;
pub(crate) use shared::{Kept, SharedReplayState};
