//! What is open in a run: a light fold over its history.

mod fold;
mod open;

pub use open::{OpenActivity, OpenCommand, OpenRun, Pause, PendingRevert, Phase, RunEnd};
