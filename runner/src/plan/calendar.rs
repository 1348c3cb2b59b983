//! Makes a run's calendar from its sources.

use chrono::{Datelike as _, NaiveDate, NaiveTime, TimeZone as _};
use windlass_activities::windows::{Blackout, Calendar, Zone};
use windlass_engine::Timestamp;

use crate::failure::Failure;

/// What a calendar contributes to a run's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CalendarSource {
    /// Its windows and its blackouts.
    Whole(Calendar),
    /// Only its blackouts, which hold in its zone.
    Blackouts(Calendar),
    /// Only its blackouts, which were written without a zone, and take that of the windows.
    Days(Calendar),
}

impl CalendarSource {
    fn calendar(&self) -> &Calendar {
        match self {
            Self::Whole(calendar) | Self::Blackouts(calendar) | Self::Days(calendar) => calendar,
        }
    }
}

/// The first source that has windows gives them, and the blackouts of all sources add up. `None`
/// means any time.
///
/// A calendar has one zone, and whole days as blackouts. So a blackout of another zone keeps its
/// days, and also takes the neighbouring day that it reaches into.
pub fn combine_calendars(sources: &[CalendarSource]) -> Result<Option<Calendar>, Failure> {
    let Some(mut combined) = first_windows(sources)? else {
        return Ok(None);
    };
    for source in sources {
        for blackout in &source.calendar().blackouts {
            if !combined.blackouts.contains(blackout) {
                combined.blackouts.push(blackout.clone());
            }
        }
    }
    for source in sources {
        let theirs = source.calendar();
        if matches!(source, CalendarSource::Days(_)) || theirs.zone == combined.zone {
            continue;
        }
        for blackout in &theirs.blackouts {
            for day in overhang(blackout, zone_of(theirs)?, zone_of(&combined)?) {
                if !covers(&combined, &day) {
                    combined.blackouts.push(day);
                }
            }
        }
    }
    // Checks its limits.
    Ok(Some(combined.with_blackouts(&[])?))
}

fn first_windows(sources: &[CalendarSource]) -> Result<Option<Calendar>, Failure> {
    for source in sources {
        if let CalendarSource::Whole(calendar) = source {
            return Ok(Some(calendar.clone()));
        }
    }
    let mut calendars = sources.iter().map(CalendarSource::calendar);
    let first = calendars.find(|calendar| !calendar.blackouts.is_empty());
    first.map(|first| always_open(&first.zone)).transpose()
}

/// The calendar of a run that may work at any time.
pub fn always_open(zone: &str) -> Result<Calendar, Failure> {
    let calendar = Calendar::from_flags(&[format!("daily 00:00-24:00 {zone}")], &[], zone);
    Ok(calendar?.unwrap_or_default())
}

/// The first blackout of `sources` in which `calendar` allows work, from `now` on.
pub fn ignored_blackout(
    calendar: Option<&Calendar>,
    sources: &[CalendarSource],
    now: Timestamp,
) -> Result<Option<Blackout>, Failure> {
    let mut all = Vec::from_iter(calendar.cloned().map(CalendarSource::Whole));
    all.extend_from_slice(sources);
    let Some(combined) = combine_calendars(&all)? else {
        return Ok(None);
    };
    let calendar = match calendar {
        Some(calendar) => calendar.clone(),
        None => always_open(&combined.zone)?,
    };
    let first = calendar.first_time_beyond(&combined, now);
    Ok(first.and_then(|at| combined.blackout_at(at)).cloned())
}

/// The calendar of a run that was `given` one, and continues a run that had `earlier`.
pub(super) fn continued_calendar(
    given: Option<&Calendar>,
    earlier: Calendar,
    now: Timestamp,
) -> Result<Option<Calendar>, Failure> {
    use CalendarSource::{Blackouts, Days, Whole};
    let Some(given) = given else {
        return Ok(Some(earlier));
    };
    if given.has_only_blackouts() {
        return combine_calendars(&[Days(given.clone()), Whole(earlier)]);
    }
    let today = now.to_datetime().with_timezone(&zone_of(given)?);
    let mut combined = combine_calendars(&[Whole(given.clone()), Blackouts(earlier)])?;
    // A blackout that is over, or was given again in other words, must not change the digest.
    if let Some(combined) = &mut combined {
        combined.blackouts.retain(|blackout| {
            given.blackouts.contains(blackout)
                || (blackout.last >= today.date_naive() && !covers(given, blackout))
        });
    }
    Ok(combined)
}

