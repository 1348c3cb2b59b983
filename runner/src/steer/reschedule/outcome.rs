//! What holds after a change of calendars, for people.

use std::time::Duration;

use windlass_activities::windows::Calendar;
use windlass_engine::{OpenRun, Timestamp};
use windlass_history::local_time;
use windlass_history::report::calendar_change::{describe, names};
use windlass_history::run::calendar::{adds_time, calendar_standing};
use windlass_workflows::fleet::FleetCalendars;

use super::ClusterCalendar;
use super::present::under_way;
use crate::failure::{Failure, FailureClass};
use crate::plan::WorkflowInput;
use crate::runner::Runner;
use crate::steer::request::Delivery;

/// Work that has begun may last this long: it is the P90 of an update of the control plane.
const MAY_LAST: Duration = Duration::from_hours(3);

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
                let gate =
                    calendar_standing(&history, cluster.planned).awaited.map(|(_, gate)| gate);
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
            self.notices.push(format!("{name}: can't be stopped: {work}"));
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

fn next_window(calendar: &Calendar, now: Timestamp) -> String {
    match calendar.windows_from(now).next() {
        None => "no window is left".to_owned(),
        Some(window) if now < window.begins => {
            format!("next window: {}", local_time::weekday_moment(window.begins))
        }
        Some(_) => "a window is open now".to_owned(),
    }
}
