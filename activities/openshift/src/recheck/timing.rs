//! When a recheck reads the cluster. That is costly on a large one, so it spaces itself.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_common::card::minutes;
use windlass_common::windows::Calendar;
use windlass_engine::Timestamp;

use super::report::{Obstacle, PASSING, SETTLING};

/// Between two records of a run that waits for tonight.
pub(super) const INTERVAL: Duration = minutes(4 * 60);

const DAY: Duration = minutes(24 * 60);

/// The last recheck by day is this long before the window.
const BEFORE_WINDOW: Duration = minutes(60);

/// A pending finding is read this long before it would call a person.
const READ_AHEAD: Duration = minutes(1);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecheckTiming {
    #[default]
    Now,
    /// A step that repeats it until the obstacles differ from the known ones, or for four hours.
    UntilChanged {
        /// When the wait began.
        since: Timestamp,
        /// It also reads when one of these opens.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        windows: Option<Calendar>,
    },
    /// A watch beside a long wait, which reports each time.
    ByDay(DayTiming),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DayTiming {
    /// When the wait began.
    pub since: Timestamp,
    /// The last record for the same steps.
    pub last: Option<Timestamp>,
    /// `None` at a gate.
    pub window_opens: Option<Timestamp>,
}

impl DayTiming {
    /// The alerts are read each quarter of the last hour before a window, and five minutes before it.
    pub(super) fn next_alert_reading(self, now: Timestamp) -> Option<Timestamp> {
        let left = self.window_opens?.since(now);
        let mut readings = [45, 30, 15, 5].into_iter().map(minutes);
        let ahead = readings.find(|it| *it < left)?;
        Some(now.plus(left.saturating_sub(ahead)))
    }

    /// For a watch that begins `now`. That is right after the last record, unless its runner is new.
    pub(super) fn next_due(self, now: Timestamp) -> Timestamp {
        let Some(last) = self.last.filter(|last| now.since(*last) < minutes(10)) else {
            // A short wait needs none.
            return self.since.plus(minutes(5)).max(now);
        };
        let Some(opens) = self.window_opens else {
            let is_forgotten = last.since(self.since) >= DAY;
            return last.plus(if is_forgotten { DAY } else { INTERVAL });
        };
        let left = opens.since(last);
        last.plus(if left > DAY + INTERVAL {
            DAY.min(left.saturating_sub(DAY))
        } else if left > BEFORE_WINDOW + minutes(10) && left < INTERVAL + 2 * BEFORE_WINDOW {
            left.saturating_sub(BEFORE_WINDOW)
        } else {
            INTERVAL
        })
    }
}

/// The pause of a wait for healing doubles, from one minute to thirty.
pub(super) fn next_poll(
    since: Timestamp,
    known: &[Obstacle],
    windows: Option<&Calendar>,
    now: Timestamp,
) -> Timestamp {
    let due = now.plus(now.since(since).clamp(minutes(1), minutes(30)));
    // A calendar that has run out opens no window.
    let window = windows.and_then(|it| it.first_from(now).ok());
    let opening = window.map(|it| it.begins);
    let others = [opening.filter(|begins| *begins > now), last_pending_read(known, opening, now)];
    others.into_iter().flatten().fold(due, Ord::min)
}

/// The next moment just before a finding stops being pending. One that has healed by then must call
/// no one. In a window, the grace counts from its `opening` at the earliest.
pub(super) fn last_pending_read(
    known: &[Obstacle],
    opening: Option<Timestamp>,
    now: Timestamp,
) -> Option<Timestamp> {
    let mut ends = Vec::new();
    for since in known.iter().filter_map(|it| it.since) {
        ends.extend([since.plus(SETTLING), since.plus(PASSING)]);
        let opening = opening.filter(|opening| *opening < since.plus(PASSING));
        ends.extend(opening.map(|opening| opening.plus(PASSING)));
    }
    let reads = ends.into_iter().map(|end| (end.to_datetime() - READ_AHEAD).into());
    reads.filter(|read: &Timestamp| *read > now).min()
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    /// The hours of the rechecks in a wait for a window.
    fn hours(until_window: i64) -> Vec<u64> {
        let opens = at(until_window * 60);
        let mut timing = DayTiming { since: at(0), last: None, window_opens: Some(opens) };
        let mut hours = Vec::new();
        loop {
            let due = timing.next_due(timing.last.unwrap_or(at(0)));
            if due >= opens {
                return hours;
            }
            hours.push(due.since(at(0)).as_secs() / 3600);
            timing.last = Some(due);
        }
    }

    #[test]
    fn rechecks_come_daily_then_every_four_hours_and_last_an_hour_before_the_window() {
        assert_eq!(hours(20), [0, 4, 8, 12, 16, 19]);
        assert_eq!(hours(84), [0, 24, 48, 60, 64, 68, 72, 76, 80, 83]);
    }

    #[test]
    fn the_alerts_are_read_in_the_last_hour_before_a_window() {
        let timing = DayTiming { since: at(0), last: None, window_opens: Some(at(600)) };
        assert_eq!(
            [0, 555, 590, 595].map(|now| timing.next_alert_reading(at(now))),
            [Some(at(555)), Some(at(570)), Some(at(595)), None]
        );
    }

    #[test]
    fn a_wait_reads_just_before_a_finding_would_call_a_person() {
        // The fixtures' minute 0 is noon.
        let flags = ["daily 12:10-16:00 UTC".to_owned()];
        let calendar = Calendar::from_flags(&flags, &[], "UTC").unwrap();
        let reads = |since: Option<Timestamp>, windows: Option<&Calendar>| {
            let known = [Obstacle {
                step: "hop-1".to_owned(),
                key: windlass_common::check::FindingKey::plain("budgets"),
                text: String::new(),
                remedy: None,
                is_firm: false,
                is_of_partial_read: false,
                since,
            }];
            let next = |now: &Timestamp| Some(next_poll(at(0), &known, windows, *now));
            let reads = std::iter::successors(Some(at(1)), next).take_while(|it| *it < at(35));
            reads.map(|it| it.since(at(0)).as_secs() / 60).collect::<Vec<_>>()
        };
        assert_eq!(reads(None, None), [1, 2, 4, 8, 16, 32]);
        assert_eq!(reads(Some(at(0)), None), [1, 2, 4, 8, 16, 19]);
        assert_eq!(reads(Some(at(0)), calendar.as_ref()), [1, 2, 4, 8, 10, 19, 29]);
    }

    #[test]
    fn a_new_runner_rechecks_at_once() {
        let timing = DayTiming { since: at(0), last: Some(at(5)), window_opens: None };
        assert_eq!([5, 60].map(|now| timing.next_due(at(now))), [at(245), at(60)]);
    }
}