/// The days next to a blackout of the zone `from` that it touches in the zone `to`.
fn overhang(blackout: &Blackout, from: Zone, to: Zone) -> Vec<Blackout> {
    let Some(monthly) = blackout.monthly else {
        return span_overhang(blackout, from, to);
    };
    // Summer time can change the side on which the days reach over, so each month is tried.
    let mut found: Vec<Blackout> = Vec::new();
    for day in (1..=12).filter_map(|month| NaiveDate::from_ymd_opt(2027, month, 1)) {
        let sample = Blackout { first: day, last: day, ..blackout.clone() };
        for next in span_overhang(&sample, from, to) {
            let days =
                if next.first < day { monthly.with_day_before() } else { monthly.with_day_after() };
            let wider = Blackout { monthly: Some(days), reason: next.reason, ..blackout.clone() };
            if !found.contains(&wider) {
                found.push(wider);
            }
        }
    }
    found
}

/// Like [`overhang`], for all days from the blackout's first to its last.
fn span_overhang(blackout: &Blackout, from: Zone, to: Zone) -> Vec<Blackout> {
    let begins = blackout.first.and_time(NaiveTime::MIN);
    let begins = from.from_local_datetime(&begins).earliest();
    let ends = blackout.last.and_hms_opt(23, 59, 59);
    let ends = ends.and_then(|ends| from.from_local_datetime(&ends).latest());
    // If a change of the clocks skips that time, take the day to be safe.
    let first = match begins {
        Some(begins) => Some(begins.with_timezone(&to).date_naive()),
        None => blackout.first.pred_opt(),
    };
    let last = match ends {
        Some(ends) => Some(ends.with_timezone(&to).date_naive()),
        None => blackout.last.succ_opt(),
    };
    let reason = match blackout.reason.as_str() {
        "" => format!("{from} time"),
        reason => format!("{reason}, {from} time"),
    };
    let before = first.zip(blackout.first.pred_opt());
    let after = blackout.last.succ_opt().zip(last);
    let mut days = Vec::new();
    for (first, last) in before.into_iter().chain(after) {
        if first <= last && is_storable(first) && is_storable(last) {
            days.push(Blackout { first, last, monthly: None, reason: reason.clone() });
        }
    }
    days
}

/// A stored date has a year of four digits, and people write an endless freeze as 9999-12-31.
fn is_storable(day: NaiveDate) -> bool {
    (1000..=9999).contains(&day.year())
}

/// Whether each of these days is in one of the calendar's blackouts.
fn covers(calendar: &Calendar, days: &Blackout) -> bool {
    let mut day = days.first;
    loop {
        let blackouts = calendar.blackouts.iter();
        let mut blackouts =
            blackouts.filter(|one| one.monthly.is_none() || one.monthly == days.monthly);
        let Some(found) = blackouts.find(|one| one.first <= day && day <= one.last) else {
            return false;
        };
        match found.last.succ_opt() {
            Some(next) if next <= days.last => day = next,
            Some(_) | None => return true,
        }
    }
}

fn zone_of(calendar: &Calendar) -> Result<Zone, Failure> {
    Zone::named(&calendar.zone).ok_or_else(|| {
        let message = format!("there is no time zone {}", calendar.zone);
        Failure::usage(message, "use the build that made this calendar")
    })
}

#[cfg(test)]
mod tests {
    use super::CalendarSource::{Blackouts, Days, Whole};
    use super::*;

    const BERLIN: &str = "Sat 22:00-06:00 Europe/Berlin";
    const CHICAGO: &str = "daily 01:00-23:00 America/Chicago";
    const TOKYO: &str = "daily 01:00-23:00 Asia/Tokyo";

    /// Without a window, its zone is UTC.
    fn calendar(window: &str, blackouts: &[&str]) -> Calendar {
        let windows: Vec<String> = window.lines().map(str::to_owned).collect();
        let blackouts: Vec<String> = blackouts.iter().map(ToString::to_string).collect();
        let calendar = Calendar::from_flags(&windows, &blackouts, "UTC");
        calendar.unwrap().unwrap()
    }

