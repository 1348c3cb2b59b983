//! Formats the workloads and nodes that are worse than before.

use serde_json::{Value, json};
use windlass_activities::openshift::workloads::{NodeFate, Worse};
use windlass_activities::text::list::entries;

use super::format;

/// The heading in every view.
pub const WORSE: &str = "worse than before";

/// So many are shown, except in a report, in JSON and with `-v`.
const SHOWN: usize = 10;

/// One line for each, the gravest first.
pub fn lines(worse: &Worse, in_full: bool) -> Vec<String> {
    let limit = if in_full { usize::MAX } else { SHOWN };
    entries(&worse.lines(), limit)
}

/// The same for a view without headings.
pub fn labelled_lines(worse: &Worse) -> Vec<String> {
    let all = lines(worse, false).into_iter();
    all.map(|line| format!("{WORSE}: {line}")).collect()
}

pub(super) fn objects(worse: &Worse) -> Vec<Value> {
    let nodes = worse.nodes.iter().map(|it| {
        json!({
            "kind": "Node",
            "name": it.node,
            "since": format::rfc3339(it.since),
            // For a `Node`: `down`, `back` or `deleted`.
            "fate": it.fate,
            "stops_run": it.stops,
            "text": it.to_string(),
        })
    });
    let workloads = worse.named().map(|it| {
        json!({
            "kind": it.name.kind,
            "namespace": it.name.namespace,
            "name": it.name.name,
            "since": format::rfc3339(it.since),
            "ready": it.pods.ready,
            "pods": it.pods.all,
            "node": it.node,
            "reason": it.reason,
            "stops_run": it.asks(),
            "text": it.to_string(),
        })
    });
    let flapping = worse.only_flapping().map(|it| {
        json!({
            "kind": "Node",
            "name": it.node,
            "since": format::rfc3339(it.since),
            "fate": NodeFate::Back,
            "stops_run": false,
            "text": it.to_string(),
        })
    });
    let rollouts = worse.rollouts.iter().map(|it| {
        json!({
            "kind": it.name.kind,
            "namespace": it.name.namespace,
            "name": it.name.name,
            "since": format::rfc3339(it.since),
            "ready": it.ready,
            "pods": it.pods,
            "node": null,
            "reason": it.reason,
            "stops_run": false,
            "text": it.to_string(),
        })
    });
    let all = nodes.chain(rollouts).chain(workloads);
    all.chain(flapping).collect()
}
