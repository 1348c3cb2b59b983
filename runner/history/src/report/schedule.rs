//! A run's schedule: upcoming maintenance windows, the awaited one, and the cluster's deadlines.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::deadline::{Deadline, ReadDeadlines};
use windlass_activities::windows::{Calendar, FindWindow, MissedWindow, Placement, Window};
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{Effect, OpenCommand, Timestamp};
use windlass_workflows::{WINDOW_SIGNAL, paused_pool};

use crate::local_time;
use crate::report::calendar;
use crate::report::format;
use crate::run::calendar::{calendar_of, changed_calendar};

/// How many deadlines are shown, the nearest first.
const DEADLINES_SHOWN: usize = 3;

/// How many windows are shown.
const SHOWN: usize = 4;

/// The schedule recorded in a run's history.
pub struct RunSchedule {
    calendar: Option<Calendar>,
    awaited: Option<(FindWindow, Placement)>,
    /// On record, and the run has changed nothing since.
    missed: Option<MissedWindow>,
    deadlines: Vec<Deadline>,
    /// A run that has ended, or only reverts its changes, needs no further window.
    is_ending: bool,
    /// Once it has ended: the windows in which it made changes.
    used: Option<Vec<Window>>,
}

impl RunSchedule {
    pub fn of(view: &RunView) -> Self {
        let calendar = calendar_of(&view.state);
        let ended = view.state.ended.is_some();
        let open = view.state.open.values();
        let waits = open
            .into_iter()
            .any(|open| matches!(open, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL));
        let awaited = if waits { awaited_window(view) } else { None };
        let missed = if ended { None } else { last_miss(view) };
        let has_paused_pools = view.state.held.keys().any(|key| paused_pool(key).is_some());
        let deadlines = if ended && !has_paused_pools { None } else { last::<ReadDeadlines>(view) };
        Self {
            calendar,
            awaited,
            missed,
            deadlines: deadlines.map_or_default(|read| still_due(view, read)),
            is_ending: ended || view.state.cancelling,
            used: ended.then(|| used_windows(view)),
        }
    }

    /// The run's maintenance windows, if it has any.
    pub fn calendar(&self) -> Option<&Calendar> {
        self.calendar.as_ref()
    }

    /// The step that waits for a window, and its place in the next one.
    pub fn awaited_step(&self) -> Option<&(FindWindow, Placement)> {
        self.awaited.as_ref()
    }

    /// The cluster's deadlines, the nearest first.
    pub fn known_deadlines(&self) -> &[Deadline] {
        &self.deadlines
    }

    /// Where the waiting step goes: the window that it has chosen, or the next if that has passed.
    pub fn next_placement(&self, now: Timestamp) -> Option<Placement> {
        let (asked, found) = self.awaited.as_ref()?;
        if now <= found.latest_start {
            return Some(*found);
        }
        let needs = Duration::from_secs(asked.need_seconds);
        // The run asks a person if no window is left.
        asked.calendar.place(now, needs).ok()
    }

    /// The window that the run has just missed, whether or not a worker has recorded that yet.
    pub fn missed(&self, now: Timestamp) -> Option<MissedWindow> {
        match &self.awaited {
            Some((asked, found)) if now > found.latest_start => {
                Some(asked.missed(found.latest_start))
            }
            Some(_) | None => self.missed.clone(),
        }
    }

    /// One line on the current wait, if any.
    pub fn awaited(&self, now: Timestamp) -> Option<String> {
        let (asked, _) = self.awaited.as_ref()?;
        let needs = format::duration(Duration::from_secs(asked.need_seconds));
        let when = match self.next_placement(now) {
            Some(next) => format!(
                "continues at {}, latest safe start {}",
                local_time::weekday_moment(next.begin_at),
                local_time::weekday_moment(next.latest_start)
            ),
            None => "no window is left".to_owned(),
        };
        Some(format!("to {} ({needs} reserved): {when}", asked.step))
    }

    /// When a worker has to be back for the run's next window: `before Sat 2026-12-05 22:00 UTC`.
    pub fn needed_before(&self, now: Timestamp) -> Option<String> {
        if self.awaited.is_none() {
            let calendar = self.calendar.as_ref().filter(|_| !self.is_ending)?;
            return before_next_window(calendar, now);
        }
        let next = self.next_placement(now)?;
        let by = if now < next.begin_at { next.begin_at } else { next.latest_start };
        Some(format!("before {}", local_time::weekday_moment(by)))
    }

    fn planned(&self, now: Timestamp) -> Vec<calendar::Planned> {
        let awaited = self.awaited.as_ref().zip(self.next_placement(now));
        let planned = awaited.map(|((asked, _), placement)| calendar::Planned {
            step: asked.step.clone(),
            placement,
        });
        planned.into_iter().collect()
    }

    /// What is wrong with the windows.
    pub(super) fn warnings(&self, now: Timestamp) -> Vec<String> {
        let mut lines = Vec::from_iter(self.missed(now).map(|missed| missed.summary()));
        if self.next_placement(now).is_none() {
            lines.extend(self.awaited(now));
        }
        if let Some(calendar) = &self.calendar
            && !self.is_ending
        {
            lines.extend(calendar.caution().map(|it| format!("warning: {it}")));
        }
        lines
    }

    pub fn windows(&self, now: Timestamp) -> Vec<String> {
        let missed = self.missed(now).map(|missed| missed.summary());
        let mut lines: Vec<String> = missed.into_iter().chain(self.awaited(now)).collect();
        let Some(calendar) = &self.calendar else {
            return lines;
        };
        if let Some(used) = &self.used {
            let line = |window: &Window| {
                let [from, to] = [window.begins, window.ends].map(local_time::weekday_moment);
                format!("used: {from} to {to}")
            };
            return used.iter().map(line).collect();
        }
        lines.extend(
            calendar::text(calendar, now, SHOWN, &self.planned(now)).lines().map(str::to_owned),
        );
        lines.extend(calendar.caution().map(|it| format!("warning: {it}")));
        lines
    }

