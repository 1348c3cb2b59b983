//! What a person is told about a run that waits for a freeze.

use std::fmt;
use std::time::Duration;

use windlass_activities::windows::{Calendar, Window};
use windlass_cluster::lease::Stop;
use windlass_cluster::shell::quote;
use windlass_engine::Timestamp;
use windlass_engine::view::StepKind;
use windlass_workflows::recorded::is_freeze_timer;

use crate::local_time;
use crate::run::calendar::calendar_of;
use crate::run::model::RunModel;
use crate::run::recorded::is_fleet_child;

/// Before a window at night, that is in working hours.
pub(crate) const NOTICE: Duration = Duration::from_hours(12);

/// A freeze without an end, which is about to cost a run a window.
pub struct ForgottenFreeze<'a> {
    pub freeze: &'a Stop,
    pub window: Window,
}

impl<'a> ForgottenFreeze<'a> {
    pub fn of(run: &'a RunModel, now: Timestamp) -> Option<Self> {
        let freeze = awaited_freezes(run, now).find(|freeze| freeze.until.is_none())?;
        let window = window_at_stake(&calendar_of(&run.view.state)?, freeze, now)?;
        (!run.state_at(now).stands_still()).then_some(Self { freeze, window })
    }
}

impl fmt::Display for ForgottenFreeze<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Stop { by, reason, .. } = self.freeze;
        let close = local_time::weekday_moment(self.window.ends);
        write!(
            f,
            "a freeze without an end takes the window that closes at {close}, unless someone lifts \
             it; frozen by {by}: {reason}"
        )
    }
}

/// A window in which the freeze was given is lost on purpose.
fn window_at_stake(calendar: &Calendar, freeze: &Stop, now: Timestamp) -> Option<Window> {
    let since = freeze.since.map(Timestamp::from);
    calendar
        .windows_from(now)
        .take_while(|window| window.begins <= now.plus(NOTICE))
        .find(|window| since.is_none_or(|since| since <= window.begins))
}

/// Those in force, if the run has nothing to do but to wait for them.
fn awaited_freezes(run: &RunModel, now: Timestamp) -> impl Iterator<Item = &Stop> {
    let mut steps = run.view.current();
    let waits = steps
        .any(|step| matches!(step.kind, StepKind::Timer { .. }) && is_freeze_timer(&step.summary));
    run.stops_at(now).filter(move |stop| waits && stop.freezes_at(now))
}

/// The options with which a person starts one run in spite of these freezes. `None` if there is none.
pub fn way_past<'a>(freezes: impl IntoIterator<Item = &'a Stop>) -> Option<String> {
    let option = |freeze: &Stop| format!("--despite-freeze {}", quote(&freeze.id));
    let options: Vec<String> = freezes.into_iter().map(option).collect();
    (!options.is_empty()).then(|| format!("{} --reason '…'", options.join(" ")))
}

/// The same as advice for a run that waits. A fleet starts no run that way.
pub fn way_past_run(run: &RunModel, now: Timestamp) -> Option<String> {
    let options = way_past(awaited_freezes(run, now))?;
    (!is_fleet_child(run.view.state.run)).then(|| {
        format!("if this work can't wait, cancel the run, and start it again with {options}")
    })
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, Utc};

    use super::*;

    #[test]
    fn a_freeze_is_forgotten_from_twelve_hours_before_a_window_that_it_precedes() {
        let windows = ["daily 22:00-02:00 UTC".to_owned()];
        let calendar = Calendar::from_flags(&windows, &[], "UTC").unwrap().unwrap();
        let at = |time: &str| -> DateTime<Utc> { format!("2026-03-{time}:00Z").parse().unwrap() };
        for (since, now, close) in [
            (Some("02T08:00"), "02T09:59", None),
            (Some("02T08:00"), "02T10:00", Some("03T02:00")),
            (Some("02T08:00"), "02T23:00", Some("03T02:00")),
            (Some("02T08:00"), "03T03:00", None),
            (Some("02T22:30"), "02T23:00", None),
            (Some("02T22:30"), "03T11:00", Some("04T02:00")),
            (None, "02T23:00", Some("03T02:00")),
        ] {
            let freeze = Stop { since: since.map(at), ..Stop::default() };
            let window = window_at_stake(&calendar, &freeze, at(now).into());
            let found = window.map(|window| window.ends.to_datetime());
            assert_eq!(found, close.map(at), "{since:?} {now}");
        }
    }
}
