//! Finds when a changed calendar closes the window that a run is in.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect, Timestamp};

use super::Calendar;
use crate::card::{ClusterActivity, Planning, card};
use crate::rbac::Permission;

/// Returns the end of the window that is open now, if one is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindClose {
    pub calendar: Calendar,
}

impl Activity for FindClose {
    const NAME: ActivityName = ActivityName::new("find-close");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = Option<Timestamp>;

    fn summary(&self) -> String {
        "find out when the changed calendar closes this window".to_owned()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<Timestamp>, ActivityError> {
        let now = cx.now();
        let first = self.calendar.windows_from(now).next();
        Ok(first.filter(|it| it.begins <= now).map(|it| it.ends))
    }
}

impl ClusterActivity for FindClose {
    const PLANNING: Planning<Self> = Planning::Run;
    card!();

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }
}
