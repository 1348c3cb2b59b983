//! Formats times and durations.

use std::time::Duration;

use windlass_engine::{Effect, Timestamp};

use crate::report::printable::visible;

/// Parses a duration: `90m`, `4 hours`, `1d12h`.
pub use windlass_activities::parse::duration as parse_duration;

/// Text that grows line by line.
pub trait PushLine {
    /// Appends a line and a newline.
    fn line(&mut self, line: impl AsRef<str>);
}

impl PushLine for String {
    fn line(&mut self, line: impl AsRef<str>) {
        self.push_str(&visible(line.as_ref()));
        self.push('\n');
    }
}

/// A duration in at most two units: `42 s`, `12 min 5 s`, `3 h 12 min`, `2 d 4 h`.
pub fn duration(length: Duration) -> String {
    let seconds = length.as_secs();
    let two = |big: u64, big_unit: &str, small: u64, small_unit: &str| {
        if small == 0 {
            format!("{big} {big_unit}")
        } else {
            format!("{big} {big_unit} {small} {small_unit}")
        }
    };
    match seconds {
        0 => "0 s".to_owned(),
        1..60 => format!("{seconds} s"),
        60..3600 => two(seconds / 60, "min", seconds % 60, "s"),
        3600..86_400 => two(seconds / 3600, "h", seconds % 3600 / 60, "min"),
        86_400.. => two(seconds / 86_400, "d", seconds % 86_400 / 3600, "h"),
    }
}

/// Time since a run began, in a column: `0:42`, `1:02:03`.
pub fn elapsed(length: Duration) -> String {
    let seconds = length.as_secs();
    let hours = seconds / 3600;
    let minutes = seconds % 3600 / 60;
    let seconds = seconds % 60;
    if hours == 0 {
        format!("{minutes}:{seconds:02}")
    } else {
        format!("{hours}:{minutes:02}:{seconds:02}")
    }
}

/// The value before a temporary change: ` (was 3)`. Empty if obvious.
pub fn was(prior: &windlass_engine::Json) -> String {
    if ["null", "false"].contains(&prior.as_str()) {
        String::new()
    } else {
        format!(" (was {prior})")
    }
}

/// Describes whether a step with an unknown outcome can be repeated.
pub const fn effect(effect: Effect) -> &'static str {
    match effect {
        Effect::Observe => "read-only",
        Effect::Declare => "idempotent",
        Effect::Guarded => "conditional",
        Effect::Once | Effect::Irreversible => "irreversible",
    }
}

/// Always in UTC.
pub fn rfc3339(at: Timestamp) -> String {
    at.to_string()
}

/// `1 step`, `2 steps`.
pub fn count(n: usize, thing: &str) -> String {
    if n == 1 { format!("1 {thing}") } else { format!("{n} {thing}s") }
}

/// The text on one line of at most `width` characters.
pub fn one_line(text: &str, width: usize) -> String {
    let flat = text.split_whitespace().collect::<Vec<_>>().join(" ");
    console::truncate_str(&visible(&flat), width, "…").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_at_most_two_units() {
        let check = |seconds: u64, words: &str, column: &str| {
            let length = Duration::from_secs(seconds);
            assert_eq!((duration(length).as_str(), elapsed(length).as_str()), (words, column));
        };
        check(0, "0 s", "0:00");
        check(59, "59 s", "0:59");
        check(60, "1 min", "1:00");
        check(725, "12 min 5 s", "12:05");
        check(3600, "1 h", "1:00:00");
        check(11_525, "3 h 12 min", "3:12:05");
        check(187_200, "2 d 4 h", "52:00:00");
    }

    #[test]
    fn a_line_is_cut_where_the_column_ends() {
        let check =
            |text: &str, width: usize, expect: &str| assert_eq!(one_line(text, width), expect);
        check("two\n  lines", 20, "two lines");
        check("exactly ten", 11, "exactly ten");
        check("exactly ten", 8, "exactly…");
    }
}
