//! Groups the rounds of a pool by night, so that a view shows one row for hundreds of steps.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use windlass_activities::openshift::round::PoolProgress;
use windlass_cluster::PoolName;
use windlass_engine::view::{RunView, StepState, StepView};
use windlass_engine::{Json, Record};

use super::activities::{RoundPart, activity_of};
use super::row::{Row, Weight};
use crate::report::cause::{is_watch, not_started, rough};
use crate::report::cluster_history::{ClusterHistory, NodeUpdate, is_late};
use crate::report::format;
use crate::report::rounds::pool_before;

/// A row for each series of rounds with no other work or wait between them.
pub(super) fn nights(view: &RunView, records: &[Record]) -> Vec<Row> {
    let steps: Vec<&StepView> = view.steps.iter().filter(|step| !is_watch(step)).collect();
    let series = steps.split(|step| RoundPart::of(activity_of(step)).is_none());
    let mut rows: Vec<Row> = series.filter_map(night).collect();
    let history = LazyCell::new(|| ClusterHistory::of(records));
    for row in &mut rows {
        add_nodes(row, &history);
    }
    rows
}

/// The state of the pool before a step that starts a round.
fn opened_pool(step: &StepView) -> Option<PoolProgress> {
    let opens = RoundPart::of(activity_of(step)) == Some(RoundPart::Opens);
    opens.then(|| pool_before(step)).flatten()
}

/// What a series of rounds has done in one pool.
#[derive(Default)]
struct PoolTally {
    rounds: usize,
    nodes: u32,
    waiting: u32,
}

/// `roll pool worker: 46 nodes in 23 rounds, 11 left`, and the same for each pool beside it. A step
/// that has not ended as usual keeps its own row.
fn night(steps: &[&StepView]) -> Option<Row> {
    let first = steps.iter().position(|step| opened_pool(step).is_some())?;
    let mut usual = steps[first..].to_vec();
    usual.retain(|step| step.state == StepState::Done || not_started(step).is_some());
    let mut pools: BTreeMap<PoolName, PoolTally> = BTreeMap::new();
    for step in &usual {
        if let Some(before) = opened_pool(step)
            && let Some(Ok(after)) = step.output.as_ref().map(Json::to::<PoolProgress>)
        {
            let tally = pools.entry(before.pool).or_default();
            if !after.is_round_skipped {
                tally.rounds += 1;
                tally.nodes += before.waiting.saturating_sub(after.waiting);
            }
            tally.waiting = after.waiting;
        }
    }
    pools.retain(|_, tally| tally.rounds > 0);
    let each = pools.iter().map(|(pool, tally)| {
        format!(
            "pool {pool}: {} in {}, {} left",
            format::count(tally.nodes as usize, "node"),
            format::count(tally.rounds, "round"),
            tally.waiting
        )
    });
    let summary = format!("roll {}", each.collect::<Vec<_>>().join("; "));
    (!pools.is_empty()).then_some(Row {
        steps: usual.iter().map(|step| step.command).collect(),
        summary,
        weight: Weight::Key,
        started_at: steps[first].started_at,
        ended_at: usual.last()?.ended_at?,
        is_irreversible: true,
        is_done: true,
        is_rounds: true,
        delays: Vec::new(),
    })
}

/// Names the nodes that were held up. If windlass was away, the row ends with its last node.
fn add_nodes(row: &mut Row, history: &ClusterHistory) {
    let is_inside = |one: &&NodeUpdate| {
        let first = one.moments().next();
        first.is_some_and(|first| (row.started_at..=row.ended_at).contains(&first.at))
    };
    let nodes: Vec<&NodeUpdate> = history.nodes.iter().filter(is_inside).collect();
    row.delays.extend(nodes.iter().filter_map(|one| {
        let took = one.took().map(|took| format!(" ({})", rough(took)));
        let took = took.unwrap_or_default();
        Some(format!("held up: node {}{took} {}", one.node, one.holds.last()?))
    }));
    let last = nodes.iter().flat_map(|one| one.moments()).max();
    if let Some(last) = last.filter(|last| is_late(last.at, row.ended_at))
        && nodes.iter().all(|one| one.is_done)
    {
        row.ended_at = last.at;
    }
}
