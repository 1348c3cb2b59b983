//! The dates of a freeze, in this machine's time zone.

use chrono::{Local, NaiveDate, NaiveTime, TimeZone, Utc};
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::local_time::{self, Bound};
use windlass_runner::Failure;

#[derive(clap::Args)]
pub(crate) struct FreezeDates {
    /// Whole days in this machine's time zone, first and last included: "2026-12-24..2027-01-02"
    /// [default: from now until it is lifted]
    days: Option<String>,
    /// From now until this time: 4h, 06:00, "2026-12-24 06:00 CET", or the end of a day
    #[arg(long, value_name = "TIME", conflicts_with = "days")]
    until: Option<String>,
}

/// When a freeze begins and ends.
type Span = (Option<Timestamp>, Option<Timestamp>);

impl FreezeDates {
    /// The word before the days is a cluster's name, unless it is the days. Returns that name.
    pub(crate) fn after(&self, word: Option<&str>) -> Result<(Option<String>, Self), Failure> {
        let is_year = |year: &str| year.len() == 4 && year.parse::<u16>().is_ok();
        let is_days = |word: &&str| word.trim().split_once('-').is_some_and(|it| is_year(it.0));
        let (name, days) = match word.filter(is_days) {
            None => (word.map(str::to_owned), self.days.clone()),
            Some(days) if self.days.is_none() && self.until.is_none() => {
                (None, Some(days.to_owned()))
            }
            Some(_) => {
                return Err(Failure::usage(
                    "nothing can follow the days, and --until can't be given with them",
                    "write it as in: windlass freeze CLUSTER 2026-12-24..2027-01-02 --reason '…'",
                ));
            }
        };
        let until = self.until.clone();
        Ok((name, Self { days, until }))
    }

    /// As typed.
    pub(crate) fn text(&self) -> String {
        self.days.clone().or(self.until.clone()).unwrap_or_default()
    }

    pub(crate) fn span(&self, now: Timestamp) -> Result<Span, Failure> {
        self.span_in(&Local, now)
    }

    fn span_in(&self, zone: &impl TimeZone, now: Timestamp) -> Result<Span, Failure> {
        if let Some(until) = &self.until {
            let end = local_time::parse(until, Bound::Until, now).map_err(|why| {
                Failure::usage(format!("--until: {why}"), "windlass freeze --help")
            })?;
            return Ok((None, Some(end)));
        }
        let given = Vec::from_iter(self.days.clone());
        let calendar = Calendar::from_flags(&[], &given, local_time::zone_name());
        let recurs = |it: &Calendar| it.blackouts.iter().any(|days| days.monthly.is_some());
        let calendar = calendar.ok().filter(|it| !it.as_ref().is_some_and(recurs));
        let calendar = calendar.ok_or_else(|| {
            Failure::usage(
                format!("{:?} is neither a day nor a span of days", self.text()),
                "write it as in 2026-12-24 or 2026-12-24..2027-01-02, or use --until 4h",
            )
        })?;
        let Some(days) = calendar.and_then(|mut it| it.blackouts.pop()) else {
            return Ok((None, None));
        };
        if !days.reason.is_empty() {
            return Err(Failure::usage(
                format!("{:?} is not a date", days.reason),
                "give only the days here, and the rest with --reason; TZ sets their time zone",
            ));
        }
        let after = days.last.succ_opt().unwrap_or(days.last);
        Ok((Some(dawn(days.first, zone)), Some(dawn(after, zone))))
    }
}

/// The first instant of a day, also where the clocks skip midnight.
fn dawn(day: NaiveDate, zone: &impl TimeZone) -> Timestamp {
    let hours = (0..24).filter_map(|hour| day.and_hms_opt(hour, 0, 0));
    let first = hours.filter_map(|at| zone.from_local_datetime(&at).earliest()).min();
    let midnight = day.and_time(NaiveTime::MIN).and_utc();
    first.map_or(midnight, |at| at.with_timezone(&Utc)).into()
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, FixedOffset};

    use super::*;

    fn span(days: Option<&str>, until: Option<&str>) -> Result<String, String> {
        let dates = FreezeDates { days: days.map(str::to_owned), until: until.map(str::to_owned) };
        let now: DateTime<Utc> = "2026-12-01T10:00:00Z".parse().unwrap();
        let zone = FixedOffset::east_opt(3600).unwrap();
        let (since, until) = dates.span_in(&zone, now.into()).map_err(|it| it.message)?;
        let text = |at: Timestamp| at.to_datetime().format("%m-%d %H:%M").to_string();
        Ok([since, until].map(|at| at.map_or_default(text)).join(".."))
    }

    #[test]
    fn days_are_local_and_include_the_last_one() {
        for (days, until, expected) in [
            (None, None, ".."),
            (Some("2026-12-24"), None, "12-23 23:00..12-24 23:00"),
            (Some("2026-12-24..2027-01-02"), None, "12-23 23:00..01-02 23:00"),
            (None, Some("4h"), "..12-01 14:00"),
            (None, Some("2026-12-24 06:00 CET"), "..12-24 05:00"),
        ] {
            assert_eq!(span(days, until).as_deref(), Ok(expected));
        }
        assert!(span(Some("tomorrow"), None).unwrap_err().contains("neither a day"));
        let zone = span(Some("2026-12-24 Asia/Tokyo"), None).unwrap_err();
        assert!(zone.contains("Asia/Tokyo"), "{zone}");
        assert!(span(None, Some("soon")).unwrap_err().contains("not a valid time"));
    }
}
