//! Finds the time that one calendar has beyond another.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::Calendar;
use crate::card::{ClusterActivity, Planning, card};
use crate::rbac::Permission;

/// Less than the windows of a calendar reach, in whichever zone.
const COMPARED: Duration = Duration::from_hours(17280);

impl Calendar {
    /// The first moment from `at` on at which this calendar allows work and `other` does not.
    pub fn first_time_beyond(&self, other: &Self, at: Timestamp) -> Option<Timestamp> {
        let end = at.plus(COMPARED);
        let mut theirs = other.windows_from(at).peekable();
        for window in self.windows_from(at).take_while(|it| it.begins < end) {
            let mut next = window.begins.max(at);
            while next < window.ends.min(end) {
                while theirs.next_if(|it| it.ends <= next).is_some() {}
                match theirs.peek() {
                    Some(covering) if covering.begins <= next => next = covering.ends,
                    Some(_) | None => return Some(next),
                }
            }
        }
        None
    }
}

/// Returns the first time that only the wanted calendar has, in its zone. The result is journaled, so
/// a time zone database update cannot change the run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindMoreTime {
    pub accepted: Calendar,
    pub wanted: Calendar,
}

impl ClusterActivity for FindMoreTime {
    card!("find-more-time", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "find out whether the changed calendar gives more time".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        // A clock that is ahead would hide the time up to it.
        let now = cx.now().min(cx.world().time());
        let first = self.wanted.first_time_beyond(&self.accepted, now);
        Ok(first.map(|first| self.wanted.local_text(first)))
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn only_time_that_the_other_calendar_lacks_is_more_time() {
        let calendar = |days: &str, from: &str| {
            let slots = format!("slots: [{{days: [{days}], from: '{from}', until: '23:00'}}]");
            Calendar::parse(&format!("{{zone: UTC, {slots}}}")).unwrap()
        };
        // The fixtures' now is 2026-03-01 12:00 UTC, a Sunday.
        let beyond = |wanted: &Calendar, accepted: &Calendar| {
            let first = wanted.first_time_beyond(accepted, at(0));
            first.map(|first| wanted.local_text(first))
        };
        let weekend = calendar("sat, sun", "20:00");
        let frozen = weekend.clone().with_blackouts(&["2026-03-07".to_owned()]);
        let frozen = frozen.unwrap();
        assert_eq!(beyond(&weekend, &weekend), None);
        assert_eq!(beyond(&frozen, &weekend), None);
        assert_eq!(beyond(&calendar("sat", "21:00"), &weekend), None);
        let lifted = beyond(&weekend, &frozen);
        assert_eq!(lifted.as_deref(), Some("Sat 2026-03-07 20:00 UTC"));
        let earlier = beyond(&calendar("sun", "19:00"), &weekend);
        assert_eq!(earlier.as_deref(), Some("Sun 2026-03-01 19:00 UTC"));
    }
}
