//! Follows an update that someone else drives. It only reads, through the same wait as a run.

mod findings;
mod follow;
mod health_checks;
mod log;
mod overview;
mod policy;
mod releases;
mod report;
mod sight;
mod skipped;
mod stage;
mod warnings;

pub use follow::{FindUpdate, FollowUpdate};
pub use log::{Gap, GapCause, Warning, WarningKind, WatchLog};
pub use overview::{Overview, PoolOverview};
pub use releases::PoolReleases;
pub use report::WatchReport;
pub use sight::last_look;
pub use skipped::SkippedPools;
pub use stage::{Sighting, Stage};

#[cfg(test)]
mod tests;
