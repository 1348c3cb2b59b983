//! Puts a missed window on record.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::FindWindow;
use crate::card::{ClusterActivity, Planning, card};
use crate::rbac::Permission;

/// A step was not started in the window that it had chosen. Its input is the record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MissedWindow {
    pub step: String,
    /// In the calendar's zone.
    pub latest_start: String,
}

impl FindWindow {
    pub fn missed(&self, latest_start: Timestamp) -> MissedWindow {
        MissedWindow {
            step: self.step.clone(),
            latest_start: self.calendar.local_text(latest_start),
        }
    }
}

impl ClusterActivity for MissedWindow {
    // A plan lists no step whose name starts with `find-`.
    card!("find-window-missed", Observe, KeyRead, OwnLine);
    const PLANNING: Planning<Self> = Planning::Run;
    // The local time depends on the build's time zone rules, and releases reword steps.
    const DISPLAY_FIELDS: &'static [&'static str] = &["latest_start", "step"];
    type Output = ();

    fn summary(&self) -> String {
        format!(
            "missed the window to {}: its latest safe start was {}",
            self.step, self.latest_start
        )
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, _: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        Ok(())
    }
}
