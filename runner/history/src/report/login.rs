//! When a person has to log in again for a run.

use std::time::Duration;

use chrono::{TimeDelta, Timelike as _};
use windlass_activities::windows::{Calendar, Window};
use windlass_engine::view::{StepKind, StepState, StepView};
use windlass_engine::{ActivityError, Timestamp};
use windlass_workflows::recorded::is_login_timer;

use crate::local_time::weekday_moment;
use crate::report::schedule::RunSchedule;
use crate::run::model::RunModel;
use crate::run::recorded::is_ended_login;

/// The least time that a warning leaves.
const NOTICE: Duration = Duration::from_secs(3600);

/// People are at work then, and a login of 24 hours covers the night that follows.
const WARNING_HOUR: i64 = 14;

/// Time for a new runner to record its login, and for a run to take in such news.
const SETTLING: Duration = Duration::from_mins(2);

const REMEDY: &str = "log in again where the runner runs, with `oc login`";

pub struct LoginWarning {
    /// The start of the window at stake, or else the login's end. Each gets one warning.
    pub occasion: Timestamp,
    pub text: String,
}

/// The end of the login in use, while that is ahead. Afterwards the run has an obstacle.
pub(crate) fn coming_end(run: &RunModel, now: Timestamp) -> Option<Timestamp> {
    let state = &run.view.state;
    let is_in_use = run.is_driven && state.ended.is_none() && !state.is_suspended();
    run.login_end.filter(|end| is_in_use && now < *end)
}

/// Whether the run can't go on until its runner has a new login: it holds back a round, a step has
/// found the login ended, or its runner says so. A replica shows the first two.
pub fn is_awaited(run: &RunModel) -> bool {
    let waits = |step: &StepView| {
        let is_refused = |error: &ActivityError| error.code == ActivityError::AWAITS_LOGIN;
        is_login_timer(&step.summary)
            || matches!(step.state, StepState::RetryDue { .. })
                && step.error.as_ref().is_some_and(is_refused)
    };
    let state = &run.view.state;
    state.ended.is_none()
        && !state.is_suspended()
        && (run.view.current().any(waits) || run.obstacle().is_some_and(is_ended_login))
}

/// Until then, a [`warning`] may be about a login that was just replaced.
pub fn is_settled(run: &RunModel, now: Timestamp) -> bool {
    run.login_since.is_some_and(|at| now.since(at) >= SETTLING)
}

/// Between two windows, a run also wakes for a moment to look for the next one.
fn is_working(run: &RunModel, schedule: &RunSchedule, now: Timestamp) -> bool {
    let is_open = |it: &Calendar| it.windows_from(now).next().is_some_and(|it| it.begins <= now);
    let may_work = schedule.calendar().is_none_or(is_open);
    schedule.awaited_step().is_none()
        && run.view.current().any(|step| {
            matches!(step.kind, StepKind::Activity { .. })
                && (may_work || now.since(step.started_at) >= SETTLING)
        })
}

/// The warning that is due, if any.
pub fn warning(run: &RunModel, schedule: &RunSchedule, now: Timestamp) -> Option<LoginWarning> {
    let end = coming_end(run, now)?;
    let at = weekday_moment(end);
    let is_working = is_working(run, schedule, now);
    if is_awaited(run) || is_working && end.since(now) <= NOTICE {
        return Some(LoginWarning {
            occasion: end,
            text: format!("the login ends at {at}, and the run has work left; {REMEDY}"),
        });
    }
    let calendar = schedule.calendar().filter(|_| !is_working)?;
    let awaited = schedule.next_placement(now).map(|next| next.window);
    let window = awaited.or_else(|| calendar.windows_from(now).next())?;
    let is_due = (warning_time(calendar, window)..window.begins).contains(&now);
    (is_due && end < window.ends).then(|| LoginWarning {
        occasion: window.begins,
        text: format!(
            "the login ends at {at}, before the next window closes at {}; {REMEDY}",
            weekday_moment(window.ends)
        ),
    })
}

