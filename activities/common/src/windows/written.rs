//! One window as people write it: `sat 22:00 - 06:00 europe/berlin`, `Fri 10pm until Mon 6am`,
//! `2026-12-26 22:00-06:00`.

use chrono::{Datelike as _, NaiveDate, Weekday};

use super::text::{Day, LocalTime, TimeOfDay, days_ahead};
use super::{DayFilter, Once, RecurringWindow};
use crate::parse::{after_word, date_ahead, duration, range_ahead, time_ahead};

const ONE_NIGHT_OR_TWO: &str = "it can mean one night or two; write only the first date for one, \
     or begin with \"daily\" for two";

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
    let (filter, mut others) = DayFilter::take_from(text)?;
    if filter.allows_all() {
        let (window, zone) = unfiltered(text)?;
        return Ok((window, zone.to_owned()));
    }
    let names_no_days = time_ahead(filled(&others)).is_some();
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
        (ParsedWindow::Slots(_) | ParsedWindow::Once(_), _) => Err(
            "only a recurring window of up to a day can be limited to some weeks or dates; write \
             one window for each day, or \"cron 0 22 * * 5#2 56h Europe/Berlin\""
                .to_owned(),
        ),
    }
}

fn unfiltered(text: &str) -> Result<(ParsedWindow, &str), String> {
    if let Some(rest) = after_word(text.trim(), &["cron"]) {
        let (slot, zone) = cron(rest)?;
        return Ok((ParsedWindow::Slots(vec![slot]), zone));
    }
    let (from, rest) = end(text)?;
    let rest = range_ahead(rest).ok_or_else(|| format!("it does not say until when; {FORMS}"))?;
    let (until, rest) = end(rest)?;
    if matches!(
        (from.clock, until.clock),
        (ClockFormat::Twelve, ClockFormat::Either) | (ClockFormat::Either, ClockFormat::Twelve)
    ) {
        return Err(
            "one of its times has am or pm and the other doesn't; write both as in 22:00-06:00"
                .to_owned(),
        );
    }
    let zone = after_word(rest.trim_start_matches([',', ' ']), &["in"]).unwrap_or(rest);
    let zone = zone.trim_matches([' ', ',', '(', ')', ';']);
    if days_ahead(zone).is_some() || date_ahead(zone).is_some() || time_ahead(zone).is_some() {
        return Err("it has more than one window; write one --window for each".to_owned());
    }
    Ok((between(from, &until)?, zone))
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
        return Err(format!(
            "{date} is a {}; correct the day or the date",
            date.format("%A")
        ));
    }
    let clock = ClockFormat::of(&rest[..rest.len() - after.len()]);
    Ok((
        End {
            days,
            date,
            time: TimeOfDay::at(time?),
            clock,
        },
        after,
    ))
}

fn between(from: End, until: &End) -> Result<ParsedWindow, String> {
    match (from.date, until.date, until.days.as_slice()) {
        (Some(first), Some(last), _) => once(first, from.time, last, until.time),
        (Some(first), None, []) => {
            let last = if until.time <= from.time {
                first.succ_opt().unwrap_or(first)
            } else {
                first
            };
            once(first, from.time, last, until.time)
        }
        (Some(first), None, [day]) => {
            let last = first
                .iter_days()
                .take(7)
                .find(|date| date.weekday() == day.0)
                .unwrap_or(first);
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
        return Ok(vec![RecurringWindow::weekly(
            vec![Day(first)],
            from,
            until,
        )?]);
    }
    let mut slots = vec![RecurringWindow::weekly(
        vec![Day(first)],
        from,
        TimeOfDay::END,
    )?];
    let mut whole = Vec::new();
    let mut day = first.succ();
    while day != last {
        whole.push(Day(day));
        day = day.succ();
    }
    if !whole.is_empty() {
        whole.sort_by_key(|day| day.0.num_days_from_monday());
        slots.push(RecurringWindow::weekly(
            whole,
            TimeOfDay::START,
            TimeOfDay::END,
        )?);
    }
    if until != TimeOfDay::START {
        slots.push(RecurringWindow::weekly(
            vec![Day(last)],
            TimeOfDay::START,
            until,
        )?);
    }
    Ok(slots)
}

/// Five fields, a length of one word or more, and the zone.
fn cron(text: &str) -> Result<(RecurringWindow, &str), String> {
    let mut rest = text;
    let mut fields = Vec::new();
    while let (Some((field, after)), true) = (
        rest.trim_start().split_once(char::is_whitespace),
        fields.len() < 5,
    ) {
        fields.push(field);
        rest = after.trim_start();
    }
    rest = after_word(rest, &["for"]).unwrap_or(rest);
    // The longest prefix that is a duration: `8h`, `8 hours`.
    let mut ends = rest
        .char_indices()
        .filter(|(_, c)| c.is_whitespace())
        .map(|(at, _)| at)
        .chain([rest.len()]);
    let length = ends
        .rfind(|end| duration(&rest[..*end]).is_ok())
        .filter(|_| fields.len() == 5);
    let (length, zone) = rest.split_at(length.ok_or_else(|| {
        format!("cron needs five fields and how long the window is open; {FORMS}")
    })?);
    Ok((
        RecurringWindow::cron(&fields.join(" "), length)?,
        zone.trim(),
    ))
}
