//! Calendars as they are written on a command line.

use super::month_days::MonthDays;
use super::text::NO_FIRST_DAY;
use super::written::{ParsedWindow, each_window, written};
use super::zone::zone_meant;
use super::{Blackout, Calendar, CalendarError, RecurringWindow};
use crate::parse::{
    after_word, date_ahead, dated_day_ahead, duration, range_ahead, time_ahead, weekday_ahead, word,
};

/// The window that never closes. It replaces the windows of a config file or of a fleet.
const ANY_TIME: [&str; 3] = ["always", "any time", "anytime"];

impl Calendar {
    /// The calendar that `--window` and `--blackout` describe; none without either. Blackouts alone
    /// are days in the zone `home`.
    pub fn from_flags(
        windows: &[String],
        blackouts: &[String],
        home: &str,
    ) -> Result<Option<Self>, CalendarError> {
        if let Some((text, zone)) = windows.iter().find_map(|it| Some((it, any_time(it)?))) {
            if windows.len() > 1 {
                let cause = "it leaves no time for another window; give only one of them";
                return Err(CalendarError::malformed(format!("window {text:?}"), cause.to_owned()));
            }
            if after_word(zone, &["from"]).is_some() {
                let cause = "it has no days that could recur; write \"daily from DATE\" and a zone";
                return Err(CalendarError::malformed(format!("window {text:?}"), cause));
            }
            let zone = if zone.is_empty() { home } else { zone };
            return Self::always(zone).with_blackouts(blackouts).map(Some);
        }
        let Some(first) = windows.first() else {
            return if blackouts.is_empty() {
                Ok(None)
            } else {
                Self::always(home).with_blackouts(blackouts).map(Some)
            };
        };
        let mut calendar = Self::default();
        for text in windows {
            let malformed = |cause| CalendarError::malformed(format!("window {text:?}"), cause);
            let earlier = calendar.slots.len();
            for window in each_window(text) {
                let (window, zone) = written(window).map_err(malformed)?;
                match window {
                    ParsedWindow::Slots(slots) => calendar.slots.extend(slots),
                    ParsedWindow::Once(once) => calendar.once.push(once),
                }
                calendar.zone = one_zone(calendar.zone, &zone)?;
            }
            refuse_partial_start(&calendar.slots[earlier..]).map_err(malformed)?;
        }
        if calendar.zone.is_empty() {
            return Err(CalendarError::Zones(format!("window {first:?} names no time zone")));
        }
        calendar.with_blackouts(blackouts).map(Some)
    }
}

/// One start date among several windows of a text may be meant for all of them.
fn refuse_partial_start(slots: &[RecurringWindow]) -> Result<(), String> {
    let (mut has_start, mut has_undated) = (false, false);
    for slot in slots {
        match slot {
            RecurringWindow::Weekly { only, .. } => {
                has_start |= only.is_open_ended();
                has_undated |= !only.has_dates();
            }
            RecurringWindow::Cron { .. } => has_undated = true,
        }
    }
    if has_start && has_undated {
        return Err(
            "only some of its windows have a start date; write it in each, or give the others a \
             --window of their own"
                .to_owned(),
        );
    }
    Ok(())
}

/// The zone that follows `always`, which may be empty. `None` for any other window.
fn any_time(window: &str) -> Option<&str> {
    let window = window.trim();
    ANY_TIME.iter().find_map(|words| {
        let (first, zone) = window.split_at_checked(words.len())?;
        let is_whole = zone.is_empty() || zone.starts_with(' ');
        (is_whole && first.eq_ignore_ascii_case(words)).then(|| zone.trim())
    })
}

/// The zone shared by all windows.
fn one_zone(known: String, named: &str) -> Result<String, CalendarError> {
    if named.is_empty() {
        return Ok(known);
    }
    let named = zone_meant(named)?.name();
    if known.is_empty() || known == named {
        return Ok(named.to_owned());
    }
    Err(CalendarError::Zones(format!("the windows are in {known} and in {named}")))
}

/// A day or a span of days, and why: `2026-12-24..2027-01-02 year end`.
pub(super) fn blackout(text: &str) -> Result<Blackout, CalendarError> {
    days_and_reason(text.trim()).map_err(|cause| {
        let advice = if cause.contains("; ") {
            ""
        } else {
            "; write it as in \"2026-12-24 - 2027-01-02 year end\""
        };
        CalendarError::malformed(format!("blackout {text:?}"), format!("{cause}{advice}"))
    })
}

