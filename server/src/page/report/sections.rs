//! What the cluster did: an overview of the nights, then a chart for each hop and each pool.

use std::time::Duration;

use maud::{Html, html};
use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_history::local_time;
use windlass_history::report::cause::rough;
use windlass_history::report::cluster_history::{
    ClusterHistory, Hop, Moment, NodeUpdate, OperatorUpdate, PoolUpdate,
};
use windlass_history::report::format;
use windlass_history::report::setbacks::Setback;

use super::chart::{Chart, ChartRow, SHORTEST_DAY};
use crate::page::scale::{TimeSpan, length, merged};
use crate::page::text;
use crate::page::times::hour_and_minute;

/// The slowest operators of a hop get a row each, as do those that were held up.
const OPERATOR_ROWS: usize = 8;

/// The overview joins nodes that follow each other within this time.
const SAME_BAR: Duration = Duration::from_mins(3);

/// The most rows of one chart, which keeps a page bounded.
const MOST_ROWS: usize = 2000;

const STAGES: [(&str, &str); 4] =
    [("violet", "operator"), ("blue", "drain"), ("plain", "update"), ("green", "reboot")];

pub(super) struct Sections<'a> {
    pub(super) history: &'a ClusterHistory,
    pub(super) setbacks: &'a [Setback],
    pub(super) calendar: Option<&'a Calendar>,
    /// Where the bars of unfinished work end.
    pub(super) now: Timestamp,
}

