//! Parsing and error messages.

use super::super::Calendar;

#[test]
fn a_calendar_file_is_read_and_written_again() {
    let file = "
zone: Europe/Berlin
slots:
  - days: [Sunday, sat, mon-tue]
    from: 22:00
    until: 06:00
  - cron: 0  22 * * 6
    for: 90m
once:
  - {from: 2026-12-05T22:00, until: 2026-12-06 06:00}
blackouts:
  - {from: 2026-12-24, until: 2027-01-02, reason: year end}
  - day: 2026-11-27
";
    let calendar = Calendar::parse(file).unwrap();
    let expect = serde_json::json!({
        "zone": "Europe/Berlin",
        "slots": [
            {"days": ["mon", "tue", "sat", "sun"], "from": "22:00", "until": "06:00"},
            {"cron": "0 22 * * 6", "for": "1h30m"},
        ],
        "once": [{"from": "2026-12-05T22:00", "until": "2026-12-06T06:00"}],
        "blackouts": [
            {"from": "2026-12-24", "until": "2027-01-02", "reason": "year end"},
            {"day": "2026-11-27"},
        ],
    });
    assert_eq!(serde_json::to_value(&calendar).unwrap(), expect);
    assert_eq!(serde_json::from_value::<Calendar>(expect).unwrap(), calendar);
}

fn refuse_calendar(yaml: &str, part: &str) {
    let error = Calendar::parse(&format!("{{{yaml}}}")).unwrap_err().to_string();
    assert!(error.contains(part), "{error}");
    assert!(error.contains("; "), "no advice: {error}");
    assert!(!error.contains('\n'), "{error}");
}

#[test]
fn invalid_calendar_file_is_rejected() {
    let weekly = |days: &str, from: &str, until: &str| {
        format!("zone: UTC, slots: [{{days: [{days}], from: '{from}', until: '{until}'}}]")
    };
    let once =
        |from: &str, until: &str| format!("zone: UTC, once: [{{from: {from}, until: {until}}}]");
    let closed = |blackout: &str| {
        format!("{}, blackouts: [{{{blackout}}}]", weekly("sat", "22:00", "06:00"))
    };

    refuse_calendar("zone: UTC", "the calendar has no window");
    refuse_calendar(
        "zone: Europe/Berln, once: [{from: 2026-12-05T22:00, until: 2026-12-06T06:00}]",
        "did you mean Europe/Berlin?",
    );
    refuse_calendar("slots: []", "line 1: `zone` is missing");
    refuse_calendar("zone: , slots: []", "line 1: `zone` is empty");
    refuse_calendar(
        "zone: UTC, slot: []",
        "line 1: there is no field `slot` here; did you mean `slots`?",
    );
    refuse_calendar(
        "zone: UTC, slots: [{days: [sat], from: '22:00'}]",
        "a slot has days, from and until, or it has cron and for",
    );
    refuse_calendar(
        "zone: UTC, slots: [{days: [sat], from: '22:00', until: '06:00', on: 1}]",
        "there is no field `on` here; known are days, from, to, until",
    );
    refuse_calendar(&weekly("caturday", "22:00", "06:00"), "there is no day caturday");
    refuse_calendar(&weekly("", "22:00", "06:00"), "no day is named");
    refuse_calendar(&weekly("sat", "25:00", "06:00"), "there is no time 25:00");
    refuse_calendar(&weekly("sat", "22:60", "06:00"), "there is no time 22:60");
    refuse_calendar(&weekly("sat", "24:00", "06:00"), "can't open at 24:00");
    refuse_calendar(&weekly("sat", "22:00", "22:00"), "opens and closes at 22:00");
    refuse_calendar(&once("2026-12-06T06:00", "2026-12-05T22:00"), "but opens at");
    refuse_calendar(&once("2026-12-06T06:00", "2026-12-06T06:00"), "but opens at");
    refuse_calendar(&once("2026-02-30T06:00", "2026-12-06T06:00"), "there is no day 2026-02-30");
    refuse_calendar(&closed("from: 2026-12-24, until: 2026-12-23"), "is before its first");
    refuse_calendar(
        &closed("day: 2026-12-24, until: 2026-12-25"),
        "a blackout has a day, or from and until",
    );
}