fn days_and_reason(text: &str) -> Result<Blackout, String> {
    let begins = |text: &str| text.split(' ').next().unwrap_or_default().to_owned();
    let needs_last_day = after_word(text, &["from"]).is_some();
    let text = after_word(text, &["from", "on"]).unwrap_or(text);
    if let Some((days, reason)) = MonthDays::ahead(text) {
        return Ok(Blackout::monthly(days, bare_reason(reason)?));
    }
    // Days that have passed stop nothing, so `today` needs no clock, and means the same tomorrow.
    let open = after_word(text, &["today", "now"]).unwrap_or(text);
    let (first, rest) = match dated_day_ahead(text) {
        Some((first, rest)) => (first?, rest),
        None if range_ahead(open).is_some() => (NO_FIRST_DAY, open),
        None => return Err(format!("{:?} is not a date", begins(text))),
    };
    let range = range_ahead(rest).or_else(|| rest.trim_start().strip_prefix('/'));
    let (last, reason) = match range {
        Some(after) => {
            let (last, reason) = dated_day_ahead(after.trim_start()).ok_or_else(|| {
                format!(
                    "{:?} is not a date; write the last day as in 2027-01-02, or the reason \
                     without a dash",
                    begins(after)
                )
            })?;
            (last?, reason.trim_start_matches([' ', '-', '–', '—']))
        }
        None if needs_last_day => {
            return Err(format!(
                "it has no last day; write \"{first}..LAST\", or only the date for one day"
            ));
        }
        None => (first, rest),
    };
    Blackout::new(first, last, bare_reason(reason)?)
}

/// The text after a blackout's days, without its brackets.
fn bare_reason(text: &str) -> Result<&str, String> {
    let reason = text.trim_matches([',', ':', ' ']);
    refuse_more_days(reason)?;
    let inside = reason.strip_prefix('(').and_then(|it| it.strip_suffix(')'));
    Ok(inside.unwrap_or(reason))
}

/// Lengths of time that a reason may begin with.
const UNITS: [&str; 10] =
    ["day", "days", "week", "weeks", "weekend", "weekends", "month", "months", "night", "nights"];

/// Words that precede such a length: `two weeks`, `the whole week`.
const COUNTS: [&str; 21] = [
    "a",
    "the",
    "whole",
    "entire",
    "full",
    "all",
    "next",
    "following",
    "another",
    "one",
    "two",
    "three",
    "four",
    "five",
    "six",
    "seven",
    "eight",
    "nine",
    "ten",
    "twelve",
    "fourteen",
];

/// Text after the dates is the reason, and must not be an unparsed part of the range. In brackets
/// it may start with any word.
pub(super) fn refuse_more_days(reason: &str) -> Result<(), String> {
    if time_ahead(reason.trim_start_matches(['T', 't'])).is_some() {
        return Err("a blackout covers whole days; leave the times out".to_owned());
    }
    let counted = after_word(reason, &["and", "or", "for"])
        .unwrap_or(reason)
        .trim_start_matches(['&', '+', '/', ' ']);
    let number = counted.split(' ').next().unwrap_or_default();
    let is_number = number.starts_with(|c: char| c.is_ascii_digit());
    let is_ordinal =
        ["st", "nd", "rd", "th"].iter().any(|end| number.ends_with(end)) && number == counted;
    let continues = is_number
        && (!number.contains(char::is_alphabetic) || is_ordinal || duration(number).is_ok());
    let starts = reason.char_indices().map(|(at, _)| reason.split_at(at));
    let mut words =
        starts.filter(|(before, _)| !before.ends_with(char::is_alphanumeric)).map(|(_, rest)| rest);
    if continues
        || names_days(counted)
        || range_ahead(reason).is_some()
        || words.any(begins_with_date)
    {
        return Err(format!(
            "its reason {reason:?} looks like more days; write the last day, as in 2026-12-24 - \
             2027-01-02, or put the reason in brackets"
        ));
    }
    Ok(())
}

/// Whether a text begins with days: `onwards`, `Fri Sat`, `two weeks freeze`, `the week after`.
fn names_days(text: &str) -> bool {
    let mut rest = text;
    loop {
        let (first, after) = word(rest);
        if !COUNTS.contains(&first.as_str()) {
            return ["onward", "onwards", "ff"].contains(&first.as_str())
                || UNITS.contains(&first.as_str())
                || weekday_ahead(rest).is_some();
        }
        rest = after.trim_start();
    }
}

/// Whether a text begins with a date, and not with a release such as 4.18.30.
fn begins_with_date(text: &str) -> bool {
    date_ahead(text).is_some_and(|(_, rest)| {
        let date = &text[..text.len() - rest.len()];
        date.len() >= "24.12.26".len() || date.contains(char::is_alphabetic)
    })
}
