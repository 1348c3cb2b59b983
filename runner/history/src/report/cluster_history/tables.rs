//! A cluster's history as tables and JSON.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::Timestamp;

use super::{ClusterHistory, Hop, Moment, NodeUpdate, OperatorUpdate, PoolUpdate};
use crate::local_time;
use crate::report::cause::rough;
use crate::report::columns::columns;
use crate::report::format::{self, PushLine as _};
use crate::report::watch::unseen;
use crate::report::wrap::wrap;

const LEGEND: &str = "~ when windlass saw it; the cluster keeps no time for that    - not seen";

impl ClusterHistory {
    /// A table for each rollout of a pool. `width` is that of the terminal, if there is one.
    pub fn node_tables(&self, width: Option<usize>) -> String {
        let width = width.unwrap_or(usize::MAX);
        let mut text = String::new();
        for pool in &self.pools {
            text.line(format!("pool {}: {}", pool.pool, self.pool_summary(pool)));
            text += &node_table(&self.nodes_of(pool).collect::<Vec<_>>(), width);
        }
        let others: Vec<&NodeUpdate> = self.nodes_without_pool().collect();
        if !others.is_empty() {
            text.line("in no pool");
            text += &node_table(&others, width);
        }
        text += &self.unseen_text();
        text.line(LEGEND);
        let fitted = |line| wrap(line, width, 2).join("\n") + "\n";
        text.lines().map(fitted).collect()
    }

    /// A table for each hop.
    pub fn operator_tables(&self) -> String {
        let mut text = String::new();
        for (number, hop) in (1..).zip(&self.hops) {
            text.line(format!("hop {number}, {}: {}", hop.title(), hop.summary()));
            let header = ["OPERATOR", "STARTED", "ENDED", "TOOK"];
            let row = |one: &OperatorUpdate| {
                let times = [one.started, one.ended].map(|moment| clock(moment, hop.started_at));
                let [started, ended] = times;
                [one.operator.clone(), started, ended, length(one.took())]
            };
            let rows = hop.operators.iter().map(|one| (row(one), &one.holds[..]));
            text += &table(header, rows.collect());
        }
        text += &self.unseen_text();
        text.line(LEGEND);
        text
    }

    /// A line for each time in which a watch saw nothing.
    pub fn unseen_text(&self) -> String {
        let mut text = String::new();
        for gap in unseen(&self.watch) {
            text.line(format!("not seen: {gap}"));
        }
        text
    }

    pub fn node_objects(&self) -> Vec<Value> {
        let object = |update: &NodeUpdate| {
            let pool = self.pools.iter().find(|pool| pool.has(update));
            let fields = json!({
                "node": update.node,
                "pool": update.pool,
                "config": update.config,
                "done": update.is_done,
                "drain_seconds": seconds(update.drain()),
                "reboot_seconds": seconds(update.reboot()),
                "seconds": seconds(update.took()),
                "held_by": update.holds,
                "step": update.step,
                "approved_by": update.approved_by,
                "pool_completed_at": pool.and_then(|pool| pool.completed_at).map(format::rfc3339),
            });
            let times = [
                ("started_at", update.started),
                ("drained_at", update.drained),
                ("down_at", update.down),
                ("back_at", update.back),
                ("uncordoned_at", update.uncordoned),
            ];
            with_times(fields, &times)
        };
        self.nodes.iter().map(object).collect()
    }

    pub fn operator_objects(&self) -> Vec<Value> {
        let mut objects = Vec::new();
        for (number, hop) in (1..).zip(&self.hops) {
            objects.extend(hop.operators.iter().map(|one| {
                let fields = json!({
                    "operator": one.operator,
                    "hop": number,
                    "version": hop.version,
                    "hop_started_at": format::rfc3339(hop.started_at),
                    "hop_completed_at": hop.completed_at.map(format::rfc3339),
                    "seconds": seconds(one.took()),
                    "held_by": one.holds,
                });
                let times = [("started_at", one.started), ("ended_at", one.ended)];
                with_times(fields, &times)
            }));
        }
        objects
    }

