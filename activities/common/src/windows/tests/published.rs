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
        ("daily from 2027-01-19", "01-19 01-20 01-21"),
        ("Tue,Thu from 2027-01-20", "01-21 01-26 01-28"),
        ("Tue from 2027-01-19", "01-19 01-26 02-02"),
        ("from 19 Jan 2027 onwards, weekends", "01-23 01-24 01-30"),
        ("weekdays starting on Fri 2027-01-22", "01-22 01-25 01-26"),
        ("last Sat not before 2027-02-01", "02-27 03-27 04-24"),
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
        ("daily 2027-01-19 22:00-04:00", "several days and one date"),
        ("daily from 2027-01-19 22:00 to 2027-01-25 04:00", "do not match"),
        ("Tue 22:00-04:00; Sat 08:00-20:00 from 2027-01-19", "in each"),
        ("always from 2027-01-19", "daily from DATE"),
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

#[test]
fn ordinary_forms_mean_what_the_documented_ones_do() {
    let nights = "Tue,Thu from 2027-01-19 22:00-04:00 UTC";
    let one_night = "2027-01-19 22:00-04:00 UTC";
    for (text, meant) in [
        ("Tue,Thu 22:00-04:00 from 2027-01-19 UTC", nights),
        ("Tue,Thu 22:00-04:00 UTC (from 2027-01-19)", nights),
        ("Tue,Thu from 2027-01-19T22:00 for 6h UTC", nights),
        ("from 2027-01-19 22:00-04:00 UTC", one_night),
        ("from Tue 2027-01-19 22:00 to Wed 04:00 UTC", one_night),
        ("from 2027-01-19T22:00 to 2027-01-20T04:00 UTC", one_night),
        ("Tue/Wed 2027-01-19 22:00-04:00; UTC", one_night),
        ("Saturdays Europe/Berlin", "Sat 00:00-24:00 Europe/Berlin"),
    ] {
        assert_eq!(flag(text).unwrap(), flag(meant).unwrap(), "{text}");
    }
    let slot = "{days: 'tue, thu from 2027-01-19', from: '22:00', until: '04:00'}";
    let file = Calendar::parse(&format!("{{zone: UTC, slots: [{slot}]}}"));
    assert_eq!(file.unwrap(), flag(nights).unwrap());
}

#[test]
fn the_printed_form_of_several_windows_is_read_again() {
    for windows in [
        ["Tue,Thu 22:00-04:00", "Sat 08:00-20:00 Europe/Berlin"],
        ["2027-01-19 22:00-04:00", "cron 0 22 * * 6 8h Europe/Berlin"],
        ["Sat 08:00-20:00", "cron 0 22 * * 6 8h UTC"],
        ["Tue from 2027-01-19 22:00-04:00", "Fri 22:00 - Mon 06:00 from 2027-01-19 UTC"],
    ] {
        let calendar = Calendar::from_flags(&windows.map(str::to_owned), &[], "UTC");
        let calendar = calendar.unwrap().unwrap();
        let printed = format!("{} ({})", calendar.summary(), calendar.zone);
        assert_eq!(flag(&printed), Ok(calendar), "{printed}");
    }
}

#[test]
fn a_blackout_may_have_no_first_day_or_recur_each_month() {
    for (text, shown, expect) in [
        ("until 2027-01-31", "until 2027-01-31", "02-01 02-02 02-03"),
        ("today..2027-01-30 board", "until 2027-01-30 (board)", "01-31 02-01 02-02"),
        ("last day of month", "last day of month", "01-29 01-30 02-01"),
        (
            "the last 2 days of each month: close",
            "last 2 days of month (close)",
            "01-29 02-01 02-02",
        ),
        ("first day of the month", "first day of month", "01-29 01-30 01-31"),
    ] {
        let calendar = flag("daily 10:00-12:00 UTC").unwrap();
        let calendar = calendar.with_blackouts(&[text.to_owned()]).expect(text);
        assert_eq!(calendar.blackouts[0].to_string(), shown);
        let windows = calendar.windows_from(at("2027-01-29T00:00")).take(3);
        let opens: Vec<String> = windows.map(|it| utc(it)[5..10].to_owned()).collect();
        assert_eq!(opens.join(" "), expect, "{text}");
        let stored = serde_json::to_string(&calendar).unwrap();
        assert_eq!(serde_json::from_str::<Calendar>(&stored).unwrap(), calendar);
    }
    let always = Calendar::from_flags(&[], &["last day of month".to_owned()], "UTC");
    let always = always.unwrap().unwrap();
    for (day, is_closed) in [("2028-02-28", false), ("2028-02-29", true)] {
        let found = always.blackout_at(at(&format!("{day}T12:00")));
        assert_eq!(found.is_some(), is_closed, "{day}");
    }
}

#[test]
fn a_blackout_from_a_date_is_not_taken_for_one_day() {
    let read = |text: &str| {
        let calendar = flag("daily 10:00-12:00 UTC").unwrap();
        calendar.with_blackouts(&[text.to_owned()])
    };
    for text in ["from 2027-01-18", "From 2027-01-18 onwards"] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains("it has no last day"), "{error}");
    }
    assert!(read("from 2027-01-18 to 2027-01-20").is_ok());
}
