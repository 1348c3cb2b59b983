//! A plan, or the rest of an open run, as commands for a person: Markdown whose `sh` blocks are one
//! bash script.
//!
//! The steps are those of a dry run, and the writes are their requests. `shell/` has the checks.

mod call;
mod document;
mod known;
mod network;
mod nodes;
mod ovn;
mod rest;
mod steps;
mod stops;
#[cfg(test)]
mod tests;
mod text;
mod update;

pub use document::Runbook;
pub(crate) use steps::of_plan;

/// A fact in the runbook of a run with two lanes.
pub(crate) const ONE_POOL: &str =
    "in spite of --side-by-side, this runbook updates one pool at a time";