    /// Its size and times, and its median and slowest node.
    pub fn pool_summary(&self, pool: &PoolUpdate) -> String {
        let mut nodes = format::count(self.size_of(pool), "node");
        let updates = self.nodes_of(pool).count();
        if updates > self.size_of(pool) {
            nodes = format!("{nodes} ({updates} updates or reboots)");
        }
        let span = match pool.completed_at {
            _ if pool.is_start_known => span(pool.started_at, pool.completed_at),
            Some(end) => format!("start not seen, finished {}", local_time::moment(end)),
            None => "start not seen, not finished".to_owned(),
        };
        let timed = self.timed_nodes(pool);
        let (Some((_, median)), Some((slowest, longest))) =
            (timed.get(timed.len() / 2), timed.last())
        else {
            return format!("{nodes}, {span}");
        };
        let [median, longest] = [*median, *longest].map(rough);
        format!(
            "{nodes}, {span}; median {median}, slowest {} ({longest}){}",
            slowest.node,
            self.among_timed(pool).unwrap_or_default()
        )
    }
}

impl NodeUpdate {
    /// When it was cordoned, down and back. A `~` marks the time at which windlass saw it.
    pub fn times(&self) -> [(&'static str, Option<String>); 3] {
        let text = |Moment { at, is_seen }: Moment| {
            let mark = if is_seen { "~" } else { "" };
            format!("{} {mark}{}", local_time::day(at), local_time::clock(at))
        };
        [
            ("cordoned", self.started.map(text)),
            ("down", self.down.map(text)),
            ("back", self.back.map(text)),
        ]
    }

    /// Its times and its approvers, as a line of a history.
    pub fn line(&self) -> String {
        let known = |(name, time): (&str, Option<String>)| Some(format!("{name} {}", time?));
        let mut parts: Vec<String> = self.times().into_iter().filter_map(known).collect();
        parts.extend((!self.is_done).then(|| "not finished".to_owned()));
        if !self.approved_by.is_empty() {
            parts.push(format!("approved by {}", self.approved_by.join(" and ")));
        }
        format!("node {}: {}", self.node, parts.join(", "))
    }
}

impl Hop {
    /// `4.16.21 to 4.17.11`.
    pub fn title(&self) -> String {
        let from = self.from.as_ref().map(|from| format!("{from} "));
        format!("{}to {}", from.unwrap_or_default(), self.version)
    }