    /// 2027-01-15 08:00 UTC, a Friday.
    fn now() -> Timestamp {
        Timestamp::from_micros(1_800_000_000_000_000)
    }

    #[test]
    fn the_first_windows_win_and_all_blackouts_add_up() {
        let sunday = "Sun 01:00-05:00 Europe/Berlin";
        let sources = [
            Days(calendar("", &["2027-02-01 typed"])),
            Whole(calendar(sunday, &["2027-03-01"])),
            Whole(calendar(BERLIN, &["2027-03-01", "2027-04-01 fair"])),
        ];
        let all = ["2027-03-01", "2027-02-01 typed", "2027-04-01 fair"];
        assert_eq!(combine_calendars(&sources), Ok(Some(calendar(sunday, &all))));
    }

    #[test]
    fn sources_without_windows_leave_all_other_days_open() {
        assert_eq!(combine_calendars(&[]), Ok(None));
        let empty = Blackouts(calendar(BERLIN, &[]));
        assert_eq!(combine_calendars(&[empty]), Ok(None));
        let days = calendar("", &["2027-02-01"]);
        assert_eq!(combine_calendars(&[Days(days.clone())]), Ok(Some(days)));
    }

    #[test]
    fn a_blackout_of_another_zone_loses_no_hour() {
        let check = |window: &str, blackout: &str, more: &[&str]| {
            let theirs = Blackouts(calendar(BERLIN, &[blackout]));
            let expected = calendar(window, &[&[blackout], more].concat());
            for ours in [calendar(window, &[]), expected.clone()] {
                let combined = combine_calendars(&[Whole(ours), theirs.clone()]);
                assert_eq!(combined, Ok(Some(expected.clone())));
            }
        };
        let sale = "2027-02-01..2027-02-03 sale";
        check(CHICAGO, sale, &["2027-01-31 sale, Europe/Berlin time"]);
        check(TOKYO, sale, &["2027-02-04 sale, Europe/Berlin time"]);
        check(TOKYO, "2027-02-01", &["2027-02-02 Europe/Berlin time"]);
        check("Sat 22:00-06:00 Europe/Paris", sale, &[]);
        check(TOKYO, "2027-02-01..9999-12-31", &[]);
    }

    #[test]
    fn a_continuing_run_keeps_the_blackouts_that_it_lacks() {
        let earlier = ["2026-12-24 over", "2027-02-01..2027-02-02 sale"];
        let check = |given: Option<Calendar>, expected: Calendar| {
            let continued = continued_calendar(given.as_ref(), calendar(BERLIN, &earlier), now());
            assert_eq!(continued, Ok(Some(expected)));
        };
        check(None, calendar(BERLIN, &earlier));
        check(
            Some(calendar("", &["2027-03-01"])),
            calendar(BERLIN, &[earlier[0], earlier[1], "2027-03-01"]),
        );
        let sunday = "Sun 01:00-05:00 Europe/Berlin";
        check(Some(calendar(sunday, &[])), calendar(sunday, &[earlier[1]]));
        let repeated = calendar(sunday, &["2027-02-02", "2027-02-01"]);
        check(Some(repeated.clone()), repeated);
    }

    #[test]
    fn only_a_blackout_that_takes_time_away_is_ignored() {
        let check = |ours: Option<&Calendar>, blackout: &str, is_ignored: bool| {
            let theirs = calendar("", &[blackout]);
            let found = ignored_blackout(ours, &[Days(theirs.clone())], now()).unwrap();
            let expected = is_ignored.then(|| theirs.blackouts[0].clone());
            assert_eq!(found, expected, "{blackout}");
        };
        let planned = calendar(BERLIN, &["2027-01-23 fair"]);
        check(Some(&planned), "2027-01-16 sale", true);
        check(Some(&planned), "2027-01-09 over", false);
        check(Some(&planned), "2027-01-23 reworded", false);
        check(Some(&planned), "2027-01-20 midweek", false);
        check(None, "2027-01-15 today", true);
        check(None, "2027-01-14 over", false);
    }
}
