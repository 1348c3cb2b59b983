//! A simulated cluster from a bug report: as it was when the run started, with the run's faults.

mod faults;
mod rewind;

pub(super) use faults::add_faults;
pub(super) use rewind::cluster_at_start;
