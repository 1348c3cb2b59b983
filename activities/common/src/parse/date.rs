//! Dates and range separators.

use chrono::{Datelike as _, NaiveDate};

use super::scan::{digits, word};
use super::time::weekday_ahead;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// Range separators: dashes (including non-breaking), dots and arrows.
const RANGE_SIGNS: [char; 10] =
    ['-', '–', '—', '\u{2010}', '\u{2011}', '\u{2212}', '.', '…', '→', '>'];

/// Range separator words.
const RANGE_WORDS: [&str; 6] = ["to", "until", "till", "til", "through", "thru"];

/// Reads a date: `2026-12-24`, `24 Dec 2026`, `December 24, 2026`.
pub fn date(text: &str) -> Result<NaiveDate, String> {
    match date_ahead(text.trim()) {
        Some((date, "")) => date,
        Some(_) | None => Err(format!("{} is not a date, as in 2026-12-24", text.trim())),
    }
}

/// Parses a leading date and returns the rest. An ambiguous, yearless or nonexistent date is an
/// error that suggests what to type.
pub fn date_ahead(text: &str) -> Option<(Result<NaiveDate, String>, &str)> {
    let (date, rest) = numeric(text).or_else(|| day_first(text)).or_else(|| month_first(text))?;
    // `2026-12-24x` is not a date; `2026-12-24T22:00` is a date with a time.
    let ends = !rest.starts_with(|c: char| c.is_alphanumeric()) || rest.starts_with(['T', 't']);
    ends.then_some((date, rest))
}

/// Like [`date_ahead`], with an optional weekday: `Thu 2026-12-24`.
pub fn dated_day_ahead(text: &str) -> Option<(Result<NaiveDate, String>, &str)> {
    let Some((day, after)) = weekday_ahead(text) else {
        return date_ahead(text);
    };
    let (date, rest) = date_ahead(after.trim_start_matches([',', '.', ' ']))?;
    let fits = |date: NaiveDate| {
        let wrong = || format!("{date} is a {}; correct the day or the date", date.format("%A"));
        if date.weekday() == day { Ok(date) } else { Err(wrong()) }
    };
    let date = date.and_then(fits);
    Some((date, rest))
}

/// Strips a leading range separator: a dash, `..`, `to`, `until`.
pub fn range_ahead(text: &str) -> Option<&str> {
    let text = text.trim_start();
    let signs = text.trim_start_matches(RANGE_SIGNS);
    if signs.len() < text.len() {
        Some(signs.trim_start())
    } else {
        super::after_word(text, &RANGE_WORDS)
    }
}

type Ahead<'a> = Option<(Result<NaiveDate, String>, &'a str)>;

/// Parses `2026-12-24`. Rejects `24.12.2026` and `12/24/2026`, suggesting the year-first form.
fn numeric(text: &str) -> Ahead<'_> {
    let (first, rest) = digits(text, 4)?;
    let sign = rest.chars().next().filter(|sign| ['-', '/', '.'].contains(sign))?;
    let (second, rest) = digits(&rest[1..], 2)?;
    let (third, rest) = digits(rest.strip_prefix(sign)?, if first >= 1000 { 2 } else { 4 })?;
    let written = &text[..text.len() - rest.len()];
    if first > 31 {
        return Some((existing(first, second, third, written), rest));
    }
    let year = if third < 100 { 2000 + third } else { third };
    let mut readings: Vec<String> = [(second, first), (first, second)]
        .into_iter()
        .filter_map(|(month, day)| NaiveDate::from_ymd_opt(i32::try_from(year).ok()?, month, day))
        .map(|date| date.to_string())
        .collect();
    readings.dedup();
    if readings.is_empty() {
        return Some((Err(format!("there is no day {written}")), rest));
    }
    Some((
        Err(format!("{written} is not written year first; write {}", readings.join(" or "))),
        rest,
    ))
}

