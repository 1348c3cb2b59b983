//! Draws bars over the nights of a run. The idle time between them takes a narrow band.

use std::time::Duration;

use maud::{Html, html};
use windlass_activities::update::watch::Gap;
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::local_time;

use crate::page::scale::{TimeScale, TimeSpan, length, merged, percent};
use crate::page::text;
use crate::page::times::hour_and_minute;
use crate::page::widgets::NAME_WIDTH;

/// An idle time is compressed if it is longer than a sixth of the work, within these limits.
const SHORTEST_GAP: Duration = Duration::from_mins(20);
pub(super) const SHORTEST_DAY: Duration = Duration::from_hours(3);

/// A longer window is not shown whole.
const LONGEST_NIGHT: Duration = Duration::from_hours(24);

// In percent of the width.
const GAP_WIDTH: f64 = 2.0;
const THINNEST: f64 = 0.15;
const DAY_ROOM: f64 = 8.5;
const TICK_ROOM: f64 = 6.0;

const MOST_TICKS: f64 = 14.0;

pub(super) struct ChartRow {
    pub(super) label: String,
    /// When it started, and how long it took.
    pub(super) figures: [String; 2],
    /// Shown on pointing.
    pub(super) details: String,
    pub(super) is_held: bool,
    /// Each with its class in the stylesheet, the lowest first.
    pub(super) bars: Vec<(&'static str, TimeSpan)>,
}

pub(super) struct Chart<'a> {
    pub(super) rows: Vec<ChartRow>,
    pub(super) calendar: Option<&'a Calendar>,
    /// The times in which a watch saw nothing.
    pub(super) unseen: &'a [Gap],
    /// Whether to show all of each window with work, so that the unused part shows too.
    pub(super) whole_windows: bool,
}

impl Chart<'_> {
    pub(super) fn draw(&self) -> Html {
        let nights = self.nights();
        let (Some(first), Some(last)) = (nights.first(), nights.last()) else {
            return html! {};
        };
        let gaps = nights.windows(2).map(|pair| (pair[0].1, pair[1].0));
        let scale = TimeScale::with_gaps((first.0, last.1), gaps.collect(), GAP_WIDTH);
        let ticks = spaced(&scale, scale.ticks(MOST_TICKS), TICK_ROOM, 98.0);
        let days = spaced(&scale, nights.iter().map(|night| night.0), DAY_ROOM, 93.0);
        let x = |at: &Timestamp| percent(scale.x(*at));
        let bar = |class: &str, (from, until): TimeSpan| {
            let width = (scale.x(until) - scale.x(from)).max(THINNEST);
            html! { rect class=(class) x=(x(&from)) width=(percent(width)) height="100%" {} }
        };
        html! {
            div.card.chart {
                div.axis {
                    svg aria-hidden="true" {
                        @for day in &days {
                            text.date x=(x(day)) y="14" { (local_time::date(*day)) }
                        }
                        @for tick in &ticks {
                            text x=(x(tick)) y="28" { (hour_and_minute(*tick)) }
                        }
                    }
                }
                svg.backdrop aria-hidden="true" {
                    @for night in &nights {
                        @for (from, until) in self.windows(*night) {
                            (bar("window", (from.max(night.0), until.min(night.1))))
                        }
                    }
                    @for gap in &scale.gaps { (bar("idle", *gap)) }
                    @for gap in self.unseen.iter().filter(|gap| first.0 < gap.to && gap.from < last.1) {
                        (bar("unseen", (gap.from.max(first.0), gap.to.min(last.1))))
                    }
                    @for tick in &ticks { line.tick x1=(x(tick)) x2=(x(tick)) y1="0" y2="100%" {} }
                }
                ol {
                    @for row in &self.rows {
                        li.red[row.is_held] title=(text::shown(&row.details)) {
                            span.label { (text::line(&row.label, NAME_WIDTH)) }
                            @for figure in &row.figures { small { (figure) } }
                            svg aria-hidden="true" {
                                @for (class, span) in &row.bars { (bar(class, *span)) }
                            }
                        }
                    }
                }
            }
        }
    }

    /// The times that are drawn to scale, with a margin.
    fn nights(&self) -> Vec<TimeSpan> {
        let bars = self.rows.iter().flat_map(|row| &row.bars);
        let mut busy = merged(bars.map(|(_, span)| *span).collect(), Duration::ZERO);
        if self.whole_windows {
            let windows = busy.iter().flat_map(|span| self.windows(*span));
            let nights: Vec<TimeSpan> =
                windows.filter(|one| length(one) <= LONGEST_NIGHT).collect();
            busy = merged([busy, nights].concat(), Duration::ZERO);
        }
        let work: Duration = busy.iter().map(length).sum();
        let nights = merged(busy, (work / 6).clamp(SHORTEST_GAP, SHORTEST_DAY));
        let margin =
            |night: &TimeSpan| (length(night) / 50).clamp(SHORTEST_GAP / 40, SHORTEST_GAP / 3);
        let widen = |night: &TimeSpan| {
            let micros = i64::try_from(margin(night).as_micros()).unwrap_or_default();
            let from = Timestamp::from_micros(night.0.as_micros().saturating_sub(micros));
            (from, night.1.plus(margin(night)))
        };
        nights.iter().map(widen).collect()
    }

    /// The windows that overlap a span.
    fn windows(&self, (from, until): TimeSpan) -> Vec<TimeSpan> {
        let windows = self.calendar.into_iter().flat_map(|calendar| calendar.windows_from(from));
        let overlapping = windows.take_while(|window| window.begins < until);
        overlapping.map(|window| (window.begins, window.ends)).collect()
    }
}

/// The times whose labels have room, up to a position.
fn spaced(
    scale: &TimeScale,
    times: impl IntoIterator<Item = Timestamp>,
    room: f64,
    last: f64,
) -> Vec<Timestamp> {
    let mut free_from = 0.0;
    let has_room = |at: &Timestamp| {
        let x = scale.x(*at);
        let has_room = (free_from..last).contains(&x);
        if has_room {
            free_from = x + room;
        }
        has_room
    };
    times.into_iter().filter(has_room).collect()
}