#[test]
fn invalid_cron_slot_is_rejected() {
    let cron =
        |cron: &str, length: &str| format!("zone: UTC, slots: [{{cron: '{cron}', for: {length}}}]");
    refuse_calendar(&cron("* 22 * * 6", "8h"), "the first field, the minute, must be one number");
    refuse_calendar(&cron("*/5 22 * * 6", "8h"), "the first field, the minute, must be one number");
    refuse_calendar(&cron("0 22 * 6", "8h"), "cron 0 22 * 6");
    refuse_calendar(&cron("0 0 22 * * 6", "8h"), "cron 0 0 22 * * 6");
    refuse_calendar(&cron("0 25 * * 6", "8h"), "cron 0 25 * * 6");
    refuse_calendar(&cron("0 22 30 2 *", "8h"), "it never opens");
    refuse_calendar(
        &cron("0 22 * * 6", "8"),
        "\"8\" has no unit: write 8m for minutes, or 8h for hours",
    );
    refuse_calendar(&cron("0 22 * * 6", "0h"), "\"0h\" is not a duration");
    refuse_calendar(&cron("0 22 * * 6", "8d"), "8d is longer than a week");
}

#[test]
fn calendar_with_too_many_windows_is_rejected() {
    let many = "{days: [sat], from: '22:00', until: '06:00'},".repeat(31);
    refuse_calendar(&format!("zone: UTC, slots: [{many}]"), "31 slots, at most 30 are allowed");
    let many = "{from: 2026-12-05T22:00, until: 2026-12-06T06:00},".repeat(1001);
    refuse_calendar(
        &format!("zone: UTC, once: [{many}]"),
        "1001 single windows, at most 1000 are allowed",
    );
}

fn texts(flags: &[&str]) -> Vec<String> {
    flags.iter().map(|&flag| flag.to_owned()).collect()
}

#[test]
fn file_accepts_common_spellings() {
    let check = |yaml: &str| {
        let expect = "{zone: Europe/Berlin, slots: [{days: [sat, sun], from: '22:00', until: \
             '06:00'}], blackouts: [{day: 2026-12-24}]}";
        assert_eq!(Calendar::parse(yaml), Calendar::parse(expect), "{yaml}");
    };
    check(
        "zone: europe/berlin\nslots:\n- days: sat,sun\n  from: 22:00\n  until: 06:00\nblackouts:\n\
         - day: 24 Dec 2026\n",
    );
    check(
        "{zone: Berlin, slots: {days: weekends, from: 10pm, to: 6 am}, blackouts: {from: \
         2026-12-24, to: 2026/12/24}}",
    );
    let one_day =
        Calendar::parse("zone: UTC\nslots:\n- days: sat\n  from: 22:00\n  until: 06:00\n").unwrap();
    assert_eq!(
        Some(one_day),
        Calendar::from_flags(&texts(&["sat 22:00-06:00 UTC"]), &[], "UTC").unwrap()
    );
}

#[test]
fn flags_and_file_are_equivalent() {
    let check = |windows: &[&str], blackouts: &[&str], yaml: &str| {
        let calendar =
            Calendar::from_flags(&texts(windows), &texts(blackouts), "UTC").unwrap().unwrap();
        assert_eq!(calendar, Calendar::parse(&format!("{{{yaml}}}")).unwrap(), "{windows:?}");
    };
    let weekly = "slots: [{days: [sat, sun], from: '22:00', until: '06:00'}]";
    let berlin = |rest: &str| format!("zone: Europe/Berlin, {rest}");
    for window in [
        "Sat,Sun 22:00-06:00 Europe/Berlin",
        "sun-sun,Saturday  22:00-6:00  Europe/Berlin",
        "sat - sun 22:00 - 06:00 europe/berlin",
        "Sat, Sun 22:00–06:00 Europe/Berlin",
        "Saturday and Sunday 10pm-6am Berlin",
        "weekends from 10 pm to 6 am in Europe/Berlin",
        "Sat/Sun, 22:00 until 06:00 (Europe/Berlin)",
    ] {
        check(&[window], &[], &berlin(weekly));
    }
    for window in [
        "cron 0 22 * * 6 8h Europe/Berlin",
        "cron 0 22 * * 6 for 8h Europe/Berlin",
        "cron 0 22 * * 6 8 hours europe/berlin",
    ] {
        check(&[window], &[], &berlin("slots: [{cron: 0 22 * * 6, for: 8h}]"));
    }
    let once = "once: [{from: 2026-12-05T22:00, until: 2026-12-06T06:00}]";
    for window in [
        "2026-12-05 22:00..2026-12-06 06:00 Europe/Berlin",
        "2026-12-05T22:00 .. 2026-12-06T06:00 Europe/Berlin",
        "2026-12-05 22:00-06:00 Europe/Berlin",
        "5 Dec 2026, 10pm to 6 Dec 2026, 6am europe/berlin",
        "Sat 2026-12-05 22:00 to Sun 06:00 Europe/Berlin",
    ] {
        check(&[window], &[], &berlin(once));
    }
    // One zone is enough for all.
    check(
        &["Sat,Sun 22:00-06:00", "2026-12-05T22:00..2026-12-06T06:00 UTC"],
        &[],
        &format!("zone: UTC, {weekly}, {once}"),
    );
    assert_eq!(Calendar::from_flags(&[], &[], "UTC"), Ok(None));
}

