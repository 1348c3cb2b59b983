//! Reads a point in time, as people type it and as windlass prints it.

use chrono::{
    DateTime, Datelike as _, FixedOffset, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta,
    TimeZone, Weekday,
};
use windlass_activities::parse::{
    after_word, dated_day_ahead, duration, second_ahead, weekday_ahead, word,
};
use windlass_activities::windows::zone_meant;
use windlass_engine::Timestamp;

const FORMS: &str = "write it as in 2h, 22:00, 2026-12-22 or \"2026-12-22 22:00 CET\"";

const MINUTES_A_DAY: i64 = 24 * 60;

/// Which end of a span a time is. A doubt is settled so that the span is the longer one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bound {
    /// `2h` is two hours ago, `22:00` the last such time, and a day its start.
    Since,
    /// `2h` is in two hours, `22:00` the next such time, and a day its end.
    Until,
}

/// Reads a duration from now, or a day and a time of day, one of which may be missing. Without a
/// zone behind it, the time is local.
pub fn parse(text: &str, bound: Bound, now: Timestamp) -> Result<Timestamp, String> {
    parse_in(&Local, super::zone, text, bound, now)
}

fn parse_in(
    home: &impl TimeZone,
    abbreviation: impl Fn(Timestamp) -> String,
    text: &str,
    bound: Bound,
    now: Timestamp,
) -> Result<Timestamp, String> {
    let text = text.trim();
    if let Some(at) = from_now(text, bound, now) {
        return Ok(at);
    }
    if let Ok(at) = DateTime::parse_from_rfc3339(text) {
        return Ok(at.to_utc().into());
    }
    let invalid = |cause: String| format!("{text:?} is not a valid time; {cause}");
    let (time, zone) = WallTime::read(text, bound, now).map_err(invalid)?;
    // Only its own zone knows what `CEST` or `IST` stands for.
    let is_home = |at| zone.is_empty() || abbreviation(at).eq_ignore_ascii_case(zone);
    let found = if let Some(at) = time.find(home, is_home) {
        Some(at)
    } else if let Some(offset) = offset(zone) {
        time.find(&offset, |_| true)
    } else {
        let zone = zone_meant(zone).map_err(|error| invalid(error.to_string()))?;
        time.find(&zone, |_| true)
    };
    found.ok_or_else(|| invalid(FORMS.to_owned()))
}

fn from_now(text: &str, bound: Bound, now: Timestamp) -> Option<Timestamp> {
    Some(match bound {
        Bound::Since => {
            let age = duration(text.trim_end_matches("ago")).ok()?;
            let micros = i64::try_from(age.as_micros()).unwrap_or(i64::MAX);
            Timestamp::from_micros(now.as_micros().saturating_sub(micros))
        }
        Bound::Until => now.plus(duration(after_word(text, &["in"]).unwrap_or(text)).ok()?),
    })
}

/// `Z`, `+01:00` or `UTC-03:30`.
fn offset(zone: &str) -> Option<FixedOffset> {
    match zone.strip_prefix("UTC").unwrap_or(zone) {
        "Z" | "z" => FixedOffset::east_opt(0),
        // `22:00-06:00` is a window.
        _ if zone.starts_with('-') => None,
        // Its parser ignores whatever follows an offset.
        offset => offset.parse().ok().filter(|_| offset.len() <= "+05:45".len()),
    }
}

#[derive(Clone, Copy)]
enum Day {
    Date(NaiveDate),
    /// So many days from today.
    Relative(i64),
    /// The nearest day, or the nearest one with this name.
    Nearest(Option<Weekday>),
}

impl Day {
    /// The leading day, if any, and the rest.
    fn ahead(text: &str) -> Result<(Self, &str), String> {
        if let Some((date, rest)) = dated_day_ahead(text) {
            return Ok((Self::Date(date?), rest.trim_start_matches(['T', 't'])));
        }
        if let Some((weekday, rest)) = weekday_ahead(text) {
            return Ok((Self::Nearest(Some(weekday)), rest));
        }
        let (name, rest) = word(text);
        Ok(match name.as_str() {
            "yesterday" => (Self::Relative(-1), rest),
            "today" => (Self::Relative(0), rest),
            "tomorrow" => (Self::Relative(1), rest),
            _ => (Self::Nearest(None), text),
        })
    }
}

/// A day and a time of day, before their zone is known.
struct WallTime {
    day: Day,
    since_midnight: TimeDelta,
    bound: Bound,
    now: Timestamp,
}

impl WallTime {
    /// Also returns the name of the zone, which may be empty.
    fn read(text: &str, bound: Bound, now: Timestamp) -> Result<(Self, &str), String> {
        let (day, rest) = Day::ahead(text)?;
        let rest = rest.trim_start_matches([' ', ',']);
        let rest = after_word(rest, &["at"]).unwrap_or(rest);
        let (since_midnight, zone) = match (second_ahead(rest), day, bound) {
            (Some((second, zone)), ..) => (TimeDelta::seconds(second?.into()), zone),
            (None, Day::Nearest(None), _) => return Err(FORMS.to_owned()),
            (None, ..) if rest.starts_with(char::is_numeric) => return Err(FORMS.to_owned()),
            (None, _, Bound::Since) => (TimeDelta::zero(), rest),
            (None, _, Bound::Until) => (TimeDelta::days(1), rest),
        };
        let time = Self { day, since_midnight, bound, now };
        Ok((time, zone.trim()))
    }

