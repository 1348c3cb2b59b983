//! How long a cluster that is blocked at its turn may take to get well.

use std::time::Duration;

use windlass_activities::fleet::{Blockage, ChildStart};
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::run::fleet_schedule::WorkProfile;
use windlass_workflows::fleet::FleetMember;

/// Each check plans the cluster, so they are rare while the window is far away.
const CHECK_EVERY: Duration = Duration::from_hours(1);

/// In the window, the time until the next check is lost.
const CHECK_IN_WINDOW_EVERY: Duration = Duration::from_mins(10);

/// Adjacent windows merge, so one may last for years.
const LONGEST_WINDOW: Duration = Duration::from_hours(168);

/// What becomes of a cluster that has been blocked `since` its turn, by a cause that may pass.
pub(super) fn blocked_start(
    member: &FleetMember,
    calendar: Option<Calendar>,
    why: String,
    since: Timestamp,
    now: Timestamp,
) -> ChildStart {
    let windows = calendar.filter(|it| !it.has_only_blackouts());
    let span = WorkProfile::recorded(member, windows).expected(since);
    let Some((needed_by, window)) = span.and_then(|it| Some((it.begins, it.first_window?))) else {
        return ChildStart::Refused(why);
    };
    let fails_at = window.ends.min(needed_by.plus(LONGEST_WINDOW));
    if now >= fails_at {
        return ChildStart::Refused(format!("its first window has passed: {why}"));
    }
    let check_at = if now < needed_by {
        now.plus(CHECK_EVERY).min(needed_by)
    } else {
        now.plus(CHECK_IN_WINDOW_EVERY).min(fails_at)
    };
    ChildStart::Blocked(Blockage { why, since, needed_by, fails_at, check_at })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Minutes after the start of a Thursday.
    fn at(minutes: u64) -> Timestamp {
        Timestamp::default().plus(Duration::from_secs(minutes * 60))
    }

    fn start(calendar: Option<&str>, now: u64) -> ChildStart {
        let member = FleetMember { expected_seconds: 3600, ..FleetMember::default() };
        let calendar = calendar.map(|yaml| Calendar::parse(yaml).unwrap());
        blocked_start(&member, calendar, "why".to_owned(), at(0), at(now))
    }

    #[test]
    fn a_blocked_cluster_is_checked_until_its_first_window_has_passed() {
        let weekly = Some("{zone: UTC, slots: [{days: [thu], from: '10:00', until: '14:00'}]}");
        for (now, check_at) in [(0, 60), (570, 600), (600, 610), (835, 840)] {
            let expected = Blockage {
                why: "why".to_owned(),
                since: at(0),
                needed_by: at(600),
                fails_at: at(840),
                check_at: at(check_at),
            };
            assert_eq!(start(weekly, now), ChildStart::Blocked(expected), "{now}");
        }
        let late = "its first window has passed: why".to_owned();
        assert_eq!(start(weekly, 840), ChildStart::Refused(late));
        assert_eq!(start(None, 0), ChildStart::Refused("why".to_owned()));
    }
}