#[test]
fn a_window_may_be_longer_than_a_day() {
    let check = |window: &str, slots: &str| {
        let calendar = Calendar::from_flags(&texts(&[window]), &[], "UTC").unwrap().unwrap();
        assert_eq!(
            calendar,
            Calendar::parse(&format!("{{zone: UTC, slots: [{slots}]}}")).unwrap(),
            "{window}"
        );
    };
    check("Sat 22:00 - Sun 06:00 UTC", "{days: sat, from: '22:00', until: '06:00'}");
    let friday = "{days: fri, from: '22:00', until: '24:00'}, {days: [sat, sun], from: '00:00', \
         until: '24:00'}";
    check(
        "Fri 22:00 - Mon 06:00 UTC",
        &format!("{friday}, {{days: mon, from: '00:00', until: '06:00'}}"),
    );
    check("Fri 10pm until Mon midnight UTC", friday);
    check(
        "Sat 10:00 - Sun 18:00 UTC",
        "{days: sat, from: '10:00', until: '24:00'}, {days: sun, from: '00:00', until: '18:00'}",
    );
}

fn read_window(text: &str) -> Calendar {
    let calendar = Calendar::from_flags(&texts(&[text]), &[], "UTC");
    calendar.unwrap_or_else(|error| panic!("{error}")).unwrap()
}

#[test]
fn a_window_may_be_written_by_its_length_or_as_an_interval() {
    let night = "2026-12-05 22:00-06:00 UTC";
    for (text, meant) in [
        ("always", "daily 00:00-24:00 UTC"),
        ("always Europe/Berlin", "daily 00:00-24:00 Europe/Berlin"),
        ("2026-12-05T22:00Z/P1D", "2026-12-05 22:00 for 24h UTC"),
        ("Any time", "daily 00:00-24:00 UTC"),
        ("Sat all day UTC", "Sat 00:00-24:00 UTC"),
        ("Sat,Sun 22:00 for 8h UTC", "Sat,Sun 22:00-06:00 UTC"),
        ("Sat 10pm for 90 minutes UTC", "Sat 22:00-23:30 UTC"),
        ("Fri 22:00 for 56h UTC", "Fri 22:00 - Mon 06:00 UTC"),
        ("last Sat 22:00 for 8h UTC", "last Sat 22:00-06:00 UTC"),
        ("2026-12-05 22:00 for 8h UTC", night),
        ("2026-12-05T22:00/2026-12-06T06:00 UTC", night),
        ("2026-12-05T22:00:00Z/2026-12-06T06:00:00Z", night),
        ("2026-12-05T22:00Z/PT8H", night),
    ] {
        assert_eq!(read_window(text), read_window(meant), "{text}");
    }
    let two = "window \"always\": it leaves no time for another window";
    refuse_flags(&[night, "always"], &[], two);
    for (text, cause) in [
        ("none", "it can mean never, or no limit"),
        ("Sat 22:00 for ever UTC", "it does not say until when"),
        ("Sat,Sun 22:00 for 30h UTC", "a window of a day or more opens on one day"),
        ("2026-12-05T22:00+01:00/PT8H", "an interval needs one time zone"),
    ] {
        refuse_flags(&[text], &[], &format!("window {text:?}: {cause}"));
    }
}

#[test]
fn only_a_window_from_morning_to_morning_gets_a_warning() {
    for (text, warns) in [
        ("Sat 10:00-6:00 UTC", true),
        ("Sat 22:00-6:00 UTC", false),
        ("Sat 10:00-18:00 UTC", false),
        ("Sat 10:00-00:00 UTC", false),
    ] {
        assert_eq!(read_window(text).caution().is_some(), warns, "{text}");
    }
}

#[test]
fn a_reason_with_its_own_key_may_name_days() {
    for blackout in [
        "day: 2027-07-04, reason: July 4th",
        "from: 2027-07-03, until: 2027-07-04, reason: Sunday sale",
    ] {
        let slot = "{days: sat, from: '22:00', until: '06:00'}";
        let file = format!("{{zone: UTC, slots: [{slot}], blackouts: [{{{blackout}}}]}}");
        assert_eq!(Calendar::parse(&file).unwrap().blackouts.len(), 1);
    }
}

