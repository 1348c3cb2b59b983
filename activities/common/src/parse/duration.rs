//! Durations.

use std::time::Duration;

/// Reads a duration: `90m`, `2 h`, `4 hours`, `1d12h`, `1.5h`, `1h30`, `1 h and 30 min`.
pub fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text:?} is not a duration, as in 90m, 2h or 1d12h");
    let mut rest = text.trim();
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let (number, after) = rest
            .split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len()));
        let (unit, after) = super::word(after.trim_start());
        let count: f64 = number.parse().map_err(|_| wrong())?;
        if unit.is_empty() && after.is_empty() {
            let before = text.trim().strip_suffix(number).unwrap_or_default();
            if before.ends_with(['h', 'H']) && number.len() == 2 && count < 60.0 {
                seconds += count * 60.0;
                break;
            }
            return Err(format!(
                "{text:?} has no unit: write {number}m for minutes, or {number}h for hours"
            ));
        }
        seconds += count * seconds_in(&unit).ok_or_else(wrong)?;
        let after = after.trim_start_matches([' ', ',']);
        rest = super::after_word(after, &["and"]).unwrap_or(after);
    }
    match Duration::try_from_secs_f64(seconds) {
        Ok(length) if length.as_secs() > 0 => Ok(Duration::from_secs(length.as_secs())),
        Ok(_) | Err(_) => Err(wrong()),
    }
}

fn seconds_in(unit: &str) -> Option<f64> {
    match unit {
        "s" | "sec" | "secs" | "second" | "seconds" => Some(1.0),
        "m" | "min" | "mins" | "minute" | "minutes" => Some(60.0),
        "h" | "hr" | "hrs" | "hour" | "hours" => Some(3600.0),
        "d" | "day" | "days" => Some(86_400.0),
        "w" | "week" | "weeks" => Some(604_800.0),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_common_duration_formats() {
        let check = |text: &str, seconds: u64| {
            assert_eq!(duration(text), Ok(Duration::from_secs(seconds)), "{text}");
        };
        check("45s", 45);
        check("90m", 5400);
        check("240min", 14_400);
        check("1d12h", 129_600);
        check("4 hours", 14_400);
        check("4H", 14_400);
        check(" 2 h ", 7200);
        check("1.5h", 5400);
        check("1h30", 5400);
        check("1 h 30 min", 5400);
        check("1 hour, 30 minutes", 5400);
        check("1 day and 12 hours", 129_600);
        check("2 weeks", 1_209_600);
    }

    #[test]
    fn invalid_duration_is_rejected() {
        let check = |text: &str, expect: &str| {
            assert_eq!(duration(text).unwrap_err(), format!("{text:?} {expect}"));
        };
        for text in
            ["", "0m", "-2h", "soon", "2x", "h", "1,5h", "1.2.3h", "99999999999999999999d", "0.5s"]
        {
            check(text, "is not a duration, as in 90m, 2h or 1d12h");
        }
        check("4", "has no unit: write 4m for minutes, or 4h for hours");
    }
}
