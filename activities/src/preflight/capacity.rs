//! Checks the impact on pods while their nodes are down.

use std::collections::BTreeMap;

use windlass_cluster::views::View as _;

use super::{Check, CheckFindings, Facts, Preflight, named};
use crate::drain::{BlockCause, SchedulingFailure, homeless, predict};

/// With a pool's `maxUnavailable` largest nodes down, their pods fit on the others.
pub(super) fn capacity(facts: &Facts, _: &Preflight) -> Check {
    let mut found = CheckFindings::default();
    for pool in &facts.pools {
        let members = facts.members(pool).len();
        if members == 0 || facts.nodes.len() < 2 {
            continue;
        }
        let away = pool.at_once(members);
        let crowded: Vec<String> = homeless(facts, pool)
            .into_iter()
            .filter(|(_, lack)| *lack == SchedulingFailure::Room)
            .map(|(pod, _)| format!("{}/{}", pod.namespace_name(), pod.name()))
            .collect();
        if !crowded.is_empty() {
            let count = crowded.len();
            let names = named(&crowded);
            let name = pool.name();
            found.warn([format!(
                "pool {name}: with {away} of {members} nodes down, these pods have no room on the \
                 others ({count}): {names}"
            )]);
        }
        found.fine(format!(
            "pool {}: with {away} of {members} nodes down, all pods have room on the others",
            pool.name()
        ));
    }
    if found.fine.is_empty() {
        found.fine("single node: everything is down while it reboots");
    }
    found.judge(
        "capacity",
        "the other nodes have room for the pods of rebooting nodes",
        "lower the pool's maxUnavailable, add nodes, or scale workloads down during the update",
    )
}

/// No drain loses or takes down a pod (F15, F35): bare pods, pinned pods, non-migratable VMs.
pub(super) fn evictable(facts: &Facts, _: &Preflight) -> Check {
    let mut found = CheckFindings::default();
    let mut by_cause: BTreeMap<(bool, BlockCause), Vec<String>> = BTreeMap::new();
    for drain in predict(facts) {
        for blocker in drain.blockers {
            let pod = format!("{}/{} on {}", blocker.namespace, blocker.pod, drain.node);
            by_cause
                .entry((blocker.for_ever, blocker.cause))
                .or_default()
                .push(pod);
        }
    }
    for ((for_ever, cause), pods) in by_cause {
        let line = format!("{}: {cause}", named(&pods));
        match cause {
            // Reported by the PDB and capacity checks.
            BlockCause::SeveralBudgets
            | BlockCause::BudgetForbids
            | BlockCause::BudgetFailed
            | BlockCause::BudgetShort
            | BlockCause::NoRoom => {}
            BlockCause::BudgetWithoutPlace
            | BlockCause::VirtualMachine
            | BlockCause::Terminating
                if for_ever =>
            {
                found.block([line]);
            }
            BlockCause::BudgetWithoutPlace
            | BlockCause::VirtualMachine
            | BlockCause::Terminating
            | BlockCause::LocalVolume
            | BlockCause::Pinned
            | BlockCause::Bare => found.warn([line]),
        }
    }
    found.unread("volumes", &facts.volumes);
    found.unread("virtual machines", &facts.virtual_machines);
    found.fine("no pod would be lost, tied to its node or stuck");
    found.judge(
        "evictable",
        "pods survive the drain of their node",
        "ask the owners to move or stop these pods before their node is drained",
    )
}
