//! Draws the timeline. Bars are SVG, because the content security policy allows no inline style.

use std::time::Duration;

use maud::{Html, html};
use windlass_engine::{Record, Timestamp};
use windlass_history::report::cause::rough;
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::report::format;
use windlass_history::report::run_details::RunDetails;
use windlass_history::run::model::RunModel;
use windlass_runner::Failure;

use super::fleet;
use super::rows::{self, RowKind, TimelineRow};
use crate::page::scale::{TimeScale, TimeSpan, length, merged, percent};
use crate::page::times::{ClusterTime, day, hour_and_minute};
use crate::page::{text, widgets};
use crate::params::Params;

const PER_PAGE: usize = 150;
const EXPECTED_ROWS: usize = 100;
const FOLDED_LISTED: usize = 12;
const RETRIES_DRAWN: usize = 20;
const LABEL_WIDTH: usize = 300;

/// An instant step still gets a mark of this width, in percent.
const THINNEST: f64 = 0.5;

/// Labels on the axis keep this distance, in percent.
const LABEL_ROOM: f64 = 13.0;

const MOST_TICKS: f64 = 7.0;

/// A shorter idle time is never compressed.
const SHORTEST_GAP: Duration = Duration::from_mins(5);

/// Wide enough to write a gap's length in.
const GAP_WIDTH: f64 = 9.0;

struct TimelineChart<'a> {
    time: &'a ClusterTime,
    scale: TimeScale,
    /// `None` if the present is not on this page.
    now: Option<Timestamp>,
    /// An export has no links, and leaves nothing out.
    is_export: bool,
}

/// The latest rows and those to come, or an earlier page.
pub(in crate::page) fn tab(
    time: &ClusterTime,
    details: &RunDetails<'_>,
    records: &[Record],
    clusters: &[ClusterRun],
    query: &Params,
) -> Result<Html, Failure> {
    let run = details.run;
    let past = fleet::past(run, records, clusters, run.view.ended_at.unwrap_or(time.now));
    let until = widgets::number(query, "until")?.unwrap_or(usize::MAX);
    let end = until.max(1).min(past.len());
    let first = end.saturating_sub(PER_PAGE);
    let is_latest = end == past.len();
    let future = match &details.fleet {
        _ if !is_latest => Vec::new(),
        Some(table) => fleet::future(table),
        None => rows::future(run, time.now),
    };
    let expected = future.iter().take(EXPECTED_ROWS);
    let shown: Vec<&TimelineRow> = past[first..end].iter().chain(expected).collect();
    let chart = TimelineChart {
        time,
        scale: scale_of(&shown),
        now: (is_latest && run.view.ended_at.is_none()).then_some(time.now),
        is_export: false,
    };
    let links = [
        ("Earlier", (first > 0).then(|| format!("?until={first}"))),
        ("Later", (!is_latest).then(|| format!("?until={}", end + PER_PAGE))),
    ];
    let all = format::count(past.len() + future.len(), "row");
    Ok(html! { (chart.draw(&shown)) (widgets::pager(&format!("{} of {all}", shown.len()), links)) })
}

/// Every row up to the run's last event.
pub(in crate::page) fn whole(
    time: &ClusterTime,
    run: &RunModel,
    records: &[Record],
    clusters: &[ClusterRun],
) -> Html {
    let past = fleet::past(run, records, clusters, time.now);
    let shown: Vec<&TimelineRow> = past.iter().collect();
    let chart = TimelineChart { time, scale: scale_of(&shown), now: None, is_export: true };
    chart.draw(&shown)
}

