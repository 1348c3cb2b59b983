//! A run's open state: a light fold over its history.

mod fold;
mod inputs;
mod open;

pub use open::{
    LABELS_FIELD, OpenActivity, OpenCommand, OpenRun, Pause, PendingRevert, Phase, RunEnd,
};
