//! The check for cluster services that depend on one node.

use super::{Check, CheckFindings, Facts, Preflight};

/// Ingress, registry and monitoring have more than one replica.
pub(super) fn single_replicas(facts: &Facts, _: &Preflight) -> Check {
    let mut found = CheckFindings::default();
    if facts.nodes.len() > 1 {
        let single = facts
            .replicas
            .all()
            .iter()
            .filter(|component| component.wished == 1);
        found.warn(single.map(|one| {
            format!(
                "{}/{} has a single replica: it is down while its node drains",
                one.namespace, one.name
            )
        }));
    }
    found.unread("replicas", &facts.replicas);
    found.fine(match facts.nodes.len() {
        1 => "single node: nothing has a second replica".to_owned(),
        _ => format!(
            "each of these workloads has several replicas: {}",
            facts.replicas.all().len()
        ),
    });
    found.judge(
        "single-replicas",
        "ingress, registry and monitoring survive the drain of a node",
        "add a second replica, or announce the downtime",
    )
}
