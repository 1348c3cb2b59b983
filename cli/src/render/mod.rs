//! Renders runs as logs, tables and JSON.

pub(crate) mod calendar;
pub(crate) mod cause;
pub(crate) mod change;
pub(crate) mod check;
pub(crate) mod columns;
pub(crate) mod comparison;
pub(crate) mod essentials;
pub(crate) mod event;
pub(crate) mod explain;
pub(crate) mod history;
mod hosted_rehearsal;
pub(crate) mod leftovers;
pub(crate) mod list;
pub(crate) mod logbook;
pub(crate) mod options;
pub(crate) mod parked;
pub(crate) mod plan;
pub(crate) mod preflight;
pub(crate) mod rehearsal;
pub(crate) mod replica;
pub(crate) mod result;
pub(crate) mod rollout;
pub(crate) mod run_details;
pub(crate) mod schedule;
pub(crate) mod status;
pub(crate) mod wrap;
