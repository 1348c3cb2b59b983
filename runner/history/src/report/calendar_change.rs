//! A calendar, and a change of it, in words.

use windlass_activities::windows::Calendar;
use windlass_engine::Json;
use windlass_workflows::calendar::{CALENDAR_SIGNAL, CalendarChange};
use windlass_workflows::fleet::{CALENDARS_SIGNAL, FleetCalendars};

use crate::report::format;
use crate::run::plan_signal::FILE_SIGNAL;

/// Clusters that a line names. More are counted.
const NAMED: usize = 5;

pub fn names(clusters: &[String]) -> String {
    if clusters.len() > NAMED {
        format::count(clusters.len(), "cluster")
    } else {
        clusters.join(", ")
    }
}

/// `Sat, Sun 22:00-06:00 (Europe/Berlin); no work on 2026-12-24 to 2027-01-02 (year end)`
pub fn describe(calendar: &Calendar) -> String {
    let windows =
        if calendar.has_only_blackouts() { "any time".to_owned() } else { calendar.summary() };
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
