//! Renders a parsed calendar: its rule, the upcoming windows in local time, and every blackout.

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_activities::windows::{Blackout, Calendar, Placement, Window};
use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::format::{self, PushLine as _};

#[derive(PartialEq, Debug)]
enum CalendarRow<'a> {
    /// Work is allowed.
    Open(Window),
    /// A blackout, and how many of the shown windows it removes or shortens.
    Closed(&'a Blackout, usize),
}

/// A step that waits for its window.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Planned {
    /// The step, in a few words.
    pub step: String,
    /// Where it fits.
    pub placement: Placement,
}

/// A summary line, upcoming windows with their steps, all remaining blackouts, and a note if there
/// is no window. Shows more than `windows` if a step falls into a later one.
pub fn text(calendar: &Calendar, now: Timestamp, windows: usize, steps: &[Planned]) -> String {
    let mut text = format!("maintenance windows: {} ({})\n", calendar.summary(), calendar.zone);
    let rows = rows(calendar, now, windows, steps);
    let lines: Vec<[String; 3]> = rows.iter().map(|row| columns(calendar, now, row)).collect();
    let width =
        |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths = [width(0), width(1)];
    for ([when, length, remark], row) in lines.iter().zip(&rows) {
        let line = format!("  {when:<0$}  {length:>1$}  {remark}", widths[0], widths[1]);
        text.line(line.trim_end());
        for Planned { step, placement } in row.planned(steps) {
            let [from, latest] = [placement.begin_at, placement.latest_start]
                .map(|at| local_time::local(at).format("%a %H:%M"));
            text.line(format!("      {step}: from {from}, not after {latest}"));
        }
    }
    if let Err(error) = calendar.first_from(now) {
        text.line(format!("  {error}"));
    }
    text
}

impl CalendarRow<'_> {
    fn planned<'s>(&self, steps: &'s [Planned]) -> impl Iterator<Item = &'s Planned> {
        let window = match self {
            Self::Open(window) => Some(*window),
            Self::Closed(..) => None,
        };
        steps.iter().filter(move |planned| {
            window.is_some_and(|window| is_open(window, planned.placement.begin_at))
        })
    }
}

/// The next windows with their steps, and the blackouts, as JSON.
pub fn value(calendar: &Calendar, now: Timestamp, windows: usize, steps: &[Planned]) -> Value {
    let rows = rows(calendar, now, windows, steps);
    let open = rows.iter().filter_map(|row| match row {
        CalendarRow::Open(window) => Some(window_value(calendar, *window, now, steps)),
        CalendarRow::Closed(..) => None,
    });
    let closed = rows.iter().filter_map(|row| match row {
        CalendarRow::Closed(blackout, windows) => Some(json!({
            "first": blackout.first.to_string(),
            "last": blackout.last.to_string(),
            "reason": blackout.reason,
            "windows": windows,
        })),
        CalendarRow::Open(_) => None,
    });
    let open: Vec<Value> = open.collect();
    let closed: Vec<Value> = closed.collect();
    json!({"zone": calendar.zone, "windows": open, "blackouts": closed})
}

pub(super) fn window_value(
    calendar: &Calendar,
    window: Window,
    now: Timestamp,
    steps: &[Planned],
) -> Value {
    let row = CalendarRow::Open(window);
    json!({
        "begins": format::rfc3339(window.begins),
        "ends": format::rfc3339(window.ends),
        "local_begins": calendar.local(window.begins).to_rfc3339(),
        "local_ends": calendar.local(window.ends).to_rfc3339(),
        "seconds": window.ends.since(window.begins).as_secs(),
        "open": is_open(window, now),
        "steps": row.planned(steps).map(planned_value).collect::<Vec<_>>(),
    })
}

fn planned_value(planned: &Planned) -> Value {
    let Placement { begin_at, latest_start, .. } = planned.placement;
    json!({
        "step": planned.step,
        "begin_at": format::rfc3339(begin_at),
        "latest_start": format::rfc3339(latest_start),
    })
}

