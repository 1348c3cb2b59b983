//! The times on a page, which are in the zone of the run's calendar whoever prints it.

use chrono::{DateTime, FixedOffset};
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;

use crate::local_time;

/// Without a calendar, it has this machine's zone.
#[derive(Clone, Copy)]
pub(super) struct PageClock<'a>(pub(super) Option<&'a Calendar>);

impl PageClock<'_> {
    fn local(self, at: Timestamp) -> DateTime<FixedOffset> {
        match self.0 {
            Some(calendar) => calendar.local(at),
            None => local_time::local(at).fixed_offset(),
        }
    }

    pub(super) fn zone(self, at: Timestamp) -> String {
        let named = self.0.map(|calendar| calendar.zone.clone());
        named.unwrap_or_else(|| local_time::zone(at))
    }

    /// `Tue 4 Nov 2025 22:02`
    pub(super) fn dated(self, at: Timestamp) -> String {
        self.local(at).format("%a %-d %b %Y %H:%M").to_string()
    }

    /// `Tue 4 Nov 22:02`
    pub(super) fn short(self, at: Timestamp) -> String {
        self.local(at).format("%a %-d %b %H:%M").to_string()
    }

    /// `Tue 4 Nov 22:00 to 01:00`. An end that is a day or more away has its date.
    pub(super) fn span(self, begins: Timestamp, ends: Timestamp) -> String {
        let end = if ends.since(begins).as_secs() < 24 * 60 * 60 {
            self.local(ends).format("%H:%M").to_string()
        } else {
            self.short(ends)
        };
        format!("{} to {end}", self.short(begins))
    }
}
