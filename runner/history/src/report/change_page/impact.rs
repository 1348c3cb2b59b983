//! What a plan takes down, what it can't undo, and what happens if it fails.

use windlass_workflows as workflows;
use windlass_workflows::{Plan, PlannedStep};

use super::clock::PageClock;
use super::nights::{is_final, is_work};
use crate::report::essentials::rounded;
use crate::report::rows::activities::{is_key_change, likeness};
use crate::report::rows::key_steps::{group_summary, grouped, without_digest};

/// What is down during the steps of each activity. A step with a pool says so itself.
const DOWN_DURING: [(&str, &str); 12] = [
    ("await-control-plane", "The control plane updates, and its nodes reboot one at a time"),
    ("await-pool", "Nodes drain and reboot"),
    ("await-round", "Nodes drain and reboot"),
    ("await-live-phase", "The network changes over, and every node drains and reboots twice"),
    ("await-reboots", "The nodes reboot without a drain"),
    ("await-playbook", "RHEL nodes drain and reboot"),
    ("await-olm", "Operators update, and restart their pods"),
    ("await-hosted-control-plane", HOSTED_PODS),
    ("await-hosted-config", HOSTED_PODS),
    ("await-hosted-restart", HOSTED_PODS),
    ("await-node-pool", "The nodes of the node pools drain, and reboot or are replaced"),
    ("upgrade-vm", "The VMs of the nodes are switched off, each after a drain"),
];

const HOSTED_PODS: &str = "The pods of the hosted control plane restart";

/// For the workflows whose disruption is not that of single steps.
fn down_throughout(workflow: &str) -> Option<&'static str> {
    Some(match workflow {
        workflows::OVN_CENTRAL_ADD
        | workflows::OVN_CENTRAL_REMOVE
        | workflows::OVN_CENTRAL_REPLACE => "The databases of Kube-OVN and their clients restart",
        workflows::HOSTED_ETCD_REPLACE => "One member of the hosted etcd is down",
        workflows::HOSTED_ETCD_RESTORE | workflows::HOSTED_RESTORE | workflows::HOSTED_MOVE => {
            "The hosted API is down, for most of the run"
        }
        workflows::HOSTED_POOL_REPLACE => "New nodes join, and the old ones drain and are deleted",
        _ => return None,
    })
}

/// Rows of what is down, its usual time in all, and its time on a slow day.
pub(super) fn downtimes(plan: &Plan) -> Vec<Vec<String>> {
    let throughout = down_throughout(&plan.workflow);
    let effect =
        if plan.waiting_changes().is_empty() { "drain and reboot" } else { "may drain and reboot" };
    let what = |step: &PlannedStep| {
        if let Some(text) = throughout {
            return is_work(&step.activity, step.class).then(|| text.to_owned());
        }
        let (_, text) = DOWN_DURING.iter().find(|(it, _)| *it == step.activity)?;
        Some(match &step.pool {
            Some(pool) => format!("The nodes of pool {pool} {effect}"),
            // This wait only confirms that the rounds are over.
            None if step.activity == "await-round" => return None,
            None => (*text).to_owned(),
        })
    };
    let mut sums: Vec<(String, u64, u64)> = Vec::new();
    for step in &plan.steps {
        let Some(what) = what(step) else { continue };
        match sums.iter_mut().find(|(known, ..)| *known == what) {
            Some((_, p50, p90)) => {
                (*p50, *p90) = (*p50 + step.p50_seconds, *p90 + step.p90_seconds);
            }
            None => sums.push((what, step.p50_seconds, step.p90_seconds)),
        }
    }
    let rows = sums.into_iter();
    rows.map(|(what, p50, p90)| vec![what, rounded(p50), rounded(p90)]).collect()
}

/// Rows of a time and a step.
pub(super) fn points_of_no_return(plan: &Plan, clock: PageClock<'_>) -> Vec<Vec<String>> {
    let steps = plan.steps.iter();
    let steps = steps.filter(|step| is_final(&step.activity, step.class));
    let steps = steps.map(|step| (likeness(&step.activity, step.released_summary()), step));
    let row = |group: Vec<&PlannedStep>| {
        let when = group[0].expected_at.map_or_default(|at| clock.short(at));
        vec![when, group_summary(&group[0].summary, group.len())]
    };
    grouped(steps.collect()).into_iter().map(row).collect()
}

