//! The nodes of a pool that is rolling out, as a table.

use std::collections::BTreeMap;

use windlass_activities::condition::{NodePhase, NodeRollout, PoolRollout};
use windlass_engine::Timestamp;

use crate::report::cause::rough;
use crate::report::columns::columns;
use crate::report::format::one_line;

/// The findings have the whole message.
const MESSAGE_WIDTH: usize = 120;

/// A title and up to `rows` nodes, problem nodes first. The rest are counted.
pub fn table(
    rollout: &PoolRollout,
    now: Timestamp,
    width: Option<usize>,
    rows: usize,
) -> Vec<String> {
    table_with_releases(rollout, &BTreeMap::new(), now, width, rows)
}

/// The same with each node's release, if any is known.
pub fn table_with_releases(
    rollout: &PoolRollout,
    releases: &BTreeMap<String, String>,
    now: Timestamp,
    width: Option<usize>,
    rows: usize,
) -> Vec<String> {
    let mut lines = vec![format!(
        "pool {}: {} of {} nodes updated",
        rollout.pool, rollout.updated, rollout.total
    )];
    let shown = &rollout.nodes[..rollout.nodes.len().min(rows)];
    if !shown.is_empty() {
        let message = if shown.iter().any(|node| node.trouble.is_some()) { "MESSAGE" } else { "" };
        let header = ["NODE", "PHASE", "FOR", "RELEASE", message].map(str::to_owned);
        let cells =
            std::iter::once(header).chain(shown.iter().map(|node| cells(node, releases, now)));
        let text = if releases.is_empty() {
            let cells = cells.map(|[node, phase, age, _, message]| [node, phase, age, message]);
            columns(&cells.collect::<Vec<_>>(), width)
        } else {
            columns(&cells.collect::<Vec<_>>(), width)
        };
        lines.extend(text.lines().map(str::to_owned));
    }
    lines.extend(left_out(rollout, shown));
    lines
}

/// Only the nodes that are under way or in trouble, for a view that counts the others elsewhere.
pub(super) fn under_way(
    rollout: &PoolRollout,
    now: Timestamp,
    width: Option<usize>,
) -> Vec<String> {
    let mut moving = rollout.clone();
    let is_at_rest = |phase| matches!(phase, NodePhase::Waiting | NodePhase::Updated);
    moving.nodes.retain(|node| node.trouble.is_some() || !is_at_rest(node.phase));
    moving.total = rollout.total.saturating_sub(rollout.updated + rollout.waiting);
    (moving.updated, moving.waiting) = (0, 0);
    table(&moving, now, width, usize::MAX).split_off(1)
}

fn cells(node: &NodeRollout, releases: &BTreeMap<String, String>, now: Timestamp) -> [String; 5] {
    let lasted = match node.since {
        Some(since) if node.may_be_older => format!("≥ {}", rough(now.since(since))),
        Some(since) => rough(now.since(since)),
        None => "-".to_owned(),
    };
    let trouble = node
        .trouble
        .as_ref()
        .map_or_default(|what| format!("!! {}", one_line(what, MESSAGE_WIDTH)));
    [
        node.name.clone(),
        word(node.phase).to_owned(),
        lasted,
        releases.get(&node.name).map_or("?", String::as_str).to_owned(),
        trouble,
    ]
}

fn left_out(rollout: &PoolRollout, shown: &[NodeRollout]) -> Option<String> {
    let more = rollout.total.saturating_sub(shown.len());
    let left = |all: usize, phase: NodePhase| {
        let count = all.saturating_sub(
            shown.iter().filter(|node| node.phase == phase && node.trouble.is_none()).count(),
        );
        (count > 0).then(|| format!("{count} {}", word(phase)))
    };
    let parts: Vec<String> =
        [left(rollout.waiting, NodePhase::Waiting), left(rollout.updated, NodePhase::Updated)]
            .into_iter()
            .flatten()
            .collect();
    let parts = if parts.is_empty() { String::new() } else { format!(": {}", parts.join(", ")) };
    (more > 0).then(|| format!("and {more} more{parts}"))
}

fn word(phase: NodePhase) -> &'static str {
    match phase {
        NodePhase::Draining => "draining",
        NodePhase::Updating => "updating",
        NodePhase::Rebooting => "rebooting",
        NodePhase::NotReady => "not ready",
        NodePhase::Joining => "joining",
        NodePhase::Waiting => "waiting",
        NodePhase::Updated => "updated",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_in_trouble_come_first_and_the_rest_is_counted() {
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let node =
            |name: &str, phase: NodePhase, since: Option<i64>, trouble: Option<&str>| NodeRollout {
                name: name.to_owned(),
                phase,
                since: since.map(at),
                may_be_older: false,
                trouble: trouble.map(str::to_owned),
            };
        let nodes = vec![
            node(
                "worker-0",
                NodePhase::Draining,
                Some(0),
                Some("does not drain: PDB legacy/till allows no eviction"),
            ),
            node("worker-12", NodePhase::Rebooting, Some(6540), None),
            node("worker-1", NodePhase::Waiting, None, None),
            node("worker-2", NodePhase::Updated, None, None),
        ];
        let rollout =
            PoolRollout { pool: "worker".to_owned(), total: 60, updated: 20, waiting: 38, nodes };
        assert_eq!(
            table(&rollout, at(6660), Some(60), 3),
            [
                "pool worker: 20 of 60 nodes updated",
                "NODE       PHASE      FOR         MESSAGE",
                "worker-0   draining   1 h 51 min  !! does not drain: PDB le…",
                "worker-12  rebooting  2 min",
                "worker-1   waiting    -",
                "and 57 more: 37 waiting, 20 updated",
            ]
            .map(str::trim_end)
        );
        assert_eq!(
            table(&rollout, at(6660), None, 0),
            ["pool worker: 20 of 60 nodes updated", "and 60 more: 38 waiting, 20 updated"]
        );
    }
}