fn rows<'a>(
    calendar: &'a Calendar,
    now: Timestamp,
    windows: usize,
    steps: &[Planned],
) -> Vec<CalendarRow<'a>> {
    let mut rows = Vec::new();
    let mut open = 0;
    let last = steps.iter().map(|planned| planned.placement.begin_at).max();
    for entry in calendar.agenda(now) {
        match (entry.blackout, rows.last_mut()) {
            (Some(blackout), Some(CalendarRow::Closed(last, count))) if *last == blackout => {
                *count += 1;
            }
            (Some(blackout), _) => rows.push(CalendarRow::Closed(blackout, 1)),
            (None, _) if open >= windows && last.is_none_or(|last| last < entry.window.begins) => {
                break;
            }
            (None, _) => {
                open += 1;
                rows.push(CalendarRow::Open(entry.window));
            }
        }
    }
    // Show all, so the user can verify the parsed dates.
    let today = calendar.local(now).date_naive();
    let is_shown = |rows: &[CalendarRow], blackout: &Blackout| {
        rows.iter().any(|row| matches!(row, CalendarRow::Closed(shown, _) if *shown == blackout))
    };
    for blackout in calendar.blackouts.iter().filter(|blackout| blackout.last >= today) {
        if !is_shown(&rows, blackout) {
            rows.push(CalendarRow::Closed(blackout, 0));
        }
    }
    rows.sort_by_key(|row| match row {
        CalendarRow::Open(window) => calendar.local(window.begins).naive_local(),
        CalendarRow::Closed(blackout, _) => blackout.first.into(),
    });
    rows
}

/// When, how long, and a remark.
fn columns(calendar: &Calendar, now: Timestamp, row: &CalendarRow) -> [String; 3] {
    match row {
        CalendarRow::Open(window) => {
            let begins = local_time::local(window.begins);
            let ends = local_time::local(window.ends);
            // After six days a weekday name is ambiguous.
            let end =
                if ends - begins < TimeDelta::days(6) { "%a %H:%M" } else { "%a %Y-%m-%d %H:%M" };
            let local = format!(
                "{} to {} {}",
                begins.format("%a %Y-%m-%d %H:%M"),
                ends.format(end),
                local_time::zone(window.ends)
            );
            let length = format::duration(window.ends.since(window.begins));
            let open = is_open(*window, now)
                .then(|| format!("open now, {} left", format::duration(window.ends.since(now))));
            let offsets = |at| (*calendar.local(at).offset(), *local_time::local(at).offset());
            let change = (offsets(window.begins) != offsets(window.ends))
                .then(|| "clocks change".to_owned());
            let remark = [open, change].into_iter().flatten().collect::<Vec<_>>().join("; ");
            [local, length, remark]
        }
        CalendarRow::Closed(blackout, windows) => {
            let days = blackout.days("%a %Y-%m-%d");
            let length = blackout.length_in_days().map_or_default(|it| format!("{it} d"));
            let reason = if blackout.reason.is_empty() {
                String::new()
            } else {
                format!(": {}", blackout.reason)
            };
            let cut = if *windows == 0 {
                String::new()
            } else {
                format!("; {} cut", format::count(*windows, "window"))
            };
            [days, length, format!("no work{reason}{cut}")]
        }
    }
}

