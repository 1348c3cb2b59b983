//! Errors for invalid calendars and steps that fit no window.

use std::time::Duration;

use super::Window;
use super::text::length_text;

/// The calendar is invalid, or has no suitable window.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CalendarError {
    /// The file is not a calendar.
    #[error("{0}")]
    Unreadable(String),
    /// An entry is invalid.
    #[error("{what}: {cause}")]
    Malformed {
        /// The window or blackout, as it was written.
        what: String,
        /// The problem and the expected form.
        cause: String,
    },
    /// The time zone does not exist.
    #[error("there is no time zone {zone}; {}", advice(.close))]
    UnknownZone {
        /// As it was written.
        zone: String,
        /// Zones with similar names.
        close: Vec<String>,
    },
    /// The windows name several zones, or none.
    #[error("{0}; end one window with a zone such as Europe/Berlin, it applies to all")]
    Zones(String),
    /// There is no window in it.
    #[error("the calendar has no window; give it slots or once, or leave it out")]
    Empty,
    /// The calendar has too many entries.
    #[error(
        "the calendar has {count} {what}, at most {limit} are allowed; write them as weekly slots \
         or spans of days"
    )]
    TooMany { what: &'static str, count: usize, limit: usize },
    /// There is no upcoming window.
    #[error("no window opens in the two years from {from}: {why}; add a window")]
    NothingAhead {
        /// The start of the search, in the calendar's zone.
        from: String,
        /// Why the calendar's windows do not qualify.
        why: String,
    },
    /// No window is long enough.
    #[error(
        "no window is long enough: {} are needed, the longest has {}, from {}; lengthen it, or \
         make the step shorter",
        length_text(*.needed), length_text(whole_minutes(*.longest)), .opens
    )]
    NeverFits {
        needed: Duration,
        /// The time remaining in the longest window.
        longest: Duration,
        /// When that window opens, in the calendar's zone.
        opens: String,
        /// The longest window.
        window: Window,
    },
}

/// Rounded down, so that a window which is too short never reads as long enough.
fn whole_minutes(length: Duration) -> Duration {
    Duration::from_secs(length.as_secs() / 60 * 60)
}

fn advice(close: &[String]) -> String {
    if close.is_empty() {
        return "name the place, such as Europe/Berlin, or UTC".to_owned();
    }
    format!("did you mean {}?", close.join(" or "))
}

impl CalendarError {
    /// A machine-readable code.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::NothingAhead { .. } => "no-window-ahead",
            Self::NeverFits { .. } => "window-too-short",
            Self::Unreadable(_)
            | Self::Malformed { .. }
            | Self::UnknownZone { .. }
            | Self::Zones(_)
            | Self::Empty
            | Self::TooMany { .. } => "bad-calendar",
        }
    }

    pub(super) fn malformed(what: impl Into<String>, cause: impl Into<String>) -> Self {
        Self::Malformed { what: what.into(), cause: cause.into() }
    }
}
