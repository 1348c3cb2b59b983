//! What stands in for a real cluster: rehearsals, dumps, and the bug reports that a rehearsal
//! repeats. The command prints their results.

pub mod bug_report;
mod notification;
#[cfg(feature = "sim")]
pub mod sim;

pub use notification::Notification;
