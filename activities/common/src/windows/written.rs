//! One window as people write it: `sat 22:00 - 06:00 europe/berlin`, `Fri 10pm until Mon 6am`,
//! `2026-12-26 22:00-06:00`.

use std::time::Duration;

use chrono::{Datelike as _, NaiveDate, TimeDelta, Timelike as _, Weekday};

use super::text::{Day, LocalTime, TimeOfDay, days_ahead, length};
use super::zone::zone_meant;
use super::{DayFilter, Once, RecurringWindow};
use crate::parse::{after_word, date_ahead, duration, range_ahead, time_ahead};

const ONE_NIGHT_OR_TWO: &str = "it can mean one night or two; write only the first date for one, \
     or begin with \"daily\" for two";

const NO_WINDOW: &str =
    "it can mean never, or no limit; write \"always\" to allow work at any time";

const FORMS: &str = "write \"Sat,Sun 22:00-06:00 Europe/Berlin\", \"2026-12-05 22:00-06:00 \
     Europe/Berlin\" or \"cron 0 22 * * 6 8h Europe/Berlin\"";

/// A parsed window.
pub(super) enum ParsedWindow {
    /// Recurring; several slots if longer than a day.
    Slots(Vec<RecurringWindow>),
    /// One-off.
    Once(Once),
}

/// One end of a window.
struct End {
    days: Vec<Day>,
    date: Option<NaiveDate>,
    time: TimeOfDay,
    clock: ClockFormat,
}

impl End {
    /// The end of a window that opens here, and is open for so long by the wall clock.
    fn after(&self, length: Duration) -> Result<Self, String> {
        let day = self.date.unwrap_or_default();
        let length = TimeDelta::from_std(length).unwrap_or(TimeDelta::MAX);
        if length >= TimeDelta::weeks(1) {
            return Err(format!("it lasts a week or more; {FORMS}"));
        }
        let closes = self.time.on(day) + length;
        let nights = (closes.date() - day).num_days();
        let later = |day: &Day| Day((0..nights).fold(day.0, |day, _| day.succ()));
        let is_long = length >= TimeDelta::days(1) && self.date.is_none();
        if is_long && self.days.len() > 1 {
            return Err("a window of a day or more opens on one day; write one for each".to_owned());
        }
        let minutes = u16::try_from(closes.num_seconds_from_midnight() / 60);
        Ok(Self {
            days: self.days.iter().filter(|_| is_long).map(later).collect(),
            date: self.date.map(|_| closes.date()),
            time: TimeOfDay::at(minutes.unwrap_or(u16::MAX)),
            clock: self.clock,
        })
    }
}

/// 12-hour or 24-hour notation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ClockFormat {
    /// `10pm`.
    Twelve,
    /// `22:00`, `06:00`.
    TwentyFour,
    /// `6:00`, valid in both.
    Either,
}

impl ClockFormat {
    fn of(written: &str) -> Self {
        let hours = written.split(':').next().unwrap_or_default();
        match hours.parse() {
            _ if written.contains(char::is_alphabetic) => Self::Twelve,
            Ok(1..=12_u8) if !hours.starts_with('0') => Self::Either,
            Ok(_) | Err(_) => Self::TwentyFour,
        }
    }
}

/// Parses a window and its trailing zone, which may be empty.
pub(super) fn written(text: &str) -> Result<(ParsedWindow, String), String> {
    if text.trim().eq_ignore_ascii_case("none") {
        return Err(NO_WINDOW.to_owned());
    }
    let text = &spelled_out(text)?;
    let (filter, mut others) = DayFilter::take_from(text)?;
    let names_no_days = time_ahead(filled(&others)).is_some();
    // Without days that recur, `from 2026-12-05 22:00` is the opening of one window.
    if filter.allows_all() || filter.is_only_start() && names_no_days {
        let (window, zone) = unfiltered(text)?;
        return Ok((window, zone.to_owned()));
    }
    if names_no_days {
        others.insert_str(0, "daily ");
    }
    match unfiltered(&others)? {
        (ParsedWindow::Slots(mut slots), zone) if slots.len() == 1 => {
            let slot = slots.remove(0);
            let is_overnight =
                matches!(&slot, RecurringWindow::Weekly { from, until, .. } if until <= from);
            if names_no_days && is_overnight && filter.is_two_days() {
                return Err(ONE_NIGHT_OR_TWO.to_owned());
            }
            let slot = slot.limited_to(filter)?;
            Ok((ParsedWindow::Slots(vec![slot]), zone.to_owned()))
        }
        (ParsedWindow::Slots(slots), zone) if filter.is_only_start() => {
            let slots = slots.into_iter().map(|it| it.limited_to(filter.clone()));
            let slots = slots.collect::<Result<_, _>>()?;
            Ok((ParsedWindow::Slots(slots), zone.to_owned()))
        }
        (ParsedWindow::Slots(_) | ParsedWindow::Once(_), _) => Err(
            "only a recurring window of up to a day can be limited to some weeks or dates; write \
             one window for each day, or \"cron 0 22 * * 5#2 56h Europe/Berlin\""
                .to_owned(),
        ),
    }
}

