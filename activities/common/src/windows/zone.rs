//! Time zone lookup, and conversion from local time to instants.

use chrono::{DateTime, LocalResult, NaiveDateTime, Offset as _, TimeDelta, TimeZone as _, Utc};
use windlass_input::spelling::distance;

use super::{CalendarError, Zone};

pub(super) fn zone(name: &str) -> Result<Zone, CalendarError> {
    Zone::named(name)
        .ok_or_else(|| CalendarError::UnknownZone { zone: name.to_owned(), close: close_to(name) })
}

/// Finds a zone case-insensitively, or by city if that is unique.
pub fn zone_meant(name: &str) -> Result<Zone, CalendarError> {
    if let Some(exact) = Zone::named(name) {
        return Ok(exact);
    }
    let wanted = name.to_lowercase().replace(' ', "_");
    let named = Zone::names().find(|name| name.eq_ignore_ascii_case(&wanted));
    // `Etc/GMT+1` is an hour behind, the opposite of what people mean by GMT+1.
    let places = Zone::names().filter(|name| !name.starts_with("Etc/"));
    let mut cities = places.filter(|name| {
        name.rsplit_once('/').is_some_and(|(_, city)| city.eq_ignore_ascii_case(&wanted))
    });
    match (named, cities.next(), cities.next()) {
        (Some(meant), ..) | (None, Some(meant), None) => zone(meant),
        (None, ..) => zone(name),
    }
}

/// Common US and other abbreviations, each with a matching zone.
const ABBREVIATIONS: [(&str, &str); 20] = [
    ("pst", "America/Los_Angeles"),
    ("pdt", "America/Los_Angeles"),
    ("pt", "America/Los_Angeles"),
    ("mst", "America/Denver"),
    ("mdt", "America/Denver"),
    ("mt", "America/Denver"),
    ("cst", "America/Chicago"),
    ("cdt", "America/Chicago"),
    ("ct", "America/Chicago"),
    ("est", "America/New_York"),
    ("edt", "America/New_York"),
    ("et", "America/New_York"),
    ("bst", "Europe/London"),
    ("cest", "Europe/Berlin"),
    ("eest", "Europe/Helsinki"),
    ("ist", "Asia/Kolkata"),
    ("jst", "Asia/Tokyo"),
    ("aest", "Australia/Sydney"),
    ("aedt", "Australia/Sydney"),
    ("nzst", "Pacific/Auckland"),
];

/// Warns about zones that are taken literally: EST and MST have no DST.
pub(super) fn caution(name: &str) -> Option<String> {
    let place = ["EST", "MST"].contains(&name).then(|| meant_by(name)).flatten()?;
    Some(format!(
        "{name} has no daylight saving time, and is an hour off from March to November; for \
         {place} time write {place}"
    ))
}

fn meant_by(abbreviation: &str) -> Option<&'static str> {
    let wanted = abbreviation.to_lowercase();
    ABBREVIATIONS.iter().find(|(short, _)| *short == wanted).map(|(_, place)| *place)
}

/// Maximum suggestions.
const SUGGESTIONS: usize = 3;
/// Maximum edit distance for a typo.
const TYPING_ERRORS: usize = 2;

/// Zones with a similar name, or what an abbreviation stands for.
fn close_to(name: &str) -> Vec<String> {
    if let Some(place) = meant_by(name) {
        return vec![place.to_owned()];
    }
    if name.contains(|c: char| c.is_ascii_digit()) {
        // An offset resembles many names but means none of them.
        return Vec::new();
    }
    let wanted = name.to_lowercase().replace(' ', "_");
    let distance_of = |name: &str| {
        let name = name.to_lowercase();
        let city = name.rsplit('/').next().unwrap_or_default();
        distance(&wanted, &name).min(distance(&wanted, city))
    };
    let mut close: Vec<(usize, &str)> =
        Zone::names().map(|name| (distance_of(name), name)).collect();
    close.retain(|(distance, _)| *distance <= TYPING_ERRORS.min(wanted.chars().count() / 3));
    close.sort_unstable();
    close.into_iter().take(SUGGESTIONS).map(|(_, name)| name.to_owned()).collect()
}

/// The first and last instants of a local time. For a skipped time, both are the transition.
pub(super) fn instants(zone: Zone, local: NaiveDateTime) -> (DateTime<Utc>, DateTime<Utc>) {
    match zone.from_local_datetime(&local) {
        LocalResult::Single(at) => (at.to_utc(), at.to_utc()),
        LocalResult::Ambiguous(first, second) => (first.to_utc(), second.to_utc()),
        LocalResult::None => {
            let jump = jump_over(zone, local);
            (jump, jump)
        }
    }
}