fn read_blackout(text: &str) -> Result<String, String> {
    let calendar = Calendar::from_flags(&texts(&["sat 22:00-06:00 UTC"]), &texts(&[text]), "UTC");
    calendar
        .map(|calendar| calendar.unwrap().blackouts[0].to_string())
        .map_err(|error| error.to_string())
}

fn refuse_blackout(text: &str, expect: &str) {
    assert_eq!(read_blackout(text).unwrap_err(), format!("blackout {text:?}: {expect}"));
}

#[test]
fn blackout_is_parsed_exactly_or_rejected() {
    for text in [
        "2026-12-24..2027-01-02 year end",
        "2026-12-24 .. 2027-01-02 year end",
        "2026-12-24 - 2027-01-02 year end",
        "2026-12-24 – 2027-01-02: year end",
        "2026-12-24–2027-01-02 - year end",
        "2026-12-24 to 2027-01-02 year end",
        "2026-12-24 until 2027-01-02, year end",
        "24 Dec 2026 - 2 Jan 2027 year end",
        "Dec 24, 2026 through Jan 2, 2027 year end",
        "Thu 2026-12-24 to Sat 2027-01-02 (year end)",
        "from 2026-12-24 to 2027-01-02 year end",
        "2026-12-24/2027-01-02 year end",
        "2026-12-24 -> 2027-01-02 year end",
        "2026-12-24 \u{2011} 2027-01-02 year end",
    ] {
        assert_eq!(
            read_blackout(text).as_deref(),
            Ok("2026-12-24 to 2027-01-02 (year end)"),
            "{text}"
        );
    }
    assert_eq!(read_blackout("2026-12-24").as_deref(), Ok("2026-12-24"));
    assert_eq!(
        read_blackout("2026-11-27 Black Friday").as_deref(),
        Ok("2026-11-27 (Black Friday)")
    );
    assert_eq!(
        read_blackout("2026-11-27 (full day of sales)").as_deref(),
        Ok("2026-11-27 (full day of sales)")
    );
    assert_eq!(read_blackout("2026-11-27 2nd try").as_deref(), Ok("2026-11-27 (2nd try)"));
    assert_eq!(
        read_blackout("2026-11-27 update to 4.18.30").as_deref(),
        Ok("2026-11-27 (update to 4.18.30)")
    );
}

#[test]
fn blackout_reason_that_looks_like_more_days_is_rejected() {
    let more = |text: &str, reason: &str| {
        let advice =
            "write the last day, as in 2026-12-24 - 2027-01-02, or put the reason in brackets";
        refuse_blackout(text, &format!("its reason {reason:?} looks like more days; {advice}"));
    };
    more("2026-12-24 2027-01-02", "2027-01-02");
    more("2026-12-24, 2026-12-27", "2026-12-27");
    more("2026-12-24 and 25", "and 25");
    more("2026-12-24 for 10 days", "for 10 days");
    more("2026-12-24 2w", "2w");
    more("2026-12-24 onwards", "onwards");
    more("2026-12-24 ten days", "ten days");
    more("2026-12-24 two weeks freeze", "two weeks freeze");
    more("2026-12-24 whole week", "whole week");
    more("2026-12-24 25th", "25th");
    more("2026-12-24 Fri Sat", "Fri Sat");
    more("2026-12-24 and the week after", "and the week after");
    more("2026-12-24 2.1. year end", "2.1. year end");
    more("2026-12-24 year end until 2 Jan 2027", "year end until 2 Jan 2027");
    more("2026-12-24 - 2026-12-27 - 2027-01-02", "2027-01-02");
}

#[test]
fn blackout_with_times_or_invalid_dates_is_rejected() {
    refuse_blackout("Fri 2026-12-24", "2026-12-24 is a Thursday; correct the day or the date");
    refuse_blackout(
        "2026-12-24 18:00 - 2026-12-26",
        "a blackout covers whole days; leave the times out",
    );
    refuse_blackout("2026-12-24T18:00", "a blackout covers whole days; leave the times out");
    let last = |word: &str| {
        format!(
            "{word:?} is not a date; write the last day as in 2027-01-02, or the reason without a \
             dash"
        )
    };
    refuse_blackout("2026-12-24 - fair", &last("fair"));
    refuse_blackout("2026-12-24 - 27", &last("27"));
    refuse_blackout("2026-12-24 until Jan 2", "Jan 2 has no year; write it as in 2026-12-24");
    refuse_blackout(
        "24.12.2026 - 02.01.2027",
        "24.12.2026 is not written year first; write 2026-12-24",
    );
    refuse_blackout(
        "2026-12-24 - 01/02/2027",
        "01/02/2027 is not written year first; write 2027-02-01 or 2027-01-02",
    );
    refuse_blackout(
        "2027-01-02..2026-12-24",
        "its last day, 2026-12-24, is before its first, 2027-01-02; swap them",
    );
    refuse_blackout(
        "christmas",
        "\"christmas\" is not a date; write it as in \"2026-12-24 - 2027-01-02 year end\"",
    );
}

