//! Reads a run's calendar from its labels and its input.

use serde_json::Value;
use windlass_activities::windows::Calendar;
use windlass_engine::OpenRun;

/// Has the newest calendar as JSON, so that a reader of a run's state needs no history.
pub(crate) const CALENDAR_LABEL: &str = "calendar";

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
