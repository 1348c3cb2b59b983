//! Parses, validates and queries calendars.

use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;
use windlass_input::limits::{CALENDAR_DATES, CALENDAR_OPENINGS, CALENDAR_SLOTS};

use super::flags::refuse_more_days;
use super::text::{TimeOfDay, days_ahead};
use super::zone::{caution, zone_meant};
use super::{Blackout, CalendarError, DayFilter, Once, RecurringWindow};
use crate::parse::{one_or_many, range_ahead, read_yaml};

/// When work is allowed, in the wall-clock time of one zone.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Calendar {
    /// The zone by its IANA name: `Europe/Berlin`.
    pub zone: String,
    /// Recurring windows.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub slots: Vec<RecurringWindow>,
    /// One-off windows.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub once: Vec<Once>,
    /// Days without windows; these override the slots.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "one_or_many")]
    pub blackouts: Vec<Blackout>,
}

/// Maximum one-off windows listed; more are counted.
const MAX_LISTED: usize = 5;

const NO_ICALENDAR: &str = "it is an iCalendar file, which windlass does not read; write each event \
     as --window \"2026-12-05 22:00-06:00 Europe/Berlin\", a series as --window \"second Saturday \
     22:00-06:00 Europe/Berlin\", or both in a YAML file as in docs/update/windows.md";

/// Warns of `Sat 10:00-6:00`, whose author may have read a clock of twelve hours.
fn morning_to_morning(slot: &RecurringWindow) -> Option<String> {
    let RecurringWindow::Weekly { from, until, .. } = slot else {
        return None;
    };
    let is_suspect = TimeOfDay::START < *until && until < from && *from <= TimeOfDay::at(12 * 60);
    is_suspect.then(|| {
        format!(
            "the window {slot} opens in the morning, and lasts until the next morning; for an \
             evening or an afternoon, write 22:00 or 18:00"
        )
    })
}

impl Calendar {
    /// Reads a calendar file and checks it.
    pub fn parse(yaml: &str) -> Result<Self, CalendarError> {
        let first_line = yaml.trim_start_matches('\u{feff}').split_whitespace().next();
        if first_line.is_some_and(|it| it.eq_ignore_ascii_case("BEGIN:VCALENDAR")) {
            return Err(CalendarError::Unreadable(NO_ICALENDAR.to_owned()));
        }
        // Non-breaking spaces get pasted from web pages and email.
        let calendar =
            read_yaml::<Self>(&yaml.replace('\u{a0}', " ")).map_err(CalendarError::Unreadable)?;
        // A reason has a key of its own here. Only `day: …, reason: until …` is likely to be a slip.
        let is_suspect = |it: &&Blackout| it.first == it.last && range_ahead(&it.reason).is_some();
        for blackout in calendar.blackouts.iter().filter(is_suspect) {
            refuse_more_days(&blackout.reason).map_err(|cause| {
                CalendarError::malformed(format!("the blackout of {}", blackout.first), cause)
            })?;
        }
        calendar.checked()
    }

    /// Work at any time.
    pub(super) fn always(zone: &str) -> Self {
        let days = days_ahead("daily").map_or_default(|(days, _)| days);
        let slots = vec![RecurringWindow::Weekly {
            days,
            from: TimeOfDay::START,
            until: TimeOfDay::END,
            only: DayFilter::default(),
        }];
        Self { zone: zone.to_owned(), slots, ..Self::default() }
    }

    /// Whether it has blackouts, and allows work at any other time.
    pub fn has_only_blackouts(&self) -> bool {
        !self.blackouts.is_empty() && self.is_always_open()
    }

    /// Whether it allows work at any time, apart from its blackouts.
    pub fn is_always_open(&self) -> bool {
        self.slots == Self::always(&self.zone).slots
    }

    /// Adds blackouts in `--blackout` syntax: `2026-12-24..2027-01-02 year end`.
    pub fn with_blackouts(mut self, blackouts: &[String]) -> Result<Self, CalendarError> {
        for text in blackouts {
            self.blackouts.push(super::flags::blackout(text)?);
        }
        self.checked()
    }

    /// The windows as they were understood, before blackouts:
    /// `Sat, Sun 22:00-06:00; 2026-12-22 18:00 to 2026-12-24 18:00`.
    pub fn summary(&self) -> String {
        let mut windows: Vec<String> = self.slots.iter().map(ToString::to_string).collect();
        windows.extend(self.once.iter().take(MAX_LISTED).map(ToString::to_string));
        if let Some(more) = self.once.len().checked_sub(MAX_LISTED).filter(|more| *more > 0) {
            windows.push(format!("{more} more"));
        }
        windows.join("; ")
    }

    /// A warning to show with the calendar, if any.
    pub fn caution(&self) -> Option<String> {
        caution(&self.zone).or_else(|| self.slots.iter().find_map(morning_to_morning))
    }

    /// A warning about the blackouts that are over, since their year may be a slip.
    pub fn past_blackouts(&self, now: Timestamp) -> Option<String> {
        let today = self.local(now).date_naive();
        let past = self.blackouts.iter().filter(|it| it.last < today);
        let newest = past.clone().max_by_key(|it| it.last)?;
        let others = match past.count() - 1 {
            0 => String::new(),
            count => format!(", like {count} more"),
        };
        Some(format!(
            "the blackout {newest} is in the past{others}, and stops nothing; check its year"
        ))
    }

    /// Validates the calendar. Upcoming windows are not checked, since they depend on the current
    /// time.
    pub(super) fn checked(mut self) -> Result<Self, CalendarError> {
        zone_meant(&self.zone)?.name().clone_into(&mut self.zone);
        if self.slots.is_empty() && self.once.is_empty() {
            return Err(CalendarError::Empty);
        }
        let openings = |slot: &RecurringWindow| match slot {
            RecurringWindow::Weekly { .. } => 1,
            RecurringWindow::Cron { cron, .. } => cron.times().len(),
        };
        let daily = self.slots.iter().take(CALENDAR_SLOTS).map(openings).sum();
        let counts = [
            ("slots", self.slots.len(), CALENDAR_SLOTS),
            ("openings a day", daily, CALENDAR_OPENINGS),
            ("single windows", self.once.len(), CALENDAR_DATES),
            ("blackouts", self.blackouts.len(), CALENDAR_DATES),
        ];
        match counts.into_iter().find(|(_, count, limit)| count > limit) {
            Some((what, count, limit)) => Err(CalendarError::TooMany { what, count, limit }),
            None => Ok(self),
        }
    }
}