    /// Its times, and its slowest operator.
    pub fn summary(&self) -> String {
        let among = self.among_timed().unwrap_or_default();
        let slowest = self
            .slowest()
            .map(|(one, took)| format!("; slowest {} ({}){among}", one.operator, rough(took)));
        span(self.started_at, self.completed_at) + &slowest.unwrap_or_default()
    }
}

fn span(from: Timestamp, until: Option<Timestamp>) -> String {
    let start = local_time::moment(from);
    until.map_or_else(
        || format!("since {start}, not finished"),
        |until| {
            let end = local_time::minute(until);
            let end = end.trim_start_matches(&local_time::day(from)).trim_start();
            format!("{start} to {end} ({})", rough(until.since(from)))
        },
    )
}

/// If a row is wider than the terminal, each node gets a line of its own above its times.
fn node_table(nodes: &[&NodeUpdate], width: usize) -> String {
    let has_steps = nodes.iter().any(|it| it.step.is_some());
    let [step, by] = if has_steps { ["STEP", "APPROVER"] } else { [""; 2] };
    let header = ["NODE", "DAY", "CORDONED", "DOWN", "BACK", "DRAIN", "REBOOT", "TOTAL", step, by];
    let row = |update: &NodeUpdate| {
        let first = update.moments().next().map(|first| first.at);
        let first = first.unwrap_or_default();
        let total = if update.is_done {
            update.took().map_or_else(|| "-".to_owned(), rough)
        } else {
            "not finished".to_owned()
        };
        [
            update.node.clone(),
            // The heading has the year.
            local_time::day(first).split_off("2026-".len()),
            clock(update.started, first),
            clock(update.down, first),
            clock(update.back, first),
            length(update.drain()),
            update.reboot().map_or_else(|| "-".to_owned(), rough),
            total,
            update.step.map_or_default(|it| it.to_string()),
            update.approved_by.join(", "),
        ]
    };
    let rows: Vec<_> = nodes.iter().map(|update| row(update)).collect();
    let cells = [&[header.map(str::to_owned)], &rows[..]].concat();
    let widest = columns(&cells, None).lines().map(str::len).max();
    if widest.unwrap_or_default() + "  ".len() <= width {
        let holds = nodes.iter().map(|update| &update.holds[..]);
        return table(header, rows.into_iter().zip(holds).collect());
    }
    let times = |[_, times @ .., _, _]: [String; 10]| times;
    let times = columns(&cells.into_iter().map(times).collect::<Vec<_>>(), None);
    let mut times = times.lines();
    let mut text = String::new();
    text.line(format!("    {}", times.next().unwrap_or_default()));
    for (update, times) in nodes.iter().zip(times) {
        let mut title = vec![update.node.clone()];
        title.extend(update.step.map(|step| format!("step {step}")));
        if !update.approved_by.is_empty() {
            title.push(format!("approved by {}", update.approved_by.join(" and ")));
        }
        text.line(format!("  {}", title.join(", ")));
        text.line(format!("    {times}"));
        add_holds(&mut text, &update.holds);
    }
    text + "\n"
}

fn add_holds(text: &mut String, holds: &[String]) {
    for hold in holds {
        text.line(format!("    held up: {}", local_time::local_times(hold)));
    }
}

/// Indented columns, with what held each row below it, and an empty line.
fn table<const N: usize>(header: [&str; N], rows: Vec<([String; N], &[String])>) -> String {
    let mut text = String::new();
    let header = (!rows.is_empty()).then(|| (header.map(str::to_owned), &[][..]));
    let (cells, holds): (Vec<_>, Vec<_>) = header.into_iter().chain(rows).unzip();
    for (line, holds) in columns(&cells, None).lines().zip(holds) {
        text.line(format!("  {line}"));
        add_holds(&mut text, holds);
    }
    text + "\n"
}

/// The time of day, with the whole days that have passed since `first`.
fn clock(moment: Option<Moment>, first: Timestamp) -> String {
    let Some(Moment { at, is_seen }) = moment else {
        return "-".to_owned();
    };
    let mark = if is_seen { "~" } else { "" };
    match at.since(first).as_secs() / 86_400 {
        0 => format!("{mark}{}", local_time::clock(at)),
        days => format!("{mark}{} +{days} d", local_time::clock(at)),
    }
}

fn length(length: Option<Duration>) -> String {
    length.map_or_else(|| "-".to_owned(), format::duration)
}

fn seconds(length: Option<Duration>) -> Option<u64> {
    length.map(|length| length.as_secs())
}

/// Adds each time, and `seen` with the names of those that are not the cluster's own.
fn with_times(mut fields: Value, times: &[(&str, Option<Moment>)]) -> Value {
    let mut seen: Vec<&str> = Vec::new();
    for (name, moment) in times {
        fields[name] = json!(moment.map(|moment| format::rfc3339(moment.at)));
        seen.extend(moment.filter(|moment| moment.is_seen).map(|_| *name));
    }
    // The times that windlass observed itself, because the cluster had not kept them.
    fields["seen"] = json!(seen);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_reboots_twice_is_one_node() {
        let pool = PoolUpdate {
            pool: "master".to_owned(),
            config: String::new(),
            started_at: Timestamp::default(),
            is_start_known: true,
            completed_at: None,
        };
        let update = |node: &str| NodeUpdate {
            node: node.to_owned(),
            pool: Some(pool.pool.clone()),
            ..NodeUpdate::default()
        };
        let history = ClusterHistory {
            nodes: ["a", "b", "a", "b"].map(update).into(),
            ..ClusterHistory::default()
        };
        let summary = history.pool_summary(&pool);
        assert!(summary.starts_with("2 nodes (4 updates"), "{summary}");
    }
}