/// Rewrites `Sat all day`, and an interval of ISO 8601 such as `2026-12-05T22:00/PT8H`.
fn spelled_out(text: &str) -> Result<String, String> {
    const ALL_DAY: &str = "all day";
    if let Some(at) = text.to_ascii_lowercase().find(ALL_DAY) {
        let (before, after) = (&text[..at], &text[at + ALL_DAY.len()..]);
        return Ok(format!("{before}00:00-24:00{after}"));
    }
    let (first, zone) = text.trim().split_once(' ').unwrap_or((text.trim(), ""));
    let interval = first.split_once('/');
    let Some((from, until)) = interval.filter(|it| it.0.contains('T') && it.0.contains(':')) else {
        return Ok(text.to_owned());
    };
    let has_offset = |end: &str| end.split_once('T').is_some_and(|it| it.1.contains(['+', '-']));
    // Before the `T`, an `M` would be months.
    let has_months = until.split('T').next().is_some_and(|it| it.contains('M'));
    let length = until.strip_prefix('P').filter(|_| !has_months).map(|it| it.replace('T', ""));
    let is_utc = from.ends_with('Z');
    let is_mixed = length.is_none() && until.ends_with('Z') != is_utc;
    if has_offset(from) || has_offset(until) || is_mixed || is_utc && !zone.is_empty() {
        return Err(format!(
            "an interval needs one time zone, and no offset; end both times with Z, or {FORMS}"
        ));
    }
    let from = from.trim_end_matches('Z');
    let zone = if is_utc { "UTC" } else { zone };
    Ok(match length {
        Some(length) => format!("{from} for {} {zone}", length.to_lowercase()),
        None => format!("{from} - {} {zone}", until.trim_end_matches('Z')),
    })
}

fn unfiltered(text: &str) -> Result<(ParsedWindow, &str), String> {
    if let Some(rest) = after_word(text.trim(), &["cron"]) {
        let (slot, zone) = cron(rest)?;
        return Ok((ParsedWindow::Slots(vec![slot]), bare_zone(zone)));
    }
    if let Some((days, rest)) = days_ahead(filled(text))
        && is_zone(rest)
    {
        let whole_days = RecurringWindow::weekly(days, TimeOfDay::START, TimeOfDay::END)?;
        return Ok((ParsedWindow::Slots(vec![whole_days]), bare_zone(rest)));
    }
    let (from, rest) = end(text)?;
    let no_end = || format!("it does not say until when; {FORMS}");
    let (until, rest) = if let Some(rest) = after_word(rest.trim_start(), &["for"]) {
        let (written, rest) = length_ahead(rest).ok_or_else(no_end)?;
        (from.after(length(written)?)?, rest)
    } else {
        end(range_ahead(rest).ok_or_else(no_end)?)?
    };
    if matches!(
        (from.clock, until.clock),
        (ClockFormat::Twelve, ClockFormat::Either) | (ClockFormat::Either, ClockFormat::Twelve)
    ) {
        return Err(
            "one of its times has am or pm and the other doesn't; write both as in 22:00-06:00"
                .to_owned(),
        );
    }
    let zone = bare_zone(rest);
    if days_ahead(zone).is_some() || date_ahead(zone).is_some() || time_ahead(zone).is_some() {
        return Err("it has more than one window; write one --window for each".to_owned());
    }
    Ok((between(from, &until)?, zone))
}

/// What follows a window's times, without the words and signs around a zone.
fn bare_zone(rest: &str) -> &str {
    let zone = after_word(rest.trim_start_matches([',', ' ']), &["in"]).unwrap_or(rest);
    zone.trim_matches([' ', ',', '(', ')', ';'])
}

fn is_zone(rest: &str) -> bool {
    let zone = bare_zone(rest);
    !zone.is_empty() && zone_meant(zone).is_ok()
}

/// The windows of a text, which [`Calendar::summary`](super::Calendar::summary) joins with `;`.
pub(super) fn each_window(text: &str) -> Vec<&str> {
    let mut windows = Vec::new();
    let mut rest = text;
    while let Some((window, after)) = rest.split_once(';')
        && !bare_zone(after).is_empty()
        && !is_zone(after)
    {
        windows.push(window);
        rest = after;
    }
    windows.push(rest);
    windows
}

/// Ignored words before a day or time.
const FILLERS: [&str; 6] = ["on", "at", "from", "every", "each", "between"];

fn filled(text: &str) -> &str {
    let text = text.trim_start_matches([' ', ',', '\t', '\u{a0}']);
    after_word(text, &FILLERS).map_or(text, filled)
}