#[test]
fn blackouts_alone_leave_all_other_days() {
    let calendar = Calendar::from_flags(&[], &texts(&["2026-12-24 year end"]), "Europe/Berlin")
        .unwrap()
        .unwrap();
    let expect = "{zone: Europe/Berlin, slots: [{days: daily, from: '00:00', until: '24:00'}], \
                  blackouts: [{day: 2026-12-24, reason: year end}]}";
    assert_eq!(Ok(calendar), Calendar::parse(expect));
    let shrunk = "{zone: UTC, slots: [{days: sat, from: '22:00', until: '06:00'}], blackouts: \
         [{day: 2026-12-24, reason: until 2027-01-02}]}";
    let error = Calendar::parse(shrunk).unwrap_err().to_string();
    assert!(
        error.starts_with(
            "the blackout of 2026-12-24: its reason \"until 2027-01-02\" looks like more days; "
        ),
        "{error}"
    );
}

fn refuse_flags(windows: &[&str], blackouts: &[&str], expect: &str) {
    let error =
        Calendar::from_flags(&texts(windows), &texts(blackouts), "UTC").unwrap_err().to_string();
    assert!(error.starts_with(expect), "{error}");
    assert!(error.contains("; "), "no advice: {error}");
}

#[test]
fn invalid_flags_are_rejected_and_named() {
    refuse_flags(
        &["Sat 22:00-06:00"],
        &[],
        "window \"Sat 22:00-06:00\" names no time zone; end one window with a zone",
    );
    refuse_flags(
        &["Sat 22:00-06:00 Europe/Berln"],
        &[],
        "there is no time zone Europe/Berln; did you mean Europe/Berlin?",
    );
    refuse_flags(
        &["Sat 22:00-06:00 PST"],
        &[],
        "there is no time zone PST; did you mean America/Los_Angeles?",
    );
    refuse_flags(
        &["Sat 22:00-06:00 UTC", "Sun 22:00-06:00 Europe/Berlin"],
        &[],
        "the windows are in UTC and in Europe/Berlin",
    );
}

#[test]
fn malformed_window_is_rejected_and_quoted() {
    let window = |text: &str, expect: &str| {
        refuse_flags(&[text], &[], &format!("window {text:?}: {expect}"));
    };
    window("Sat", "it has no time; write \"Sat,Sun 22:00-06:00 Europe/Berlin\"");
    window("tonight", "tonight is neither a day nor a time; write");
    window("Sat 22:00 UTC", "it does not say until when; write");
    window("Sat 22:00 06:00 UTC", "it does not say until when; write");
    window("Sat 22-06 UTC", "22-06 is not a time, as in 22:00 or 10pm; write");
    window("22:00-06:00 UTC", "it does not say on which days; write");
    window("Sat 25:00-06:00 UTC", "there is no time 25:00; times are 00:00 to 24:00");
    window(
        "Sat 22:00 - Sat 06:00 UTC",
        "it closes before it opens on sat; write 22:00-06:00 for a night",
    );
    window(
        "Fri 2026-12-05 22:00-06:00 UTC",
        "2026-12-05 is a Saturday; correct the day or the date",
    );
    window(
        "Sat 10:00-6:00am UTC",
        "one of its times has am or pm and the other doesn't; write both as in 22:00-06:00",
    );
    window("Sat 8:00-10:00pm UTC", "one of its times has am or pm and the other doesn't");
    window(
        "Sat 22:00-06:00, Sun 20:00-04:00 UTC",
        "it has more than one window; write one --window for each",
    );
    window(
        "12/05/2026 22:00-06:00 UTC",
        "12/05/2026 is not written year first; write 2026-05-12 or 2026-12-05",
    );
    window("cron 0 22 * * 8h UTC", "cron needs five fields and how long the window is open; write");
    window("2026-12-06 06:00..2026-12-05 22:00 UTC", "it closes at");
}
