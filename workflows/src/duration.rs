//! Human-readable durations.

use std::time::Duration;

/// `45 s`, `20 min`, `2 h 30 min`, `3 d 4 h`. Rounds up from one minute on.
pub(crate) fn format_duration(length: Duration) -> String {
    let seconds = length.as_secs();
    if seconds < 60 {
        return format!("{seconds} s");
    }
    let minutes = seconds.div_ceil(60);
    let hours = minutes.div_ceil(60);
    let two = |large: u64, unit: &str, small: u64, other: &str| {
        if small == 0 {
            format!("{large} {unit}")
        } else {
            format!("{large} {unit} {small} {other}")
        }
    };
    match minutes {
        ..60 => format!("{minutes} min"),
        60..1440 => two(minutes / 60, "h", minutes % 60, "min"),
        1440.. => two(hours / 24, "d", hours % 24, "h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_with_at_most_two_units() {
        let check = |seconds: u64, expect: &str| {
            assert_eq!(format_duration(Duration::from_secs(seconds)), expect);
        };
        check(0, "0 s");
        check(61, "2 min");
        check(3600, "1 h");
        check(9000, "2 h 30 min");
        check(86_400, "1 d");
        check(15 * 86_400 + 7 * 3600, "15 d 7 h");
        check(86_399, "1 d");
    }
}