impl Sections<'_> {
    pub(super) fn draw(&self) -> Html {
        let history = self.history;
        let hops = (1..).zip(&history.hops).filter(|(_, hop)| !hop.operators.is_empty());
        html! {
            section {
                h2 { "Overview" }
                p.caption {
                    @if let Some(calendar) = self.calendar {
                        "Windows: " (text::shown(&calendar.summary()))
                        " in " (text::shown(&calendar.zone)) ". "
                    }
                    "Times are in " (local_time::zone_name()) ". A row has its start and its length. "
                    "Grey bands stand for idle time."
                }
                (self.legend(&[("violet", "control plane"), ("green", "nodes under way")]))
                (self.chart(self.overview(), true))
            }
            (self.holds())
            @for (number, hop) in hops {
                section {
                    h2 { "Hop " (number) " · " (text::shown(&hop.title())) }
                    p.caption { (text::shown(&hop.summary())) }
                    (self.legend(&STAGES))
                    (self.chart(self.hop_rows(hop), false))
                }
            }
            @for pool in self.pools_after_hops() {
                section {
                    h2 { "Pool " (text::shown(&pool.pool)) }
                    p.caption { (text::shown(&history.pool_summary(pool))) }
                    (self.legend(&STAGES[1..]))
                    @for rows in self.nights_of(pool) { (self.chart(rows, false)) }
                }
            }
        }
    }

    fn chart(&self, mut rows: Vec<ChartRow>, whole_windows: bool) -> Html {
        let more = rows.len().saturating_sub(MOST_ROWS);
        rows.truncate(MOST_ROWS);
        let chart = Chart {
            rows,
            calendar: self.calendar,
            unseen: &self.history.watch.gaps,
            whole_windows,
        };
        html! {
            (chart.draw())
            @if more > 0 { p.more { (more) " more are in " code { "windlass history --nodes" } } }
        }
    }

    fn legend(&self, keys: &[(&str, &str)]) -> Html {
        html! {
            ul.legend {
                @for (class, word) in keys { li class=(class) { (word) } }
                li.red { "held up" }
                @if !self.history.watch.gaps.is_empty() { li.unseen { "not seen" } }
                @if self.calendar.is_some() { li.window { "window" } }
            }
        }
    }

    /// The hop during which a pool rolled out from start to end, as that of the control plane does.
    fn hop_of(&self, pool: &PoolUpdate) -> Option<&Hop> {
        let is_inside = |hop: &&Hop| {
            let (from, until) = self.hop_span(hop);
            from <= pool.started_at && pool.completed_at.unwrap_or(self.now) <= until
        };
        self.history.hops.iter().find(is_inside)
    }

    fn pools_after_hops(&self) -> impl Iterator<Item = &PoolUpdate> {
        let pools = self.history.pools.iter();
        pools.filter(|pool| self.hop_of(pool).is_none())
    }

    fn hop_span(&self, hop: &Hop) -> TimeSpan {
        (hop.started_at, hop.completed_at.unwrap_or(self.now))
    }

    fn overview(&self) -> Vec<ChartRow> {
        let hops = self.history.hops.iter().map(|hop| ChartRow {
            label: format!("control plane to {}", hop.version),
            figures: [hour_and_minute(hop.started_at), took(hop.took())],
            details: hop.summary(),
            is_held: false,
            bars: vec![("violet", self.hop_span(hop))],
        });
        let pools = self.pools_after_hops().map(|pool| {
            let nodes: Vec<ChartRow> =
                self.history.nodes_of(pool).map(|one| self.node(one)).collect();
            let spans = |held_only: bool| {
                let rows = nodes.iter().filter(|row| row.is_held || !held_only);
                let spans = rows.filter_map(|row| Some(row.bars.first()?.1));
                merged(spans.collect(), SAME_BAR)
            };
            let work = spans(false);
            let is_timed = self.history.timed_nodes(pool).len() == nodes.len();
            let length = is_timed.then(|| work.iter().map(length).sum()).or(pool.took());
            let work = work.into_iter().map(|span| ("green", span));
            ChartRow {
                label: format!("pool {}, {}", pool.pool, format::count(nodes.len(), "node")),
                figures: [hour_and_minute(pool.started_at), took(length)],
                details: self.history.pool_summary(pool),
                is_held: false,
                bars: work.chain(spans(true).into_iter().map(|span| ("red", span))).collect(),
            }
        });
        let mut rows: Vec<ChartRow> = hops.chain(pools).collect();
        rows.sort_by_key(|row| row.bars.first().map(|(_, span)| span.0));
        rows
    }

    /// A pool's rows, split where it rested.
    fn nights_of(&self, pool: &PoolUpdate) -> Vec<Vec<ChartRow>> {
        let mut nights: Vec<Vec<ChartRow>> = Vec::new();
        let mut busy_until = Timestamp::default();
        for one in self.history.nodes_of(pool) {
            let (from, until) = self.node_span(one);
            match nights.last_mut() {
                Some(night) if from.since(busy_until) < SHORTEST_DAY => night.push(self.node(one)),
                Some(_) | None => nights.push(vec![self.node(one)]),
            }
            busy_until = busy_until.max(until);
        }
        nights
    }

    fn node_span(&self, one: &NodeUpdate) -> TimeSpan {
        let last = one.moments().last().filter(|_| one.is_done);
        let [from, until] =
            [one.moments().next(), last].map(|end| end.map_or(self.now, |end| end.at));
        (from, until)
    }

    fn hop_rows(&self, hop: &Hop) -> Vec<ChartRow> {
        let mut lengths: Vec<_> = hop.operators.iter().map(OperatorUpdate::took).collect();
        lengths.sort_unstable();
        let quick = lengths.iter().rev().nth(OPERATOR_ROWS).copied();
        let is_quick = |one: &&OperatorUpdate| {
            one.ended.is_some() && one.holds.is_empty() && Some(one.took()) <= quick
        };
        let (quick, others): (Vec<_>, Vec<_>) = hop.operators.iter().partition(is_quick);
        let mut rows: Vec<ChartRow> = others.iter().map(|one| self.operator(one, hop)).collect();
        if !quick.is_empty() {
            let names: Vec<&str> = quick.iter().map(|one| one.operator.as_str()).collect();
            rows.push(ChartRow {
                label: format::count(quick.len(), "other operator"),
                figures: Default::default(),
                details: names.join(", "),
                is_held: false,
                bars: quick.iter().flat_map(|one| self.operator(one, hop).bars).collect(),
            });
        }
        let pools = self.history.pools.iter();
        let pools = pools.filter(|pool| self.hop_of(pool) == Some(hop));
        rows.extend(pools.flat_map(|pool| self.history.nodes_of(pool).map(|one| self.node(one))));
        rows
    }

    fn operator(&self, one: &OperatorUpdate, hop: &Hop) -> ChartRow {
        let until = one.ended.map_or(self.hop_span(hop).1, |ended| ended.at);
        let from = one.started.map_or(until, |started| started.at);
        let class = if one.holds.is_empty() { "violet" } else { "red" };
        ChartRow {
            label: one.operator.clone(),
            figures: [hour_and_minute(from), took(one.took())],
            details: details(&[("started", one.started), ("ended", one.ended)], &one.holds),
            is_held: !one.holds.is_empty(),
            bars: vec![(class, (from, until))],
        }
    }

    fn node(&self, one: &NodeUpdate) -> ChartRow {
        let (from, until) = self.node_span(one);
        // A stage whose end was missed is not drawn; one that is still under way is.
        let stage = |begin: Option<Moment>, end: Option<Moment>| {
            let is_under_way = !one.is_done && begin == one.moments().last();
            Some((begin?.at, end.map(|end| end.at).or(is_under_way.then_some(until))?))
        };
        let mut stages =
            [("blue", stage(one.started, one.drained)), ("green", stage(one.down, one.back))];
        let is_held = !one.holds.is_empty();
        let longest = stages.iter_mut().max_by_key(|(_, span)| span.as_ref().map(length));
        if let Some((class, _)) = longest.filter(|_| is_held) {
            *class = "red";
        }
        let whole = (if from == until { "green" } else { "plain" }, (from, until));
        let stages = stages.into_iter().filter_map(|(class, span)| Some((class, span?)));
        let times = [
            ("cordoned", one.started),
            ("drained", one.drained),
            ("down", one.down),
            ("back", one.back),
            ("uncordoned", one.uncordoned),
        ];
        ChartRow {
            label: one.node.clone(),
            figures: [hour_and_minute(from), took(one.took())],
            details: format!("{}\n{}", one.node, details(&times, &one.holds)),
            is_held,
            bars: std::iter::once(whole).chain(stages).collect(),
        }
    }

    pub(super) fn holds(&self) -> Html {
        html! {
            @if !self.setbacks.is_empty() {
                section {
                    h2 { "What held it up" }
                    dl.card.facts.holds {
                        @for one in self.setbacks {
                            dt { (took(one.took)) }
                            dd {
                                (one.kind) " " b { (text::shown(&one.name)) }
                                " " (text::shown(&one.what))
                            }
                        }
                    }
                }
            }
        }
    }
}

fn took(length: Option<Duration>) -> String {
    length.map_or_else(|| "–".to_owned(), rough)
}

/// A line for each known time, and for each cause of delay.
fn details(times: &[(&str, Option<Moment>)], holds: &[String]) -> String {
    let line = |(name, moment): &(&str, Option<Moment>)| {
        let Moment { at, is_seen } = (*moment)?;
        let seen = if is_seen { " (as seen by windlass)" } else { "" };
        Some(format!("{name} {} {}{seen}", local_time::day(at), local_time::clock(at)))
    };
    let lines: Vec<String> = times.iter().filter_map(line).chain(holds.to_vec()).collect();
    lines.join("\n")
}