    /// Its instant in this zone, among those that `fits` accepts.
    fn find(&self, zone: &impl TimeZone, fits: impl Fn(Timestamp) -> bool) -> Option<Timestamp> {
        let today = self.now.to_datetime().with_timezone(zone).date_naive();
        let after = |days| today.checked_add_signed(TimeDelta::days(days));
        let on = |date: NaiveDate| {
            let local = date.and_time(NaiveTime::MIN);
            let both = instants(zone, local.checked_add_signed(self.since_midnight)?)?;
            let both = both.into_iter().filter(|at| fits(*at));
            match self.bound {
                Bound::Since => both.min(),
                Bound::Until => both.max(),
            }
        };
        let weekday = match self.day {
            Day::Date(date) => return on(date),
            Day::Relative(days) => return on(after(days)?),
            Day::Nearest(weekday) => weekday,
        };
        let reach = if weekday.is_some() { 7 } else { 1 };
        let dates = (-reach..=reach).filter_map(after);
        let dates = dates.filter(|date| weekday.is_none_or(|day| date.weekday() == day));
        let all = dates.filter_map(on);
        match self.bound {
            Bound::Since => all.filter(|at| *at <= self.now).max(),
            Bound::Until => all.filter(|at| *at > self.now).min(),
        }
    }
}

/// The two differ if the clocks repeat this time. If they skip it, both are the time of that jump.
fn instants(zone: &impl TimeZone, local: NaiveDateTime) -> Option<[Timestamp; 2]> {
    (0..=MINUTES_A_DAY).find_map(|minutes| {
        let local = local.checked_add_signed(TimeDelta::minutes(minutes))?;
        let found = zone.from_local_datetime(&local);
        let both = [found.clone().earliest()?, found.latest()?];
        Some(both.map(|at| at.to_utc().into()))
    })
}

#[cfg(test)]
mod tests {
    use windlass_activities::windows::Zone;

    use super::*;
    use crate::local_time::{clock, moment, weekday_moment, weekday_time};

    fn utc(text: &str) -> Timestamp {
        let at = DateTime::parse_from_rfc3339(&format!("2026-{text}:00Z"));
        at.unwrap().to_utc().into()
    }

    /// In Berlin, on Wednesday 2026-12-23 at 02:10.
    fn read(text: &str, bound: Bound) -> Result<Timestamp, String> {
        let home = Zone::named("Europe/Berlin").unwrap();
        let abbreviation = |at: Timestamp| home.abbreviation(&at.to_datetime().naive_utc());
        parse_in(&home, abbreviation, text, bound, utc("12-23T01:10"))
    }

    #[test]
    fn the_bound_settles_what_the_text_leaves_open() {
        for (text, since, until) in [
            ("2 h 5 min", "12-22T23:05", "12-23T03:15"),
            ("22:00", "12-22T21:00", "12-23T21:00"),
            ("02:10", "12-23T01:10", "12-24T01:10"),
            ("6am UTC", "12-22T06:00", "12-23T06:00"),
            ("Tue 23:06 CET", "12-22T22:06", "12-29T22:06"),
            ("wednesday", "12-22T23:00", "12-23T23:00"),
            ("2026-12-24", "12-23T23:00", "12-24T23:00"),
            ("2026-10-25 02:30", "10-25T00:30", "10-25T01:30"),
        ] {
            assert_eq!(read(text, Bound::Since), Ok(utc(since)), "{text}");
            assert_eq!(read(text, Bound::Until), Ok(utc(until)), "{text}");
        }
        assert_eq!(read("90m ago", Bound::Since), Ok(utc("12-22T23:40")));
        assert_eq!(read("in 50 min", Bound::Until), Ok(utc("12-23T02:00")));
    }

    #[test]
    fn a_whole_time_is_read_in_its_zone() {
        for (text, expected) in [
            ("2026-12-24 06:00", "12-24T05:00"),
            ("2026-12-24T06:00", "12-24T05:00"),
            ("Thu 2026-12-24 6:00 AM", "12-24T05:00"),
            ("tomorrow at 06:00", "12-24T05:00"),
            ("2026-12-24 06:00Z", "12-24T06:00"),
            ("2026-12-24T06:00:00+02:00", "12-24T04:00"),
            ("2026-12-24 06:00 UTC+05:45", "12-24T00:15"),
            ("24 Dec 2026 08:00 Africa/Johannesburg", "12-24T06:00"),
            ("2026-10-25 02:30 CEST", "10-25T00:30"),
            ("2026-10-25 02:30 CET", "10-25T01:30"),
            ("2026-03-29 02:30", "03-29T01:00"),
        ] {
            for bound in [Bound::Since, Bound::Until] {
                assert_eq!(read(text, bound), Ok(utc(expected)), "{text}");
            }
        }
    }

    #[test]
    fn what_is_printed_is_read_back() {
        let at = utc("12-22T22:06");
        let now = utc("12-23T01:10");
        for print in [moment, weekday_moment, weekday_time, clock] {
            assert_eq!(parse(&print(at), Bound::Since, now), Ok(at));
        }
        let at = at.plus(std::time::Duration::from_secs(59));
        for text in [clock(at), at.to_string()] {
            assert_eq!(parse(&text, Bound::Since, now), Ok(at), "{text}");
        }
    }

    #[test]
    fn a_doubtful_time_is_refused_with_its_cause() {
        for (text, cause) in [
            ("", FORMS),
            ("soon", FORMS),
            ("2h ago", FORMS),
            ("2026-12-24 6", FORMS),
            ("25:00", "there is no time 25:00"),
            ("24.12.2026 06:00", "write 2026-12-24"),
            ("Mon 2026-12-24 06:00", "is a Thursday"),
            ("06:00 IST", "did you mean Asia/Kolkata?"),
            ("06:00 +01:00 or so", "there is no time zone"),
            ("22:00-06:00", "there is no time zone"),
        ] {
            let error = read(text, Bound::Until).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
