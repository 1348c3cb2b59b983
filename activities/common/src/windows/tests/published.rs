//! Calendars as teams publish them.

use super::{Calendar, at, utc};

fn flag(window: &str) -> Result<Calendar, String> {
    let calendar = Calendar::from_flags(&[window.to_owned()], &[], "UTC");
    calendar.map(Option::unwrap).map_err(|it| it.to_string())
}

#[test]
fn options_files_and_journals_give_the_same_days() {
    // 2026 has 53 weeks, so two odd ones follow each other.
    for (days, expect) in [
        ("Sat in odd weeks", "01-02 01-09 01-23"),
        ("even weeks: Tue and Thu", "01-12 01-14 01-26"),
        ("Tuesday (even-numbered weeks)", "01-12 01-26 02-09"),
        ("second Saturday", "01-09 02-13 03-13"),
        ("every 2nd Saturday of the month", "01-09 02-13 03-13"),
        ("the first and third Fri", "01-01 01-15 02-05"),
        ("last Sunday of each month", "01-31 02-28 03-28"),
        ("2027-01-08 - 2027-01-10", "01-08 01-09 01-10"),
        ("daily 2027-01-08 - 2027-01-09", "01-08 01-09"),
        ("weekdays from 8 Jan 2027 to 11 Jan 2027", "01-08 01-11"),
    ] {
        let calendar = flag(&format!("{days} 22:00-06:00 UTC")).expect(days);
        let windows = calendar.windows_from(at("2027-01-01T12:00")).take(3);
        let opens: Vec<String> = windows.map(|it| utc(it)[5..10].to_owned()).collect();
        assert_eq!(opens.join(" "), expect, "{days}");
        let file =
            format!("{{zone: UTC, slots: [{{days: '{days}', from: '22:00', until: '06:00'}}]}}");
        assert_eq!(Calendar::parse(&file).expect(days), calendar);
        let stored = serde_json::to_string(&calendar).unwrap();
        assert_eq!(serde_json::from_str::<Calendar>(&stored).unwrap(), calendar);
        assert_eq!(flag(&format!("{} UTC", calendar.summary())), Ok(calendar));
    }
}

#[test]
fn times_may_have_seconds() {
    let plain = flag("2027-01-09 22:00-06:00 UTC").unwrap();
    for end in ["06:00:00", "05:59:59"] {
        let window = format!("2027-01-09 22:00:00 - 2027-01-10 {end} UTC");
        assert_eq!(flag(&window).unwrap(), plain);
    }
}

#[test]
fn what_has_two_meanings_is_refused() {
    for (window, cause) in [
        ("every second Saturday 22:00-06:00", "which weeks"),
        ("every other Saturday 22:00-06:00", "which weeks"),
        ("second Sat,Sun 22:00-06:00", "one window for each day"),
        ("second last Sat 22:00-06:00", "neither a day nor a time"),
        ("odd weeks Fri 22:00 - Mon 06:00", "up to a day"),
        ("2027-01-09 - 2027-01-08 22:00-06:00", "swap them"),
        ("2027-01-08 - 2027-01-09 22:00-06:00", "one night or two"),
        ("Sat 22:00:30-06:00", "leave the seconds out"),
    ] {
        let error = flag(&format!("{window} UTC")).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn an_icalendar_file_is_told_what_to_write() {
    let error = Calendar::parse("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n").unwrap_err();
    assert!(error.to_string().contains("write each event as --window"));
}

#[test]
fn a_blackout_is_past_after_its_last_day() {
    let calendar = flag("Sat 22:00-06:00 Asia/Tokyo").unwrap();
    let calendar = calendar.with_blackouts(&["2026-12-24".to_owned()]).unwrap();
    assert_eq!(calendar.past_blackouts(at("2026-12-24T14:59")), None);
    assert_eq!(
        calendar.past_blackouts(at("2026-12-24T15:00")).unwrap(),
        "the blackout 2026-12-24 is in the past, and stops nothing; check its year"
    );
}
