//! A run for display: its steps in order, gates, pending reverts and result.
//!
//! [`crate::OpenRun`] decides what is open, so that worker, replay and display always agree. This
//! fold only keeps what `OpenRun` discards.

mod fold;
mod parts;
mod status;

pub use parts::{Decision, GateView, ResumeView, RunView, StepKind, StepState, StepView};
pub use status::RunStatus;

#[cfg(test)]
mod tests;
