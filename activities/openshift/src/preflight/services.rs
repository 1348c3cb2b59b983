//! The check for cluster services that depend on one node.

use super::{CheckFindings, CheckOutcome, Facts, Preflight};

/// Ingress, registry and monitoring have more than one replica.
pub(super) fn single_replicas(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    if facts.are_drained() {
        let single = facts.replicas.all().iter().filter(|component| component.wished == 1);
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
        _ if !facts.are_drained() => "one control-plane node: no node is drained".to_owned(),
        _ => format!(
            "each of these workloads has several replicas: {}",
            facts.replicas.all().iter().filter(|it| it.wished > 1).count()
        ),
    });
    found.conclude("add a second replica, or announce the downtime")
}

#[cfg(test)]
mod tests {
    use crate::preflight::tests::look;

    #[test]
    fn a_single_node_needs_no_second_replica() {
        look(
            "single-replicas",
            |facts, _plan| facts.nodes.truncate(1),
            "pass: single node: nothing has a second replica",
        );
    }
}
