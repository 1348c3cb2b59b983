//! The table of steps in a short plan and in a rehearsal's report.

use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::format::PushLine as _;
use crate::report::wrap::wrap;

/// Wider summaries would push their marks out of sight, even where nothing has to wrap.
const ALIGNED: usize = 72;

/// A summary is unreadable in fewer columns.
const NARROWEST: usize = 24;

pub struct StepRow {
    pub when: String,
    pub summary: String,
    pub mark: String,
}

/// A long summary wraps, since its end may say what reboots.
pub fn draw(text: &mut String, rows: &[StepRow], width: usize) {
    let widest = |cell: fn(&StepRow) -> &str| {
        let cells = rows.iter().map(|row| cell(row).chars().count());
        cells.max().unwrap_or(0)
    };
    let left = widest(|row| &row.when);
    let room = width.saturating_sub(left + widest(|row| &row.mark) + 6).max(NARROWEST);
    let middle = widest(|row| &row.summary).min(room).min(ALIGNED);
    for StepRow { when, summary, mark } in rows {
        let mut lines = wrap(summary, room, 2).into_iter();
        let first = lines.next().unwrap_or_default();
        text.line(format!("  {when:<left$}  {first:<middle$}  {mark}").trim_end());
        for line in lines {
            text.line(format!("  {:left$}  {line}", ""));
        }
    }
}

/// `Sat 2 Jan 22:05 CET`
pub fn day_and_time(at: Timestamp) -> String {
    let [date, clock] = [local_time::date(at), local_time::clock(at)];
    format!("{date} {clock:.5} {}", local_time::zone(at))
}
