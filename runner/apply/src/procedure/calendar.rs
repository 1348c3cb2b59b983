//! Command-line options for a run's calendar.

use std::path::{Path, PathBuf};

use windlass_activities::windows::Calendar;
use windlass_history::local_time;
use windlass_runner::{CalendarSource, Failure, combine_calendars};

use crate::text_file;

/// The hidden option by which the config file and overrides pass on a calendar file whose windows
/// were replaced.
pub const BLACKOUTS_OF: &str = "blackouts-of";

/// Options that say when work is allowed.
#[derive(clap::Args, Clone, PartialEq, Eq, Debug, Default)]
pub struct CalendarArgs {
    /// When work is allowed: "Sat,Sun 22:00-06:00 Europe/Berlin", "2026-12-05 22:00-06:00
    /// Europe/Berlin" or "cron 0 22 * * 6 8h Europe/Berlin"; may be repeated [default: always]
    #[arg(long, value_name = "WINDOW", conflicts_with = "windows")]
    window: Vec<String>,
    /// A YAML file that says when work is allowed; docs/update/windows.md shows one
    #[arg(long, value_name = "FILE")]
    windows: Option<PathBuf>,
    /// Days without work, first and last included, and why: "2026-12-24 - 2027-01-02 year end"; may
    /// be repeated
    #[arg(long, value_name = "DAYS")]
    blackout: Vec<String>,
    #[arg(long = BLACKOUTS_OF, value_name = "FILE", hide = true)]
    replaced_files: Vec<PathBuf>,
}

impl CalendarArgs {
    /// Whether they give more than blackouts.
    pub fn has_windows(&self) -> bool {
        !self.window.is_empty() || self.windows.is_some()
    }

    /// The calendar that the options describe; none if work is always allowed.
    pub fn calendar(&self) -> Result<Option<Calendar>, Failure> {
        let own = match &self.windows {
            Some(path) => Some(read_calendar(path)?.with_blackouts(&self.blackout)?),
            None => Calendar::from_flags(&self.window, &self.blackout, local_time::zone_name())?,
        };
        let mut sources = Vec::from_iter(own.map(CalendarSource::Whole));
        for path in &self.replaced_files {
            sources.push(CalendarSource::Blackouts(read_calendar(path)?));
        }
        combine_calendars(&sources)
    }
}

pub fn read_calendar(path: &Path) -> Result<Calendar, Failure> {
    let text = text_file::read(path, "the maintenance windows")?;
    Calendar::parse(&text).map_err(|error| text_file::wrong(path, &error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use clap::Parser as _;
    use windlass_runner::FailureClass;

    use super::*;

    #[derive(clap::Parser)]
    struct Line {
        #[command(flatten)]
        calendar: CalendarArgs,
    }

    fn parse(words: &[&str]) -> Result<Option<Calendar>, Failure> {
        let line = std::iter::once("windlass").chain(words.iter().copied());
        Line::try_parse_from(line).unwrap().calendar.calendar()
    }

    fn file(text: &str) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        file
    }

    const WINDOW: &str = "Sat,Sun 22:00-06:00 Europe/Berlin";
    const FILE: &str =
        "zone: Europe/Berlin\nslots:\n  - {days: [sat, sun], from: '22:00', until: '06:00'}\n";

    #[test]
    fn flags_and_a_file_give_the_same_calendar() {
        let file = file(FILE);
        let path = file.path().to_str().unwrap();
        assert_eq!(parse(&[]), Ok(None));
        let by_flags = parse(&["--window", WINDOW]).unwrap().unwrap();
        assert_eq!(parse(&["--windows", path]), Ok(Some(by_flags)));
        let blackout = ["--blackout", "2026-12-24..2027-01-02 year end"];
        let by_flags = parse(&[["--window", WINDOW], blackout].concat()).unwrap().unwrap();
        assert_eq!(by_flags.blackouts.len(), 1);
        assert_eq!(parse(&[["--windows", path], blackout].concat()), Ok(Some(by_flags)));
        assert!(Line::try_parse_from(["windlass", "--window", WINDOW, "--windows", path]).is_err());
    }

    #[test]
    fn invalid_calendar_options_are_rejected_with_advice() {
        let check = |words: &[&str], kind: FailureClass, message: &str, next: &str| {
            let failure = parse(words).unwrap_err();
            assert_eq!(
                (failure.kind, failure.message.as_str(), failure.next.as_str()),
                (kind, message, next)
            );
        };
        check(
            &["--window", "Sat 22:00-06:00 Europe/Berln"],
            FailureClass::Usage,
            "there is no time zone Europe/Berln",
            "did you mean Europe/Berlin?",
        );
        let freeze = parse(&["--blackout", "2026-12-24"]).unwrap().unwrap();
        assert_eq!((freeze.zone.as_str(), freeze.blackouts.len()), (local_time::zone_name(), 1));
        let none = file("zone: UTC\n");
        let large = file(&"#".repeat(300 * 1024));
        let path = |file: &tempfile::NamedTempFile| file.path().to_str().unwrap().to_owned();
        check(
            &["--windows", &path(&none)],
            FailureClass::Usage,
            &format!("{}: the calendar has no window", path(&none)),
            "give it slots or once, or leave it out",
        );
        check(
            &["--windows", &path(&large)],
            FailureClass::Usage,
            &format!(
                "{}: it has more than 256 KiB, the limit for hand-written files",
                path(&large)
            ),
            "check that this is the file you meant",
        );
        let missing = parse(&["--windows", "no-such-calendar.yaml"]).unwrap_err();
        assert_eq!(missing.kind, FailureClass::Failed);
        assert!(
            missing
                .message
                .starts_with("reading the maintenance windows in no-such-calendar.yaml: "),
            "{}",
            missing.message
        );
    }
}