/// Rows of a gate, when it asks, and the first change that waits for it.
pub(super) fn gates(plan: &Plan, approved: &[String], clock: PageClock<'_>) -> Vec<Vec<String>> {
    let row = |gate: String| {
        let mut steps = plan.steps.iter();
        let first = steps.find(|step| step.gate.as_ref() == Some(&gate));
        let when = if approved.contains(&gate) {
            "approved in advance".to_owned()
        } else {
            let at = first.and_then(|step| step.expected_at);
            at.map_or_default(|at| clock.short(at))
        };
        let mut later = first.into_iter().chain(steps);
        let held = later.find(|step| is_key_change(&step.activity, step.class));
        vec![gate, when, held.map_or_default(|it| without_digest(&it.summary))]
    };
    plan.gates().into_iter().map(row).collect()
}

pub(super) const ON_ANY_FAILURE: [&str; 2] = [
    "If a step keeps failing or is stuck, the run waits there for a person, who can go on or cancel. \
     A cancel reverts the temporary changes, as far as that reboots nothing.",
    "If windlass or its machine dies, the cluster finishes what it has begun, and `windlass resume` \
     continues at the same step.",
];

/// What a failure of this workflow leaves, and the way out. docs/reference/guarantees.md has more.
pub(super) fn on_failure(plan: &Plan) -> Option<&'static str> {
    let is_live = plan.steps.iter().any(|step| step.activity == "await-live-phase");
    Some(match plan.workflow.as_str() {
        workflows::EUS_UPDATE | workflows::CLUSTER_UPDATE | workflows::CANARY_DRILL => {
            "There is no rollback. An update of the control plane can't be stopped, and may go on \
             after its window. The worker pools stay paused, so no further node starts."
        }
        workflows::SDN_TO_OVN | workflows::OVN_TO_SDN if is_live => {
            "A live migration can't be stopped, and may go on after its window. Going back is a \
             second migration, once this one has finished."
        }
        workflows::SDN_TO_OVN | workflows::OVN_TO_SDN => {
            "After the switch, the outage ends only when all nodes have rebooted, so the run must be \
             finished. Going back is a second migration, with an outage of its own."
        }
        workflows::KURYR_TO_OVN => {
            "There is no rollback. After the switch, the outage ends only when all nodes have \
             rebooted, so the run must be finished."
        }
        workflows::OVN_CENTRAL_ADD
        | workflows::OVN_CENTRAL_REMOVE
        | workflows::OVN_CENTRAL_REPLACE => {
            "Both databases are backed up first. A change that is half done must be finished."
        }
        workflows::VSPHERE_HARDWARE => {
            "A cancel starts a VM that is off. An upgraded VM keeps its new hardware version."
        }
        workflows::RELEASE_MIRROR => "The releases that were copied stay in the registry.",
        workflows::HOSTED_UPDATE => {
            "There is no rollback. The control plane finishes an update that it has accepted."
        }
        workflows::HOSTED_CONFIG => "Going back is a second run, with the old configuration.",
        workflows::HOSTED_RESTART => "A restart that has begun can't be stopped.",
        workflows::HOSTED_POOL_REPLACE => {
            "The old pool is deleted only after its nodes are drained."
        }
        workflows::HOSTED_ETCD_REPLACE => {
            "Once the member's volume is deleted, the run must be finished."
        }
        workflows::HOSTED_ETCD_RESTORE => {
            "Until the gate resume-writers is approved, a cancel puts the old data back."
        }
        workflows::HOSTED_BACKUP => "A backup that has failed is taken again by a new run.",
        workflows::HOSTED_RESTORE => {
            "Once the hosted cluster is deleted, the run must be finished."
        }
        workflows::HOSTED_MOVE => {
            "Until the gate switch-names is approved, a cancel goes back to the source."
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use windlass_activities::meaning::StepRole;

    use super::*;

    #[test]
    fn each_disruption_and_each_workflow_has_its_words() {
        let cards = workflows::cards();
        for (activity, _) in DOWN_DURING {
            assert!(cards.contains_key(activity), "{activity}");
        }
        for (name, card) in cards {
            let disrupts = [StepRole::Unstoppable, StepRole::StopsNode].map(|it| card.has_role(it));
            let is_listed = DOWN_DURING.iter().any(|(activity, _)| activity == name);
            assert!(is_listed || !disrupts.contains(&true), "{name}");
        }
        let mut names: Vec<&str> = workflows::CATALOGUE.iter().map(|it| it.name).collect();
        names.retain(|name| ![workflows::FLEET, workflows::WATCH].contains(name));
        for name in names {
            let plan = Plan { workflow: name.to_owned(), ..Plan::default() };
            assert!(on_failure(&plan).is_some(), "{name}");
        }
    }
}
