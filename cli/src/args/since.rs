//! Parses a past time: `2h`, `22:00`, `2026-12-22`, `2026-12-22 22:00`.

use chrono::{DateTime, Days, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeZone as _};
use windlass_engine::Timestamp;
use windlass_runner::report::format;

/// Parses a local time before `now`: an age, a time today or yesterday, a date, or a date and time.
pub(crate) fn parse(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    let text = text.trim().trim_end_matches("ago").trim();
    if let Ok(length) = format::parse_duration(text) {
        let micros = i64::try_from(length.as_micros()).unwrap_or(i64::MAX);
        return Ok(Timestamp::from_micros(
            now.as_micros().saturating_sub(micros),
        ));
    }
    if let Ok(at) = DateTime::parse_from_rfc3339(text) {
        return Ok(at.to_utc().into());
    }
    let today = now.to_datetime().with_timezone(&Local);
    local(text, today.naive_local())
        .and_then(|at| Local.from_local_datetime(&at).earliest())
        .map(|at| at.to_utc().into())
        .ok_or_else(|| {
            format!(
                "{text:?} is not a valid time; write it as in 2h, 22:00, 2026-12-22 or \
                 \"2026-12-22 22:00\""
            )
        })
}

fn local(text: &str, now: NaiveDateTime) -> Option<NaiveDateTime> {
    if let Ok(day) = NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        return Some(day.and_time(NaiveTime::MIN));
    }
    if let Ok(time) = NaiveTime::parse_from_str(text, "%H:%M") {
        let today = now.date().and_time(time);
        // At 02:00, 22:00 is last night.
        return if today <= now {
            Some(today)
        } else {
            today.checked_sub_days(Days::new(1))
        };
    }
    ["%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M:%S"]
        .iter()
        .find_map(|form| NaiveDateTime::parse_from_str(text, form).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_times_and_dates() {
        let time =
            |text: &str| NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M").expect("a time");
        let now = time("2026-12-23 02:10");
        let check = |text: &str, expect: Option<&str>| {
            assert_eq!(local(text, now), expect.map(time), "{text}");
        };
        check("22:00", Some("2026-12-22 22:00"));
        check("02:10", Some("2026-12-23 02:10"));
        check("2026-12-22", Some("2026-12-22 00:00"));
        check("2026-12-22 22:00", Some("2026-12-22 22:00"));
        check("2026-12-22T22:00", Some("2026-12-22 22:00"));
        check("yesterday", None);
        check("25:00", None);
    }

    #[test]
    fn a_duration_counts_back_from_now() {
        let now = Timestamp::from_micros(10_000_000_000);
        assert_eq!(parse("2h", now), Ok(Timestamp::from_micros(2_800_000_000)));
        assert_eq!(
            parse("90m ago", now),
            Ok(Timestamp::from_micros(4_600_000_000))
        );
        assert_eq!(
            parse("1970-01-01T01:00:00Z", now),
            Ok(Timestamp::from_micros(3_600_000_000))
        );
        assert!(
            parse("soon", now)
                .is_err_and(|error| error.starts_with("\"soon\" is not a valid time; "))
        );
    }
}