    /// The windows as JSON, with the step that waits for one.
    pub fn window_objects(&self, now: Timestamp) -> Vec<Value> {
        let Some(calendar) = &self.calendar else {
            return Vec::new();
        };
        if let Some(used) = &self.used {
            return used.iter().map(|it| calendar::window_value(calendar, *it, now, &[])).collect();
        }
        let objects = calendar::value(calendar, now, SHOWN, &self.planned(now))["windows"]
            .as_array()
            .cloned();
        objects.unwrap_or_default()
    }

    /// The deadlines as text, with urgent ones marked. Empty while none is near, unless `in_full`.
    pub fn deadlines(&self, now: Timestamp, in_full: bool) -> Vec<String> {
        if !in_full && self.deadlines.iter().all(|it| now < it.warn_at()) {
            return Vec::new();
        }
        let line = |deadline: &Deadline| {
            let mark = if deadline.escalate_at() <= now {
                "!! "
            } else if deadline.warn_at() <= now {
                "! "
            } else {
                ""
            };
            let left = format::duration(deadline.at.since(now));
            let days = if deadline.at <= now { "over".to_owned() } else { format!("in {left}") };
            format!(
                "{mark}{} ({days}): {} ({}); {}",
                local_time::moment(deadline.at),
                deadline.what,
                deadline.source,
                deadline.consequence
            )
        };
        let mut lines: Vec<String> =
            self.deadlines.iter().take(DEADLINES_SHOWN).map(line).collect();
        if let Some(last) = self.deadlines.get(DEADLINES_SHOWN..).and_then(<[Deadline]>::last) {
            let more = self.deadlines.len() - DEADLINES_SHOWN;
            lines.push(format!("{more} more until {}", local_time::moment(last.at)));
        }
        lines
    }

    pub fn deadline_objects(&self, now: Timestamp) -> Vec<Value> {
        let object = |deadline: &Deadline| {
            json!({
                "what": deadline.what,
                "at": format::rfc3339(deadline.at),
                "source": deadline.source,
                "consequence": deadline.consequence,
                "pressing": deadline.escalate_at() <= now,
            })
        };
        self.deadlines.iter().map(object).collect()
    }
}

/// How much of a window the run has last looked for.
pub(crate) fn last_window_need(view: &RunView) -> Option<Duration> {
    let (asked, _) = last::<FindWindow>(view)?;
    Some(Duration::from_secs(asked.need_seconds))
}

/// A run that no worker drives has not yet looked for its window in a changed calendar.
fn awaited_window(view: &RunView) -> Option<(FindWindow, Placement)> {
    let (mut asked, mut found) = last::<FindWindow>(view)?;
    if let Some(changed) = changed_calendar(&view.state)
        && changed != asked.calendar
    {
        let needs = Duration::from_secs(asked.need_seconds);
        found = changed.place(view.state.last_at, needs).ok()?;
        asked.calendar = changed;
    }
    Some((asked, found))
}

/// For a run that has not chosen a window: the start of the next one, or the end of the open one.
fn before_next_window(calendar: &Calendar, now: Timestamp) -> Option<String> {
    let window = calendar.windows_from(now).next()?;
    if now < window.begins {
        return Some(format!("before {}", local_time::weekday_moment(window.begins)));
    }
    // Between blackouts, a "window" may last for years.
    (!calendar.has_only_blackouts())
        .then(|| format!("before the window ends at {}", local_time::weekday_moment(window.ends)))
}

/// Leaves out the deadlines of pools that the run has unpaused since it read them.
fn still_due(view: &RunView, (asked, mut found): (ReadDeadlines, Vec<Deadline>)) -> Vec<Deadline> {
    for paused in asked.paused {
        let pool = paused.pool.as_str();
        if !view.state.held.keys().any(|key| paused_pool(key) == Some(pool)) {
            found.retain(|deadline| !deadline.is_of_pool(pool));
        }
    }
    found
}

fn last_miss(view: &RunView) -> Option<MissedWindow> {
    let activities = view.steps.iter().rev().filter_map(|step| match &step.kind {
        StepKind::Activity { name, class, input } => Some((name, *class, input)),
        StepKind::Timer { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => None,
    });
    let mut reads = activities.take_while(|(_, class, _)| *class == Effect::Observe);
    let (.., input) = reads.find(|(name, ..)| *name == MissedWindow::NAME.as_str())?;
    input.to().ok()
}

/// The calendar may have changed since, so these are the windows that the run found at the time.
fn used_windows(view: &RunView) -> Vec<Window> {
    let mut used: Vec<Window> = Vec::new();
    let mut found = None;
    for step in &view.steps {
        if let Some((_, placement)) = success::<FindWindow>(step) {
            found = Some(placement.window);
        } else if let (Some(window), StepKind::Activity { class, .. }) = (found, &step.kind)
            && *class != Effect::Observe
            && (window.begins..window.ends).contains(&step.started_at)
        {
            used.push(window);
        }
    }
    used.dedup_by_key(|window| window.ends);
    used
}

/// The input and output of an activity's last success.
fn last<A: ClusterActivity>(view: &RunView) -> Option<(A, A::Output)> {
    view.steps.iter().rev().find_map(success::<A>)
}

fn success<A: ClusterActivity>(step: &StepView) -> Option<(A, A::Output)> {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return None;
    };
    if step.state != StepState::Done || name != A::NAME.as_str() {
        return None;
    }
    Some((input.to().ok()?, step.output.as_ref()?.to().ok()?))
}
