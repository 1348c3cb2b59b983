//! An observation as a line of the logbook.

use windlass_activities::recorder::{ClusterChanges, NodeStage, NodeState};
use windlass_activities::update::watch::{Gap, Warning};
use windlass_cluster::SentRequest;
use windlass_engine::Observation;

use crate::report::format;

/// More nodes or operators than this are counted. A worker's first look has them all.
const MOST_NAMED: usize = 4;

/// A watch's gaps and warnings, which every logbook shows. `in_force` has the warnings that were
/// shown and still hold; they are not repeated.
pub(super) fn of_watch(observation: &Observation, in_force: &mut Vec<Warning>) -> Option<String> {
    if let Some(gap) = observation.read::<Gap>(Gap::KIND) {
        return Some(format!("sees the cluster again; until now {}", gap.cause));
    }
    let warnings: Vec<Warning> = observation.read(Warning::KIND)?;
    let lines: Vec<String> = warnings
        .iter()
        .filter(|it| !in_force.contains(it))
        .map(|it| format!("warning: {}", it.text))
        .collect();
    *in_force = warnings;
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// For the detailed logbook.
pub(super) fn describe(observation: &Observation) -> String {
    if observation.kind == Warning::KIND {
        return "seen: nothing new to warn of".to_owned();
    }
    if let Some(request) = observation.read::<SentRequest>(SentRequest::KIND) {
        let SentRequest { method, target, answer, .. } = request;
        return format!("sent: {method} {target} ({answer})");
    }
    let Some(changes) = observation.read::<ClusterChanges>(ClusterChanges::KIND) else {
        return format!("seen: {} {}", observation.kind, observation.what);
    };
    let hop = changes.hop.iter().map(|hop| {
        let state = hop.completed_at.map_or("moves to", |_| "is at");
        format!("the control plane {state} {}", hop.version)
    });
    let operators = changes.operators.iter().map(|operator| {
        let state = if operator.done { "is updated" } else { "has started" };
        format!("operator {} {state}", operator.name)
    });
    let pools = changes.pools.iter().map(|one| format!("pool {} is updated", one.pool));
    let holds = changes.holds.iter().map(|hold| format!("{} {}", hold.subject, hold.what));
    let parts: Vec<String> = hop
        .chain(named(operators.collect(), "operator"))
        .chain(named(changes.nodes.iter().map(node).collect(), "node"))
        .chain(pools)
        .chain(holds)
        .collect();
    format!("seen: {}", parts.join("; "))
}

fn node(node: &NodeState) -> String {
    let state = match node.stage {
        NodeStage::Settled => "is in service",
        NodeStage::Working => "is being updated",
        NodeStage::Draining => "is draining",
        NodeStage::Drained => "is drained and ready",
        NodeStage::Down => "is not ready",
    };
    format!("node {} {state}", node.name)
}

fn named(parts: Vec<String>, thing: &str) -> Vec<String> {
    if parts.len() > MOST_NAMED {
        vec![format!("the state of {}", format::count(parts.len(), thing))]
    } else {
        parts
    }
}
