//! `windlass rehearse fleet`
//!
//! The clusters of a fleet don't affect each other. So their runs are simulated first, each on a
//! clock of its own, and the real fleet workflow then gets their durations and outcomes.

mod command;
mod model;
mod report;
mod rule;
mod sample;

pub use command::{FleetRehearsalArgs, rehearse};
pub use report::RehearsedFleet;
