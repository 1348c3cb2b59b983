//! Checks the impact on pods while their nodes are down.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::BatchJob;
use windlass_common::check::{BlockingFinding, FindingKey};
use windlass_common::drain::{BlockCause, Blocker, doomed_jobs};

use super::{CheckFindings, CheckOutcome, Facts, Preflight, headroom, named};
use crate::preflight::deletions::Deletions;
use crate::preflight::drains::{DrainPredictor, machine_of};

/// With a pool's `maxUnavailable` largest nodes down, their pods fit on the others. With
/// `--side-by-side`, those of any one side pool are down too.
pub(super) fn capacity(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let look = DrainPredictor::at(facts);
    for pool in &facts.pools {
        let nodes = facts.members(pool);
        let members = nodes.len();
        if members == 0 || !facts.are_drained() {
            continue;
        }
        let away = pool.at_once(members);
        let own = look.fullest(&nodes, away);
        let mut cases = vec![(String::new(), own.clone())];
        if plan.side_by_side && !pool.is_required_for_upgrade() {
            let beside = headroom::down_beside(facts, &look, pool).into_iter();
            cases.extend(beside.map(|(side, nodes)| {
                let also = format!(", and {} of pool {side}", nodes.len());
                (also, [own.clone(), nodes].concat())
            }));
        }
        for (also, gone) in cases {
            let down = format!("pool {}: with {away} of {members} nodes down{also}", pool.name());
            let crowded = look.crowded_out(&gone).into_iter();
            let crowded = crowded.map(|pod| format!("{}/{}", pod.namespace_name(), pod.name()));
            let crowded: Vec<String> = crowded.collect();
            if !crowded.is_empty() {
                let (count, names) = (crowded.len(), named(&crowded));
                found.warn([format!(
                    "{down}, these pods have no room on the others ({count}): {names}"
                )]);
                break;
            }
            found.fine(format!("{down}, all pods that can move have room"));
        }
    }
    if found.fine.is_empty() {
        found.fine("no node is drained: its pods are down while it reboots");
    }
    found.conclude(
        "lower the pool's maxUnavailable (--max-unavailable POOL=N), add nodes, or scale workloads \
         down during the update",
    )
}

/// Names the virtual machine or the PDB, which outlive their pods.
fn eviction_key(blocker: &Blocker, facts: &Facts) -> FindingKey {
    let Blocker { namespace, pod, .. } = blocker;
    let mut pods = facts.pods.iter();
    let found = pods.find(|it| it.name() == pod && it.namespace_name() == namespace);
    let object = match (found.and_then(machine_of), &blocker.budget) {
        (Some(machine), _) => format!("virtual machine {namespace}/{machine}"),
        (None, Some(budget)) => format!("PDB {namespace}/{budget}"),
        (None, None) => format!("pod {namespace}/{pod}"),
    };
    FindingKey::new("evictable", object, "no-eviction")
}

/// No drain loses or takes down a pod (F15, F35): bare pods, pinned pods, non-migratable VMs.
pub(super) fn evictable(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut by_cause: BTreeMap<(bool, BlockCause), Vec<(String, Blocker)>> = BTreeMap::new();
    for drain in Deletions::new(facts, plan).predict() {
        for blocker in drain.blockers {
            by_cause
                .entry((blocker.for_ever, blocker.cause))
                .or_default()
                .push((drain.node.to_string(), blocker));
        }
    }
    for ((for_ever, cause), blockers) in by_cause {
        let pods: Vec<String> = blockers
            .iter()
            .map(|(node, it)| format!("{}/{} on {node}", it.namespace, it.pod))
            .collect();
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
                let each = blockers.into_iter().zip(pods).map(|((node, it), pod)| {
                    let text = format!("{pod}: {cause}");
                    BlockingFinding {
                        nodes: Some(BTreeSet::from([node])),
                        ..BlockingFinding::new(eviction_key(&it, facts), text)
                    }
                });
                found.block_on_each(each, line);
            }
            BlockCause::BudgetWithoutPlace
            | BlockCause::VirtualMachine
            | BlockCause::Terminating
            | BlockCause::LocalVolume
            | BlockCause::Pinned
            | BlockCause::Bare
            | BlockCause::Deleted => found.warn([line]),
        }
    }
    found.fine("no pod would be lost, tied to its node or stuck");
    let mut remedy =
        "ask the owners to move or stop these pods before their node is drained".to_owned();
    let jobs = doomed_jobs(&facts.pods, facts.all::<BatchJob>());
    if !jobs.is_empty() {
        let jobs = named(&jobs);
        found.warn([format!("{jobs}: is a Job without another attempt: it fails for good")]);
        remedy.push_str("; let a Job end first, or have a command of --probes FILE wait for it");
    }
    found.conclude(&remedy)
}
