//! Bug reports: a run and its cluster's layout, without private names. See
//! docs/on-call/history.md.

mod compose;
mod file;
mod order;
mod phrases;
mod pseudonyms;
mod strings;
#[cfg(test)]
mod tests;
pub(crate) mod unexpected;
mod words;

pub use compose::{ReportSource, compose};
pub use file::{BugReport, ReplayCheck};