/// The last [`WARNING_HOUR`] in the calendar's zone that leaves enough time.
fn warning_time(calendar: &Calendar, window: Window) -> Timestamp {
    let latest = window.begins.to_datetime() - NOTICE;
    let of_day = i64::from(calendar.local(latest.into()).num_seconds_from_midnight());
    let since = (of_day - WARNING_HOUR * 3600).rem_euclid(24 * 3600);
    (latest - TimeDelta::seconds(since)).into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::lease::NO_LOGIN_TO_RENEW;

    use super::*;
    use crate::report::person::next_needed;
    use crate::report::scene::{minute, model, step};

    /// It has daily windows, is told the end at minute 10, and works or waits from minute 20.
    fn run_with(window: [&str; 2], ends_at_hour: u64, is_working: bool) -> RunModel {
        let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
        let slot = json!({"days": days, "from": window[0], "until": window[1]});
        let input = json!({"windows": {"zone": "UTC", "slots": [slot]}});
        let told = json!({"SignalReceived": {"signal": "login", "by": "windlass",
            "payload": {"ends": minute(ends_at_hour * 60)}}});
        let last = if is_working {
            step(0, "work", &json!({}))
        } else {
            json!({"GateOpened": {"command": 0, "gate": "go", "text": "Go?", "site": "a.rs:1"}})
        };
        model("cluster-update", &input, &[told, last])
    }

    fn warned_hours(window: [&str; 2], ends_at_hour: u64, is_working: bool) -> Vec<u64> {
        let run = run_with(window, ends_at_hour, is_working);
        let schedule = RunSchedule::of(&run.view);
        let warns = |hour: &u64| warning(&run, &schedule, minute(hour * 60)).is_some();
        (1..48).filter(warns).collect()
    }

    #[test]
    fn a_login_is_asked_for_by_day_before_the_window_that_it_would_miss() {
        let evening = ["17:00", "23:00"];
        assert_eq!(warned_hours(evening, 22, false), [14, 15, 16]);
        assert_eq!(warned_hours(evening, 16, false), [14, 15]);
        assert!(warned_hours(evening, 23, false).is_empty());
        let night = warned_hours(["01:00", "05:00"], 27, false);
        assert_eq!(night, (14..25_u64).collect::<Vec<_>>());
    }

    #[test]
    fn neither_a_brief_step_between_windows_nor_fresh_news_calls_a_person() {
        let run = run_with(["17:00", "23:00"], 1, true);
        let warns = |at| warning(&run, &RunSchedule::of(&run.view), minute(at)).is_some();
        assert_eq!([20, 25].map(warns), [false, true]);
        assert_eq!([10, 12].map(|at| is_settled(&run, minute(at))), [false, true]);
    }

    #[test]
    fn a_run_at_work_asks_an_hour_ahead() {
        assert_eq!(warned_hours(["17:00", "23:00"], 22, true), [21]);
    }

    #[test]
    fn a_run_that_waits_for_a_login_needs_a_person_now() {
        let needed = |run: &RunModel| next_needed(run, minute(30)).unwrap();
        let now = "now, to log in again where the runner runs";
        let work = step(0, "work", &json!({}));
        let mut run = model("cluster-update", &json!({}), &[work]);
        assert!(!is_awaited(&run));

        let mut cut_off = run.clone();
        cut_off.on_obstacle(Some("its lease can't be renewed: no route".to_owned()), minute(20));
        assert!(!is_awaited(&cut_off));
        cut_off.on_obstacle(Some(format!("{NO_LOGIN_TO_RENEW}: refused")), minute(20));
        assert_eq!(needed(&cut_off), now);

        // As in a replica: no runner is here, and the history has no end of the login.
        run.view.steps[0].summary = "wait for a login that outlasts the next round".to_owned();
        assert_eq!(needed(&run), now);
        run.is_driven = false;
        assert!(is_awaited(&run));
    }
}