impl TimelineChart<'_> {
    fn draw(&self, rows: &[&TimelineRow]) -> Html {
        let days: Vec<String> = rows.iter().map(|row| day(row.span.0)).collect();
        let first_expected = rows.iter().position(|row| row.is_expected);
        let ticks = self.ticks();
        html! {
            (legend())
            div #timeline.card.timeline {
                div.axis { (self.axis(&ticks)) }
                (self.backdrop(&ticks))
                ol {
                    @for (index, row) in rows.iter().enumerate() {
                        @if Some(index) == first_expected {
                            li #expected.day { "Still to come · " (days[index]) }
                        } @else if index == 0 || days[index] != days[index - 1] {
                            li.day { (days[index]) }
                        }
                        (self.row(row))
                    }
                }
            }
        }
    }

    /// The ticks whose labels have room.
    fn ticks(&self) -> Vec<Timestamp> {
        let gaps = self.scale.gaps.iter().map(|gap| self.middle(gap));
        let mut taken: Vec<f64> = gaps.chain(self.now.map(|now| self.scale.x(now))).collect();
        let mut ticks = self.scale.ticks(MOST_TICKS);
        ticks.retain(|tick| {
            let x = self.scale.x(*tick);
            let is_free = |other: &f64| (x - other).abs() >= LABEL_ROOM;
            let has_room = (4.0..96.0).contains(&x) && taken.iter().all(is_free);
            taken.extend(has_room.then_some(x));
            has_room
        });
        ticks
    }

    /// The gaps whose length overlaps no neighbour. Their rows have it, too.
    fn labelled_gaps(&self) -> Vec<&TimeSpan> {
        let is_wide = |gap: &&TimeSpan| self.width(**gap) > GAP_WIDTH * 0.7;
        let mut gaps: Vec<&TimeSpan> = self.scale.gaps.iter().filter(is_wide).collect();
        gaps.dedup_by(|gap, kept| self.middle(gap) - self.middle(kept) < LABEL_ROOM);
        gaps
    }

    fn axis(&self, ticks: &[Timestamp]) -> Html {
        html! {
            svg aria-hidden="true" {
                @for gap in self.labelled_gaps() {
                    text.idle x=(percent(self.middle(gap))) y="27" { (gap_length(length(gap))) }
                }
                @for tick in ticks {
                    text x=(percent(self.scale.x(*tick))) y="27" { (hour_and_minute(*tick)) }
                }
                @if let Some(now) = self.now {
                    text.now x=(percent(self.scale.x(now))) y="14" { "now" }
                }
            }
        }
    }

    fn backdrop(&self, ticks: &[Timestamp]) -> Html {
        let line = |class: &str, at: Timestamp| {
            let x = percent(self.scale.x(at));
            html! { line class=(class) x1=(x) x2=(x) y1="0" y2="100%" {} }
        };
        html! {
            svg.backdrop aria-hidden="true" {
                @for gap in &self.scale.gaps { (self.bar("idle", *gap)) }
                @for tick in ticks { (line("tick", *tick)) }
                @if let Some(now) = self.now { (line("now", now)) }
            }
        }
    }

    fn row(&self, row: &TimelineRow) -> Html {
        let (start, _) = row.span;
        let (word, colour) = row.state;
        let took = length(&row.span);
        let class = if row.kind == RowKind::Wait { "wait" } else { "real" };
        html! {
            li.(colour).open[row.is_open].expected[row.is_expected] id=(row.id) {
                time datetime=(start) { (hour_and_minute(start)) }
                div.what {
                    (self.label(row))
                    @if !row.retries.is_empty() {
                        span.tag.red { (format::count(row.retries.len(), "failed attempt")) }
                    }
                    @if !word.is_empty() { span.word { (word) } }
                }
                small {
                    @if row.is_open && !self.is_export {
                        (self.time.age(start))
                    } @else if took.as_secs() > u64::from(row.is_expected) {
                        @if row.is_expected { "~ " } (rough(took))
                    }
                }
                svg aria-hidden="true" {
                    @if let Some(planned) = row.planned {
                        title { "planned: " (rough(planned)) }
                        (self.bar("plan", (start, start.plus(planned))))
                    }
                    (self.bar(class, row.span))
                    @for retry in row.retries.iter().rev().take(RETRIES_DRAWN) {
                        (self.bar("retry", *retry))
                    }
                }
            }
        }
    }

    fn label(&self, row: &TimelineRow) -> Html {
        let label = text::line(&row.label, LABEL_WIDTH);
        let listed = if self.is_export { usize::MAX } else { FOLDED_LISTED };
        html! {
            @if !row.folded.is_empty() {
                details {
                    summary data-nav { (row.folded.len() + 1) " quick reads" }
                    p { (label) }
                    @for more in row.folded.iter().take(listed) {
                        p { (text::line(more, LABEL_WIDTH)) }
                    }
                    @if row.folded.len() > listed {
                        p { "and " (row.folded.len() - listed) " more, listed in the history" }
                    }
                }
            } @else if let Some(step) = row.step.filter(|_| !self.is_export) {
                a.label href={ "logbook?step=" (step.0) } title=(label) data-nav { (label) }
            } @else {
                span.label title=(label) { (label) }
            }
        }
    }

    fn bar(&self, class: &str, span: TimeSpan) -> Html {
        let width = self.width(span).max(THINNEST);
        let x = self.scale.x(span.0).min(100.0 - width);
        html! { rect class=(class) x=(percent(x)) width=(percent(width)) height="100%" {} }
    }

    fn width(&self, (from, until): TimeSpan) -> f64 {
        self.scale.x(until) - self.scale.x(from)
    }

    fn middle(&self, (from, until): &TimeSpan) -> f64 {
        f64::midpoint(self.scale.x(*from), self.scale.x(*until))
    }
}

fn legend() -> Html {
    let keys = [
        ("plan", "planned"),
        ("green", "done"),
        ("blue", "running"),
        ("red", "failed attempt"),
        ("violet wait", "wait"),
        ("amber wait", "gate"),
        ("idle", "idle time, compressed"),
    ];
    html! { ul.legend { @for (class, word) in keys { li class=(class) { (word) } } } }
}

/// Short enough for a gap: minutes are left out of ten hours or more.
fn gap_length(length: Duration) -> String {
    let seconds = length.as_secs();
    let unit = if seconds < 10 * 3600 { 60 } else { 3600 };
    format::duration(Duration::from_secs(seconds - seconds % unit))
}

fn scale_of(rows: &[&TimelineRow]) -> TimeScale {
    let first = rows.iter().map(|row| row.span.0).min().unwrap_or_default();
    let last = rows.iter().map(|row| row.span.1).max().unwrap_or_default();
    let mut gaps = idle(rows, (first, last));
    let busy = last.since(first).saturating_sub(gaps.iter().map(length).sum());
    gaps.retain(|gap| length(gap) > SHORTEST_GAP.max(busy / 6));
    TimeScale::with_gaps((first, last), gaps, GAP_WIDTH)
}

/// The parts of `whole` in which no step works, or the run is parked.
fn idle(rows: &[&TimelineRow], whole: TimeSpan) -> Vec<TimeSpan> {
    let spans = |kinds: &[RowKind]| {
        let rows = rows.iter().filter(|row| kinds.contains(&row.kind));
        rows.map(|row| row.span).collect::<Vec<_>>()
    };
    let mut idle = spans(&[RowKind::Parked]);
    let mut from = whole.0;
    for busy in merged(spans(&[RowKind::Work, RowKind::Read]), Duration::ZERO) {
        idle.push((from, busy.0));
        from = busy.1;
    }
    idle.push((from, whole.1));
    idle.retain(|(from, until)| from < until);
    merged(idle, Duration::ZERO)
}
