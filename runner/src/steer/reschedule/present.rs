//! The signals that change a run's calendar, the calendar that a later run inherits, and the work
//! that no calendar can stop.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use windlass_activities::meaning::StepRole;
use windlass_activities::windows::Calendar;
use windlass_engine::control::Action;
use windlass_engine::{Event, Json, LABELS_FIELD, OpenCommand, OpenRun, Record};
use windlass_history::run::calendar::{CALENDAR_LABEL, CalendarStanding};
use windlass_history::run::cards::has_role;
use windlass_workflows::calendar::{CALENDAR_SIGNAL, CalendarChange};

use crate::failure::{Failure, FailureClass};
use crate::plan::{CalendarSource, combine_calendars};

/// Marks the signal of a calendar that comes from the run's file.
const APPLIED_FIELD: &str = "applied";

/// Where a new calendar comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    File,
    Other,
}

/// The calendar of a record, if it gives a run that of its file.
pub(super) fn applied_calendar_in(record: &Record) -> Option<Calendar> {
    if let Event::SignalReceived { signal, payload, .. } = &record.event
        && signal == CALENDAR_SIGNAL
        && payload.to_value().get(APPLIED_FIELD) == Some(&Value::Bool(true))
    {
        return Some(payload.to::<CalendarChange>().ok()?.windows);
    }
    None
}

/// The steps of a run whose disruption has begun, and goes on whatever happens to the run.
pub fn under_way(run: &OpenRun) -> Vec<String> {
    let summary = |open: &OpenCommand| {
        let OpenCommand::Activity(step) = open else {
            return None;
        };
        has_role(&step.name, StepRole::Unstoppable).then(|| step.summary.clone())
    };
    run.open.values().filter_map(summary).collect()
}

/// The request that gives a run a new calendar.
pub(crate) fn calendar_signal(windows: &Calendar, reason: Option<&str>) -> Result<Action, Failure> {
    calendar_signal_from(Origin::Other, windows, reason)
}

pub(super) fn calendar_signal_from(
    origin: Origin,
    windows: &Calendar,
    reason: Option<&str>,
) -> Result<Action, Failure> {
    let change = CalendarChange { windows: windows.clone(), reason: reason.map(str::to_owned) };
    let label = serde_json::to_string(windows).map_err(|error| unwritable(&error))?;
    let mut payload = serde_json::to_value(change).map_err(|error| unwritable(&error))?;
    payload[LABELS_FIELD] = json!(BTreeMap::from([(CALENDAR_LABEL, label)]));
    if origin == Origin::File {
        payload[APPLIED_FIELD] = Value::Bool(true);
    }
    signal(CALENDAR_SIGNAL, &payload)
}

pub(super) fn signal(name: &str, payload: &impl serde::Serialize) -> Result<Action, Failure> {
    Ok(Action::Signal {
        signal: name.to_owned(),
        payload: Json::of(payload).map_err(|error| unwritable(&error))?,
    })
}

fn unwritable(error: &serde_json::Error) -> Failure {
    let message = format!("the change can't be written as JSON: {error}");
    Failure::new(FailureClass::Failed, message, "retry")
}

/// For a run that continues this one: no time that lacks approval, and every new blackout.
pub(crate) fn inherited_calendar(standing: CalendarStanding) -> Result<Option<Calendar>, Failure> {
    let mut sources = Vec::from_iter(standing.accepted.map(CalendarSource::Whole));
    if let Some((wanted, _)) = standing.awaited {
        sources.push(CalendarSource::Blackouts(wanted));
    }
    combine_calendars(&sources)
}

#[cfg(test)]
mod tests {
    use windlass_engine::{RunId, Timestamp};
    use windlass_history::run::calendar::calendar_standing;

    use super::*;

    fn calendar(window: &str, blackouts: &[&str]) -> Calendar {
        let blackouts: Vec<String> = blackouts.iter().map(ToString::to_string).collect();
        Calendar::from_flags(&[format!("{window} UTC")], &blackouts, "UTC").unwrap().unwrap()
    }

    #[test]
    fn a_later_run_inherits_the_blackouts_of_an_unapproved_change_and_not_its_time() {
        let at = Timestamp::from_micros(1_800_000_000_000_000);
        let own = calendar("daily 01:00-05:00", &["2027-02-01"]);
        let wanted = calendar("daily 01:00-23:00", &["2027-03-01"]);
        let Action::Signal { signal, payload } = calendar_signal(&wanted, None).unwrap() else {
            panic!("it is a signal");
        };
        let change = Record {
            global: 2,
            run: RunId::new(at, [1; 10]),
            seq: 2,
            at,
            event: Event::SignalReceived { signal, payload, by: "ana".to_owned() },
        };
        let expected = calendar("daily 01:00-05:00", &["2027-02-01", "2027-03-01"]);
        assert_eq!(inherited_calendar(calendar_standing(&[change], Some(own))), Ok(Some(expected)));
    }
}
