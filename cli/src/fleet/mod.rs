//! Describing, planning and rehearsing a fleet.

mod file;
mod options;
mod plan;
mod rehearsal;
pub(crate) mod render;
mod start;
mod statement;
mod subject;
mod survey;
mod yaml;

pub(crate) use file::FleetFile;
pub(crate) use plan::FleetPlan;
pub(crate) use rehearsal::{FleetRehearsalArgs, rehearse};
pub(crate) use subject::{CommandTarget, FleetArgs};
