//! Fits a step into a window.

use std::time::Duration;

use chrono::{DateTime, FixedOffset};
use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;

use super::zone::zone;
use super::{Calendar, CalendarError, Window};

/// A window in which a step fits, and when it may begin there.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Placement {
    /// The earliest start.
    pub begin_at: Timestamp,
    pub window: Window,
    /// The latest start that still ends in the window.
    pub latest_start: Timestamp,
}

impl Calendar {
    /// The earliest start at or after `at` where `need` fits in one window.
    pub fn place(&self, at: Timestamp, need: Duration) -> Result<Placement, CalendarError> {
        let mut longest = self.first_from(at)?;
        let fits = |window: Window| {
            if usable(window, at) > usable(longest, at) {
                longest = window;
            }
            let begin_at = at.max(window.begins);
            let latest_start = Timestamp::from_micros(
                window.ends.as_micros().saturating_sub_unsigned(micros(need)),
            );
            (begin_at <= latest_start).then_some(Placement { begin_at, window, latest_start })
        };
        let placement = self.windows_from(at).find_map(fits);
        placement.ok_or_else(|| CalendarError::NeverFits {
            needed: need,
            longest: usable(longest, at),
            opens: self.local_text(at.max(longest.begins)),
            window: longest,
        })
    }

    /// The window that is open at `at` or the first to open later; if there is none, why.
    pub fn first_from(&self, at: Timestamp) -> Result<Window, CalendarError> {
        zone(&self.zone)?;
        self.windows_from(at).next().ok_or_else(|| {
            let mut reasons: Vec<&str> = self
                .agenda(at)
                .filter_map(|entry| entry.blackout)
                .map(|blackout| blackout.reason.as_str())
                .collect();
            reasons.dedup();
            let why = if reasons.is_empty() {
                "all windows are in the past".to_owned()
            } else {
                reasons.retain(|reason| !reason.is_empty());
                let named = if reasons.is_empty() {
                    String::new()
                } else {
                    format!(" ({})", reasons.join(", "))
                };
                format!("all upcoming windows are blacked out{named}")
            };
            CalendarError::NothingAhead { from: self.local_text(at), why }
        })
    }

    /// The longest step that fits at or after `at`; zero if there is no upcoming window.
    pub fn longest(&self, at: Timestamp) -> Duration {
        self.windows_from(at).map(|window| usable(window, at)).max().unwrap_or_default()
    }

    /// Converts to the calendar's zone, or UTC if the zone is unknown.
    pub fn local(&self, at: Timestamp) -> DateTime<FixedOffset> {
        let at = at.to_datetime();
        zone(&self.zone)
            .map_or_else(|_| at.fixed_offset(), |zone| at.with_timezone(&zone).fixed_offset())
    }

    /// Formats a time in the calendar's zone, with the zone name.
    pub fn local_text(&self, at: Timestamp) -> String {
        format!("{} {}", self.local(at).format("%a %Y-%m-%d %H:%M"), self.zone)
    }
}

fn usable(window: Window, at: Timestamp) -> Duration {
    window.ends.since(at.max(window.begins))
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
