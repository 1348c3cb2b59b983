//! Runs as text and JSON. The command line, the page and the API all describe a run with these.

pub mod calendar;
pub mod cause;
pub mod change;
pub mod columns;
pub mod explain;
pub mod fleet;
pub mod format;
pub mod hints;
pub mod history;
pub mod interference;
pub mod list;
pub mod logbook;
pub mod options;
pub mod parent;
pub mod parked;
pub mod plan;
pub mod printable;
pub mod replica;
pub mod result;
pub mod rollout;
pub mod run_details;
pub mod schedule;
pub mod status;
pub mod watched;
pub mod wrap;
