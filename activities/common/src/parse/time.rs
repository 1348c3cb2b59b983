//! Weekdays and times of day.

use chrono::Weekday;

use super::scan::{digits, word};

const DAY: u32 = 24 * 3600;

/// Parses a leading time as whole minutes since midnight, up to 1440, and returns the rest.
/// `05:59:59` is read as `06:00`.
pub fn time_ahead(text: &str) -> Option<(Result<u16, String>, &str)> {
    let (second, rest) = second_ahead(text)?;
    let written = &text[..text.len() - rest.len()];
    let whole = |second: u32| {
        let minute = u16::try_from(second.div_ceil(60)).ok();
        minute
            .filter(|_| matches!(second % 60, 0 | 59))
            .ok_or_else(|| format!("{written} is not a whole minute; leave the seconds out"))
    };
    Some((second.and_then(whole), rest))
}

/// Parses a leading time (`22:00`, `22:00:05`, `10pm`, `10:30 pm`, `noon`) as seconds since
/// midnight, up to a day, and returns the rest. A nonexistent time is an error.
pub fn second_ahead(text: &str) -> Option<(Result<u32, String>, &str)> {
    let (name, after) = word(text);
    match name.as_str() {
        "noon" => return Some((Ok(DAY / 2), after)),
        "midnight" => return Some((Ok(0), after)),
        _ => {}
    }
    let (hours, rest) = digits(text, 2)?;
    let minutes = rest.strip_prefix(':').and_then(|rest| digits(rest, 2));
    let (minutes, rest) = minutes.map_or((None, rest), |(minutes, rest)| (Some(minutes), rest));
    let seconds = rest.strip_prefix(':').and_then(|rest| digits(rest, 2));
    let (seconds, rest) = seconds.unwrap_or((0, rest));
    let half = half_ahead(rest.trim_start());
    let rest = half.map_or(rest, |(_, rest)| rest);
    let minute = match (half, hours, minutes.unwrap_or(0)) {
        // A bare number may be anything.
        (None, ..) if minutes.is_none() => return None,
        (None, 0..=24, minutes @ 0..60) => Some(hours * 60 + minutes),
        (Some((noon, _)), 1..=12, minutes @ 0..60) => Some((hours % 12 + noon) * 60 + minutes),
        _ => None,
    };
    let written = &text[..text.len() - rest.len()];
    let second = minute.map(|minute| minute * 60 + seconds);
    let second = second.filter(|second| seconds < 60 && *second <= DAY);
    Some((
        second.ok_or_else(|| format!("there is no time {written}; times are 00:00 to 24:00")),
        rest,
    ))
}

/// The hours that `am` and `pm` add, and the rest.
fn half_ahead(text: &str) -> Option<(u32, &str)> {
    let (name, rest) = word(text);
    match name.as_str() {
        "am" => Some((0, rest)),
        "pm" => Some((12, rest)),
        "a" => rest.strip_prefix(".m.").map(|rest| (0, rest)),
        "p" => rest.strip_prefix(".m.").map(|rest| (12, rest)),
        _ => None,
    }
}

/// Parses a leading weekday (`sat`, `Saturday`, `saturdays`) and returns the rest.
pub fn weekday_ahead(text: &str) -> Option<(Weekday, &str)> {
    let (name, rest) = word(text);
    let name = name.strip_suffix("days").map_or(name.clone(), |start| format!("{start}day"));
    let name =
        if ["tues", "weds", "thur", "thurs"].contains(&name.as_str()) { &name[..3] } else { &name };
    name.parse().ok().map(|day| (day, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_12_and_24_hour_times() {
        let check = |text: &str, minutes: u16, rest: &str| {
            assert_eq!(time_ahead(text), Some((Ok(minutes), rest)), "{text}");
        };
        check("22:00-06:00", 1320, "-06:00");
        check("6:05", 365, "");
        check("24:00", 1440, "");
        check("10pm-6am", 1320, "-6am");
        check("10:30 PM to", 1350, " to");
        check("10 p.m. UTC", 1320, " UTC");
        check("12am", 0, "");
        check("12pm", 720, "");
        check("noon", 720, "");
        check("midnight UTC", 0, " UTC");
    }

    #[test]
    fn a_time_that_does_not_exist_is_refused() {
        for text in ["25:00", "22:60", "24:01", "13pm", "0am"] {
            let expect = format!("there is no time {text}; times are 00:00 to 24:00");
            assert_eq!(time_ahead(text), Some((Err(expect), "")), "{text}");
        }
        for text in ["22", "", "soon", "2026-12-24"] {
            assert_eq!(time_ahead(text), None, "{text}");
        }
    }

    #[test]
    fn a_weekday_has_many_names() {
        for text in ["sat", "Saturday", "SATURDAYS", "sat"] {
            assert_eq!(weekday_ahead(text), Some((Weekday::Sat, "")), "{text}");
        }
        assert_eq!(weekday_ahead("Thurs 22:00"), Some((Weekday::Thu, " 22:00")));
        assert_eq!(weekday_ahead("caturday"), None);
        assert_eq!(weekday_ahead("weekdays"), None);
    }
}