fn is_open(window: Window, now: Timestamp) -> bool {
    window.begins <= now && now < window.ends
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;

    use super::*;

    fn at(text: &str) -> Timestamp {
        DateTime::parse_from_rfc3339(text).unwrap().to_utc().into()
    }

    fn calendar(windows: &[&str], blackouts: &[&str]) -> Calendar {
        let texts = |flags: &[&str]| flags.iter().map(|&flag| flag.to_owned()).collect::<Vec<_>>();
        Calendar::from_flags(&texts(windows), &texts(blackouts), "UTC").unwrap().unwrap()
    }

    #[test]
    fn windows_ahead() {
        let windows = ["Sat,Sun 22:00-06:00 Europe/Berlin", "2026-12-22 18:00..2026-12-24 18:00"];
        let blackouts = ["2026-12-24..2027-01-02 year end", "2026-12-13 fair", "2026-12-20"];
        let calendar = calendar(&windows, &blackouts);
        insta::assert_snapshot!(text(&calendar, at("2026-12-06T01:30:00Z"), 8, &[]));
    }

    /// Three pools, one after the other, each in the first window that has room for it.
    fn planned(calendar: &Calendar, from: &str) -> Vec<Planned> {
        let mut now = at(from);
        let place = |(pool, hours): (&str, u64)| {
            let need = std::time::Duration::from_secs(hours * 3600);
            let placement = calendar.place(now, need).unwrap();
            now = placement.begin_at.plus(need);
            Planned { step: format!("unpause {pool}"), placement }
        };
        [("infra", 3), ("canary", 4), ("worker", 5)].map(place).into()
    }

    /// Catches: a freeze misparsed as only its first day is never shown.
    #[test]
    fn every_blackout_ahead_is_shown() {
        let blackouts = [
            "2026-12-24 - 2027-01-02 year end",
            "2026-12-09 audit",
            "2026-11-27 over",
            "2027-03-01",
        ];
        let calendar = calendar(&["Sat 22:00-06:00 EST"], &blackouts);
        insta::assert_snapshot!(text(&calendar, at("2026-12-06T12:00:00Z"), 1, &[]));
    }

    #[test]
    fn steps_in_their_windows() {
        let calendar =
            calendar(&["Sat 22:00-06:00 Europe/Berlin"], &["2026-12-12..2026-12-13 fair"]);
        let now = "2026-12-06T01:30:00Z";
        insta::assert_snapshot!(text(&calendar, at(now), 2, &planned(&calendar, now)));
    }

    #[test]
    fn windows_across_a_dst_change() {
        let mut all = String::new();
        for (zone, now) in [
            ("Europe/Berlin", "2026-03-26T12:00:00Z"),
            ("Europe/Berlin", "2026-10-22T12:00:00Z"),
            ("America/New_York", "2026-03-06T12:00:00Z"),
            ("America/New_York", "2026-10-30T12:00:00Z"),
            ("Australia/Lord_Howe", "2026-10-01T12:00:00Z"),
            ("Australia/Lord_Howe", "2026-04-02T12:00:00Z"),
        ] {
            all.push_str(&text(
                &calendar(&[&format!("Sat 22:00-06:00 {zone}")], &[]),
                at(now),
                2,
                &[],
            ));
        }
        insta::assert_snapshot!(all);
    }

    #[test]
    fn nothing_ahead_and_always_open() {
        let over = calendar(&["2026-12-05 22:00..2026-12-06 06:00 Europe/Berlin"], &[]);
        let frozen = calendar(
            &["2026-12-25 22:00..2026-12-26 06:00 Europe/Berlin"],
            &["2026-12-24..2027-01-02 year end"],
        );
        let always = calendar(&["daily 00:00-24:00 UTC"], &[]);
        let now = at("2026-12-07T12:00:00Z");
        let all = [&over, &frozen, &always].map(|calendar| text(calendar, now, 4, &[])).concat();
        insta::assert_snapshot!(all);
    }

    #[test]
    fn renders_as_json() {
        let calendar = calendar(&["Sat 22:00-06:00 Europe/Berlin"], &["2026-12-12 fair"]);
        let value = value(
            &calendar,
            at("2026-12-06T01:30:00Z"),
            2,
            &planned(&calendar, "2026-12-06T01:30:00Z"),
        );
        insta::assert_snapshot!(serde_json::to_string_pretty(&value).unwrap());
    }
}
