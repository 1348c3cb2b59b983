//! The judge's hours and the product's calendar share no code, so each checks the other.

use chrono::TimeDelta;
use serde_json::json;
use windlass_activities::windows::Calendar;
use windlass_judge::Hours;

use super::case::hour;

#[test]
fn both_agree_on_every_half_hour_of_a_quarter_with_a_change_of_the_clocks() {
    let crons = [
        "30 22 * * 6",
        "0 1,13 1-7,L */2 *",
        "0 20 10 * MON-WED",
        "0 4-23/6 */10 MAR-APR FRI-SUN",
        "0 22 * * SAT#2,5L",
    ];
    let crons = crons.map(|cron| json!({"slots": [{"cron": cron, "for": "3h30m"}]}));
    let others = [
        json!({"slots": [{"days": ["sat", "sun"], "from": "22:00", "until": "06:00"}]}),
        json!({"slots": [{"days": ["tue"], "from": "00:00", "until": "24:00"}]}),
        json!({"once": [{"from": "2026-03-28T23:30", "until": "2026-03-30T02:30"}]}),
    ];
    let limits = [
        json!({"weeks": "odd"}),
        json!({"weeks": "even"}),
        json!({"of_month": ["second", "last"]}),
        json!({"of_month": ["fifth"]}),
        json!({"dates": ["2026-03-15", "2026-04-18"]}),
    ];
    let limited = limits.map(|only| {
        let slot = json!({"days": ["sun"], "from": "22:00", "until": "06:00", "only": only});
        json!({"slots": [slot]})
    });
    for mut written in crons.into_iter().chain(others).chain(limited) {
        written["zone"] = json!("Europe/Berlin");
        written["blackouts"] = json!([
            {"day": "2026-03-08"},
            {"from": "2026-04-03", "until": "2026-04-07"},
            {"day": "last 2 days of month", "from": "2026-04-01"},
            {"day": "first day of month"},
        ]);
        let calendar: Calendar = serde_json::from_value(written.clone()).unwrap();
        let hours = Hours::read(&serde_json::to_value(&calendar).unwrap()).unwrap();
        let windows = calendar.windows_from(hour(0).into());
        let end = hour(24 * 92);
        let windows: Vec<_> = windows.take_while(|it| it.begins < end.into()).collect();
        assert!(!windows.is_empty(), "{written}");
        for half in 0..48 * 92 {
            let at = hour(0) + TimeDelta::minutes(30 * half);
            let mut all = windows.iter();
            let is_open = all.any(|window| (window.begins..window.ends).contains(&at.into()));
            assert_eq!(hours.is_open(at), is_open, "{written} at {at}");
        }
    }
}

#[test]
fn a_schedule_that_the_judge_does_not_know_is_refused() {
    let calendar = json!({"zone": "UTC", "slots": [{"cron": "0 22 15W * *", "for": "1h"}]});
    assert!(Hours::read(&calendar).unwrap_err().contains("15W"));
}
