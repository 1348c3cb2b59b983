//! What holds after a change of calendars, for people.

use std::time::Duration;

use windlass_activities::windows::Calendar;
use windlass_engine::{Json, OpenRun, Timestamp};
use windlass_workflows::calendar::{CALENDAR_SIGNAL, CalendarChange};
use windlass_workflows::fleet::{CALENDARS_SIGNAL, FleetCalendars};

use super::ClusterCalendar;
use super::present::{adds_time, calendar_standing, under_way};
use crate::failure::{Failure, FailureClass};
use crate::journal::FILE_SIGNAL;
use crate::local_time;
use crate::plan::WorkflowInput;
use crate::report::format;
use crate::runner::Runner;
use crate::steer::request::Delivery;

/// Clusters that a line names. More are counted.
const NAMED: usize = 5;

/// Work that has begun may last this long: it is the P90 of an update of the control plane.
const MAY_LAST: Duration = Duration::from_secs(3 * 3600);

pub struct Rescheduled {
    /// `None` if the calendars were so already.
    pub delivery: Option<Delivery>,
    /// The calendars that hold now.
    pub lines: Vec<String>,
    /// What needs approval, and what a calendar can't stop.
    pub notices: Vec<String>,
    /// The work that may go on inside a blackout.
    breaches: Vec<String>,
}

impl Rescheduled {
    /// Fails if a cluster does work that can't be stopped, and a blackout has begun or is near.
    pub fn refuse_breaches(&self) -> Result<(), Failure> {
        if self.breaches.is_empty() {
            return Ok(());
        }
        Err(Failure::new(
            FailureClass::NeedsPerson,
            format!(
                "the new calendar is recorded, but work that has started may go on in a blackout: {}",
                self.breaches.join("; ")
            ),
            "nothing more starts there; apply the file again when that work has ended",
        ))
    }
}

impl Runner {
    /// `clusters` have their new calendars.
    pub(super) fn rescheduled(
        &self,
        run: &OpenRun,
        clusters: Vec<ClusterCalendar>,
        deliveries: &[Delivery],
    ) -> Result<Rescheduled, Failure> {
        let now = self.clock_of_run(run).now();
        let offline = deliveries.iter().find(|one| **one == Delivery::Offline);
        let mut outcome = Rescheduled {
            delivery: offline.or(deliveries.first()).copied(),
            lines: Vec::new(),
            notices: Vec::new(),
            breaches: Vec::new(),
        };
        let mut calendars = FleetCalendars::default();
        let mut asking_later = Vec::new();
        for cluster in clusters {
            let Some(calendar) = &cluster.calendar else {
                continue;
            };
            calendars.add(&cluster.name, calendar);
            if let Some(open) = &cluster.run {
                let history = self.view()?.records_of(open.run);
                let history: Vec<_> = history.collect::<Result<_, _>>()?;
                let gate = calendar_standing(&history, cluster.planned)
                    .awaited
                    .map(|(_, gate)| gate);
                outcome.add_run(&cluster.name, open, calendar, gate, now);
                continue;
            }
            let mut earlier = cluster.planned.iter().chain(&cluster.recorded);
            if earlier.any(|other| adds_time(calendar, Some(other), now)) {
                asking_later.push(cluster.name.clone());
            }
        }
        for group in &calendars.groups {
            let calendar = &group.windows;
            outcome.notices.extend(calendar.past_blackouts(now));
            outcome.lines.extend([
                format!("{}: {}", names(&group.clusters), describe(calendar)),
                format!("  {}", next_window(calendar, now)),
            ]);
        }
        if !asking_later.is_empty() {
            outcome.notices.push(format!(
                "{}: more time needs approval; the fleet asks at each cluster's turn, at a gate \
                 changed-…",
                names(&asking_later)
            ));
        }
        Ok(outcome)
    }
}

impl Rescheduled {
    fn add_run(
        &mut self,
        name: &str,
        run: &OpenRun,
        calendar: &Calendar,
        gate: Option<String>,
        now: Timestamp,
    ) {
        if let Some(gate) = gate {
            self.notices.push(format!(
                "{name}: more time needs approval, and no disruption begins without it; when the \
                 run asks: windlass approve {:#} {gate}",
                run.run
            ));
        }
        let blackout = calendar.blackout_at(now);
        let blackout = blackout.or_else(|| calendar.blackout_at(now.plus(MAY_LAST)));
        for work in under_way(run) {
            self.notices
                .push(format!("{name}: can't be stopped: {work}"));
            let breach = blackout.map(|blackout| format!("{name}, {blackout}: {work}"));
            self.breaches.extend(breach);
        }
        let input = WorkflowInput::parse(&run.workflow, &run.input).ok();
        if input.is_some_and(|input| input.settings().is_some_and(|it| !it.rounds)) {
            self.notices.push(format!(
                "{name}: its pools do not roll in rounds, so a pool that is released rolls to its \
                 end, also past the close of a window; health checks that it has paused stay paused \
                 while it waits"
            ));
        }
    }
}

fn names(clusters: &[String]) -> String {
    if clusters.len() > NAMED {
        format::count(clusters.len(), "cluster")
    } else {
        clusters.join(", ")
    }
}

fn next_window(calendar: &Calendar, now: Timestamp) -> String {
    match calendar.windows_from(now).next() {
        None => "no window is left".to_owned(),
        Some(window) if now < window.begins => {
            format!("next window: {}", local_time::weekday_moment(window.begins))
        }
        Some(_) => "a window is open now".to_owned(),
    }
}

/// `Sat, Sun 22:00-06:00 (Europe/Berlin); no work on 2026-12-24 to 2027-01-02 (year end)`
pub(crate) fn describe(calendar: &Calendar) -> String {
    let windows = if calendar.has_only_blackouts() {
        "any time".to_owned()
    } else {
        calendar.summary()
    };
    let mut text = format!("{windows} ({})", calendar.zone);
    let blackouts: Vec<String> = calendar.blackouts.iter().map(ToString::to_string).collect();
    if !blackouts.is_empty() {
        text.extend(["; no work on ", &blackouts.join(", ")]);
    }
    text
}

/// What the sender of one of these signals has done, and why.
pub(crate) fn change_in(signal: &str, payload: &Json) -> Option<(String, Option<String>)> {
    if signal == CALENDAR_SIGNAL {
        let CalendarChange { windows, reason } = payload.to().ok()?;
        let what = format!("changed the calendar to {}", describe(&windows));
        Some((what, reason))
    } else if signal == CALENDARS_SIGNAL {
        let FleetCalendars { groups, reason } = payload.to().ok()?;
        let groups = groups.iter();
        let parts =
            groups.map(|one| format!("of {} to {}", names(&one.clusters), describe(&one.windows)));
        let parts: Vec<String> = parts.collect();
        let what = format!("changed the calendar {}", parts.join(", and "));
        Some((what, reason))
    } else {
        (signal == FILE_SIGNAL).then(|| ("applied the changed file".to_owned(), None))
    }
}
