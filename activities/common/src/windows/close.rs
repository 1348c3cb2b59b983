//! Finds when a changed calendar closes the window that a run is in.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::Calendar;
use crate::card::{ClusterActivity, Planning, card};
use crate::rbac::Permission;

/// Returns the end of the window that is open now, if one is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindClose {
    pub calendar: Calendar,
}

impl ClusterActivity for FindClose {
    card!("find-close", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<Timestamp>;

    fn summary(&self) -> String {
        "find out when the changed calendar closes this window".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<Timestamp>, ActivityError> {
        let now = cx.now();
        let first = self.calendar.windows_from(now).next();
        Ok(first.filter(|it| it.begins <= now).map(|it| it.ends))
    }
}