/// Finds the transition that skips a local time. With the earlier offset, that time falls after the
/// transition.
fn jump_over(zone: Zone, local: NaiveDateTime) -> DateTime<Utc> {
    // Offsets are under a day, so this is safely before the transition.
    let before =
        zone.offset_from_utc_datetime(&(local - TimeDelta::days(2))).fix().local_minus_utc();
    let mut low = local - TimeDelta::days(2);
    let mut high = local - TimeDelta::seconds(before.into());
    // Bisect: local time is below `local` at `low`, and at least `local` at `high`.
    while high - low > TimeDelta::seconds(1) {
        let middle = low + (high - low) / 2;
        let middle =
            middle - TimeDelta::nanoseconds(middle.and_utc().timestamp_subsec_nanos().into());
        if zone.from_utc_datetime(&middle).naive_local() < local {
            low = middle;
        } else {
            high = middle;
        }
    }
    high.and_utc()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_matches_case_insensitively_and_by_city() {
        let check = |name: &str, expect: &str| {
            assert_eq!(zone_meant(name).map(Zone::name), Ok(expect), "{name}");
        };
        check("Australia/Lord_Howe", "Australia/Lord_Howe");
        check("europe/berlin", "Europe/Berlin");
        check("EUROPE/BERLIN", "Europe/Berlin");
        check("america/new york", "America/New_York");
        check("Berlin", "Europe/Berlin");
        check("new york", "America/New_York");
        check("utc", "UTC");
        check("CET", "CET");
    }

    #[test]
    fn unknown_zone_is_rejected_with_suggestions() {
        let check = |name: &str, expect: &str| {
            assert_eq!(
                zone_meant(name).unwrap_err().to_string(),
                format!("there is no time zone {name}; {expect}")
            );
        };
        let any = "name the place, such as Europe/Berlin, or UTC";
        check("Europe/Berln", "did you mean Europe/Berlin?");
        check("PST", "did you mean America/Los_Angeles?");
        check("edt", "did you mean America/New_York?");
        check("UTC+1", any);
        check("GMT+1", any);
        check("GMT-5", any);
        check("+01:00", any);
        check("Mars/Olympus", any);
        check("", any);
    }

    #[test]
    fn warns_about_zones_without_their_regions_dst() {
        let expect = "EST has no daylight saving time, and is an hour off from March to November; \
                      for America/New_York time write America/New_York";
        assert_eq!(caution("EST").as_deref(), Some(expect));
        assert_eq!(caution("HST"), None);
        assert_eq!(caution("America/New_York"), None);
    }

    fn assert_instants(name: &str, local: &str, first: &str, second: &str) {
        let local = NaiveDateTime::parse_from_str(local, "%Y-%m-%d %H:%M").unwrap();
        let (a, b) = instants(zone(name).unwrap(), local);
        let text = |at: DateTime<Utc>| at.format("%Y-%m-%d %H:%M:%S").to_string();
        assert_eq!(
            (text(a), text(b)),
            (format!("{first}:00"), format!("{second}:00")),
            "{local} {name}"
        );
    }

    #[test]
    fn local_time_may_be_unique_repeated_or_skipped() {
        assert_instants(
            "Europe/Berlin",
            "2026-07-01 02:30",
            "2026-07-01 00:30",
            "2026-07-01 00:30",
        );
        assert_instants(
            "Europe/Berlin",
            "2026-03-29 02:30",
            "2026-03-29 01:00",
            "2026-03-29 01:00",
        );
        assert_instants(
            "Europe/Berlin",
            "2026-03-29 02:00",
            "2026-03-29 01:00",
            "2026-03-29 01:00",
        );
        assert_instants(
            "Europe/Berlin",
            "2026-10-25 02:30",
            "2026-10-25 00:30",
            "2026-10-25 01:30",
        );
        assert_instants(
            "America/New_York",
            "2026-03-08 02:30",
            "2026-03-08 07:00",
            "2026-03-08 07:00",
        );
        assert_instants(
            "America/New_York",
            "2026-11-01 01:30",
            "2026-11-01 05:30",
            "2026-11-01 06:30",
        );
        // Half an hour: +10:30 to +11:00 on 2026-10-04, back on 2026-04-05.
        assert_instants(
            "Australia/Lord_Howe",
            "2026-10-04 02:15",
            "2026-10-03 15:30",
            "2026-10-03 15:30",
        );
        assert_instants(
            "Australia/Lord_Howe",
            "2026-04-05 01:45",
            "2026-04-04 14:45",
            "2026-04-04 15:15",
        );
        // Transitions at midnight, and an entirely skipped day.
        assert_instants(
            "America/Havana",
            "2026-03-08 00:30",
            "2026-03-08 05:00",
            "2026-03-08 05:00",
        );
        assert_instants("Pacific/Apia", "2011-12-30 12:00", "2011-12-30 10:00", "2011-12-30 10:00");
    }
}
