//! A person's change of an open run's calendar.

use serde::{Deserialize, Serialize};
use windlass_activities::windows::Calendar;
use windlass_engine::{Event, Record, Timestamp};

/// The signal that carries a [`CalendarChange`].
pub const CALENDAR_SIGNAL: &str = "calendar-changed";

/// Replaces a run's calendar. Less time applies at once. If it has any time that the approved one
/// lacks, no disruption begins until its [`gate`] is approved, or a newer change replaces it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CalendarChange {
    pub windows: Calendar,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The gate that approves a run's change with this number, counted from 1.
pub fn gate(number: usize) -> String {
    format!("calendar-{number}")
}

/// The changes in a history with their times, approved or not.
pub fn changes<'a>(
    history: impl IntoIterator<Item = &'a Record>,
) -> impl Iterator<Item = (Timestamp, Calendar)> {
    history.into_iter().filter_map(|record| {
        if let Event::SignalReceived { signal, payload, .. } = &record.event
            && signal == CALENDAR_SIGNAL
        {
            return Some((record.at, payload.to::<CalendarChange>().ok()?.windows));
        }
        None
    })
}
