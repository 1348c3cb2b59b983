//! Copying runs to another journal, and removing old ones.

mod copy;
mod import;
mod prune;
mod set_aside;
mod target;

pub use copy::CopyOutcome;
pub use prune::{PrunePlan, RunArchiver};
