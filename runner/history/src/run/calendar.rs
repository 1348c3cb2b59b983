//! Reads a run's calendar from its labels and its input.

use serde_json::Value;
use windlass_activities::windows::Calendar;
use windlass_engine::{Event, OpenRun, Record, Timestamp};
use windlass_workflows::calendar;

/// Has the newest calendar as JSON, so that a reader of a run's state needs no history.
pub const CALENDAR_LABEL: &str = "calendar";

/// The calendar that a person has last given to a run, or else that of its input.
pub fn calendar_of(run: &OpenRun) -> Option<Calendar> {
    changed_calendar(run).or_else(|| calendar_in(&run.input.to_value()))
}

pub(crate) fn changed_calendar(run: &OpenRun) -> Option<Calendar> {
    serde_json::from_str(run.labels.get(CALENDAR_LABEL)?).ok()
}

/// The maintenance windows of a run's input.
pub fn calendar_in(input: &Value) -> Option<Calendar> {
    let places = ["/terms/windows", "/windows", "/migration/windows"];
    let read = |place| serde_json::from_value(input.pointer(place)?.clone()).ok();
    places.into_iter().find_map(read)
}

/// Whether `calendar` allows work, from `now` on, at a time at which `other` does not.
pub fn adds_time(calendar: &Calendar, other: Option<&Calendar>, now: Timestamp) -> bool {
    other.is_some_and(|other| calendar.first_time_beyond(other, now).is_some())
}

/// Where the changes of a run's calendar stand.
pub struct CalendarStanding {
    /// The newest that needed no approval, or has it.
    pub accepted: Option<Calendar>,
    /// The last change and its gate, if it adds time and lacks approval.
    pub awaited: Option<(Calendar, String)>,
}

/// `accepted` is the calendar of the run's input.
pub fn calendar_standing(history: &[Record], mut accepted: Option<Calendar>) -> CalendarStanding {
    let is_approved = |name: &str| {
        let mut events = history.iter().map(|record| &record.event);
        events.any(|event| matches!(event, Event::GateApproved { gate, .. } if gate == name))
    };
    // The run has gone by the cluster's clock, while a record has the time of its machine.
    let has_asked = |name: &str| {
        let mut events = history.iter().map(|record| &record.event);
        events.any(|event| matches!(event, Event::GateOpened { gate, .. } if gate == name))
    };
    let mut awaited = None;
    for (number, (at, wanted)) in (1..).zip(calendar::changes(history)) {
        let gate = calendar::gate(number);
        let needs_approval = has_asked(&gate) || adds_time(&wanted, accepted.as_ref(), at);
        if needs_approval && !is_approved(&gate) {
            awaited = Some((wanted, gate));
        } else {
            accepted = Some(wanted);
            awaited = None;
        }
    }
    CalendarStanding { accepted, awaited }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_workflows::calendar::CALENDAR_SIGNAL;

    use super::*;
    use crate::report::scene::records;

    /// Catches: the next run inherits a change that was rejected, and works in the blackout.
    #[test]
    fn a_change_awaits_its_gate_although_the_machine_took_the_blackout_for_past() {
        let slots = "{zone: UTC, slots: [{days: [wed], from: '20:00', until: '22:00'}]}";
        let open = Calendar::parse(slots).unwrap();
        let frozen = open.clone().with_blackouts(&["1969-12-31".to_owned()]);
        let frozen = frozen.unwrap();
        let events = [
            json!({"SignalReceived":
                {"signal": CALENDAR_SIGNAL, "payload": {"windows": open}, "by": "ana"}}),
            json!({"GateOpened":
                {"command": 0, "gate": "calendar-1", "text": "More time?", "site": "a.rs:1"}}),
        ];
        for (count, expected) in [(1, &open), (2, &frozen)] {
            let history = records("cluster-update", &json!({}), &events[..count]);
            let standing = calendar_standing(&history, Some(frozen.clone()));
            assert_eq!(standing.accepted.as_ref(), Some(expected));
        }
    }
}
