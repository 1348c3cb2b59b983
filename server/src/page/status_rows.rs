//! The rows of `windlass status`. They are all that a page says about a run's state and needs.

use maud::{Html, html};
use windlass_history::report::format::count;
use windlass_history::report::status::StatusRow;

use super::text;

/// How much of a row is shown.
#[derive(Clone, Copy)]
pub(super) struct RowRoom {
    lines: usize,
    width: usize,
}

/// On the run's own page.
pub(super) const WHOLE: RowRoom = RowRoom { lines: 100, width: usize::MAX };

/// On a page with many runs.
pub(super) const BRIEF: RowRoom = RowRoom { lines: 4, width: 400 };

/// Leaves out the lines that the `headline` above them has.
pub(super) fn list(mut rows: Vec<StatusRow>, headline: &str, room: RowRoom) -> Html {
    for row in &mut rows {
        row.lines.retain(|line| !headline.contains(line.as_str()));
    }
    rows.retain(|row| !row.lines.is_empty());
    html! {
        dl.gate-facts.status {
            @for row in &rows {
                dt { (row.name) }
                @for line in row.lines.iter().take(room.lines) {
                    dd.grave[row.is_warning] { (text::line(line, room.width)) }
                }
                @if row.lines.len() > room.lines {
                    dd { "and " (count(row.lines.len() - room.lines, "more line")) }
                }
            }
        }
    }
}