/// `24 Dec 2026`, `24th of December, 2026`, `24-Dec-2026`.
fn day_first(text: &str) -> Ahead<'_> {
    let (day, rest) = digits(text, 2)?;
    let rest = after_ordinal(rest).trim_start_matches([' ', '-', '.']);
    let (month, rest) = month_ahead(super::after_word(rest, &["of"]).unwrap_or(rest))?;
    Some(with_year(text, month, day, rest))
}

/// `December 24, 2026`.
fn month_first(text: &str) -> Ahead<'_> {
    let (month, rest) = month_ahead(text)?;
    let (day, rest) = digits(rest.trim_start(), 2)?;
    Some(with_year(text, month, day, after_ordinal(rest)))
}

fn with_year<'a>(
    text: &str,
    month: u32,
    day: u32,
    rest: &'a str,
) -> (Result<NaiveDate, String>, &'a str) {
    if let Some((year @ 1000.., rest)) = digits(rest.trim_start_matches([' ', ',', '-', '.']), 4) {
        return (existing(year, month, day, &text[..text.len() - rest.len()]), rest);
    }
    let written = &text[..text.len() - rest.len()];
    (Err(format!("{written} has no year; write it as in 2026-12-24")), rest)
}

fn existing(year: u32, month: u32, day: u32, written: &str) -> Result<NaiveDate, String> {
    let date = i32::try_from(year).ok().and_then(|year| NaiveDate::from_ymd_opt(year, month, day));
    // A five-digit year would not round-trip.
    date.filter(|date| date.year() < 10_000).ok_or_else(|| format!("there is no day {written}"))
}

fn month_ahead(text: &str) -> Option<(u32, &str)> {
    let (name, rest) = word(text);
    let short = if name == "sept" { "sep" } else { &name };
    let index = MONTHS
        .iter()
        .position(|month| name == *month || short.len() == 3 && month.starts_with(short))?;
    Some((u32::try_from(index).ok()? + 1, rest.strip_prefix('.').unwrap_or(rest)))
}

fn after_ordinal(text: &str) -> &str {
    let (suffix, rest) = word(text);
    if ["st", "nd", "rd", "th"].contains(&suffix.as_str()) { rest } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_date_formats() {
        for text in [
            "2026-12-24",
            " 2026-12-24 ",
            "2026/12/24",
            "24 Dec 2026",
            "24 december 2026",
            "24. Dec. 2026",
            "24-Dec-2026",
            "24th of December, 2026",
            "Dec 24, 2026",
            "December 24th 2026",
        ] {
            assert_eq!(
                date(text).map(|date| date.to_string()).as_deref(),
                Ok("2026-12-24"),
                "{text}"
            );
        }
        assert_eq!(date("2027-1-2").map(|date| date.to_string()).as_deref(), Ok("2027-01-02"));
    }

    #[test]
    fn ambiguous_or_invalid_date_is_rejected() {
        let check = |text: &str, expect: &str| {
            assert_eq!(date(text).unwrap_err(), format!("{text} {expect}"));
        };
        check("24.12.2026", "is not written year first; write 2026-12-24");
        check("12/24/2026", "is not written year first; write 2026-12-24");
        check("24.12.26", "is not written year first; write 2026-12-24");
        check("02/01/2027", "is not written year first; write 2027-01-02 or 2027-02-01");
        check("24 Dec", "has no year; write it as in 2026-12-24");
        check("Dec 24", "has no year; write it as in 2026-12-24");
        check("christmas", "is not a date, as in 2026-12-24");
        check("2026-12-24 or so", "is not a date, as in 2026-12-24");
        check("2026-12-241", "is not a date, as in 2026-12-24");
        check("2nd try", "is not a date, as in 2026-12-24");
        check("", "is not a date, as in 2026-12-24");
        assert_eq!(date("2026-02-30").unwrap_err(), "there is no day 2026-02-30");
        assert_eq!(date("30 Feb 2026").unwrap_err(), "there is no day 30 Feb 2026");
        assert_eq!(date("45.45.2026").unwrap_err(), "there is no day 45.45.2026");
    }
}