/// Days or a date, or neither, and a time.
fn end(text: &str) -> Result<(End, &str), String> {
    let text = filled(text);
    let (days, rest) = days_ahead(text).unwrap_or((Vec::new(), text));
    let rest = filled(rest);
    let (date, rest) = match date_ahead(rest) {
        Some((date, rest)) => (Some(date?), filled(rest.trim_start_matches(['T', 't']))),
        None => (None, rest),
    };
    let Some((time, after)) = time_ahead(rest) else {
        let found = rest.split(' ').next().unwrap_or_default();
        return Err(match (days.is_empty() && date.is_none(), found) {
            (_, "") => format!("it has no time; {FORMS}"),
            (true, found) => format!("{found} is neither a day nor a time; {FORMS}"),
            (false, found) => format!("{found} is not a time, as in 22:00 or 10pm; {FORMS}"),
        });
    };
    if let (Some(date), [day]) = (date, days.as_slice())
        && date.weekday() != day.0
    {
        return Err(format!("{date} is a {}; correct the day or the date", date.format("%A")));
    }
    if let Some(date) = date
        && days.len() > 1
        && days.iter().any(|day| ![date.weekday(), date.weekday().succ()].contains(&day.0))
    {
        return Err(format!(
            "it has several days and one date; write \"from {date}\" for a start date, or leave \
             the days out for one window"
        ));
    }
    let clock = ClockFormat::of(&rest[..rest.len() - after.len()]);
    Ok((End { days, date, time: TimeOfDay::at(time?), clock }, after))
}

fn between(from: End, until: &End) -> Result<ParsedWindow, String> {
    match (from.date, until.date, until.days.as_slice()) {
        (Some(first), Some(last), _) => once(first, from.time, last, until.time),
        (Some(first), None, []) => {
            let last =
                if until.time <= from.time { first.succ_opt().unwrap_or(first) } else { first };
            once(first, from.time, last, until.time)
        }
        (Some(first), None, [day]) => {
            let last =
                first.iter_days().take(7).find(|date| date.weekday() == day.0).unwrap_or(first);
            once(first, from.time, last, until.time)
        }
        (None, None, []) if from.days.is_empty() => {
            Err(format!("it does not say on which days; {FORMS}"))
        }
        (None, None, []) => Ok(ParsedWindow::Slots(vec![RecurringWindow::weekly(
            from.days, from.time, until.time,
        )?])),
        (None, None, [last]) if from.days.len() == 1 => {
            across(from.days[0].0, from.time, last.0, until.time).map(ParsedWindow::Slots)
        }
        _ => Err(format!("its start and end do not match; {FORMS}")),
    }
}

fn once(
    first: NaiveDate,
    from: TimeOfDay,
    last: NaiveDate,
    until: TimeOfDay,
) -> Result<ParsedWindow, String> {
    Once::new(LocalTime(from.on(first)), LocalTime(until.on(last))).map(ParsedWindow::Once)
}

/// Splits a multi-day window into the first evening, full days and the last morning. Adjacent slots
/// merge.
fn across(
    first: Weekday,
    from: TimeOfDay,
    last: Weekday,
    until: TimeOfDay,
) -> Result<Vec<RecurringWindow>, String> {
    if first == last && until <= from {
        return Err(format!(
            "it closes before it opens on {}; write {}-{} for a night",
            Day(first),
            from,
            until
        ));
    }
    if first == last || first.succ() == last && until < from {
        return Ok(vec![RecurringWindow::weekly(vec![Day(first)], from, until)?]);
    }
    let mut slots = vec![RecurringWindow::weekly(vec![Day(first)], from, TimeOfDay::END)?];
    let mut whole = Vec::new();
    let mut day = first.succ();
    while day != last {
        whole.push(Day(day));
        day = day.succ();
    }
    if !whole.is_empty() {
        whole.sort_by_key(|day| day.0.num_days_from_monday());
        slots.push(RecurringWindow::weekly(whole, TimeOfDay::START, TimeOfDay::END)?);
    }
    if until != TimeOfDay::START {
        slots.push(RecurringWindow::weekly(vec![Day(last)], TimeOfDay::START, until)?);
    }
    Ok(slots)
}

/// Five fields, a length of one word or more, and the zone.
fn cron(text: &str) -> Result<(RecurringWindow, &str), String> {
    let mut rest = text;
    let mut fields = Vec::new();
    while let (Some((field, after)), true) =
        (rest.trim_start().split_once(char::is_whitespace), fields.len() < 5)
    {
        fields.push(field);
        rest = after.trim_start();
    }
    rest = after_word(rest, &["for"]).unwrap_or(rest);
    let length = length_ahead(rest).filter(|_| fields.len() == 5);
    let (length, zone) = length.ok_or_else(|| {
        format!("cron needs five fields and how long the window is open; {FORMS}")
    })?;
    Ok((RecurringWindow::cron(&fields.join(" "), length)?, zone.trim()))
}

/// The longest prefix that is a duration, as `8h` or `8 hours`, and the rest.
fn length_ahead(text: &str) -> Option<(&str, &str)> {
    let spaces = text.char_indices().filter(|(_, c)| c.is_whitespace());
    let mut ends = spaces.map(|(at, _)| at).chain([text.len()]);
    let end = ends.rfind(|end| duration(&text[..*end]).is_ok())?;
    Some(text.split_at(end))
}
