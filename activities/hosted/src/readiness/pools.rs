//! Checks of node pools, machines and drains.

use std::time::Duration;

use windlass_cluster::views::hosted::{CapiMachine, NodePool};
use windlass_cluster::views::{Conditions as _, LabelSelector, Status, View as _, timestamp};
use windlass_common::check::FindingKey;
use windlass_common::parse;
use windlass_common::text::plural::count;
use windlass_engine::Timestamp;
use windlass_openshift::preflight::{Check, CheckFindings};

use super::cluster::line;
use super::facts::MachineFacts;
use crate::checks;
use crate::health::CHANGING;
use crate::pools::drains::{DrainObstacles, NodeFate, key_of_hang};
use crate::pools::in_place::finish_command;
use crate::pools::observation::{
    NodePoolObservation, failed_validation, free_agents, is_halted, is_held, pool_changes,
    selector_text,
};
use crate::pools::{NodePoolSummary, RolloutStyle};
use crate::remediation::{CAPI_PAUSED, is_paused_by_a_run};
use crate::state::{HostedObservation, condition_text};

/// A shorter limit cuts off ordinary drains.
const SHORT_DRAIN_TIMEOUT: Duration = Duration::from_mins(10);

/// The symptom of a pool whose machines are joining or leaving, none of them for longer than usual.
pub(crate) const RESIZING: &str = "resizing";

/// A finding of the check `pools-steady`.
type Change = (FindingKey, String);

fn pool_key(pool: &NodePool, symptom: &str) -> FindingKey {
    let object = format!("node pool {}", pool.name());
    FindingKey::new(checks::POOLS_STEADY.id, object, symptom)
}

/// `continued` are the pools whose rollout the run takes over.
pub(crate) fn steady(state: &HostedObservation, facts: &MachineFacts, continued: &[&str]) -> Check {
    let mut found = CheckFindings::default();
    for pool in &state.pools {
        let mut all = facts.pools.all().iter();
        let mut changes = match all.find(|it| it.pool.name() == pool.name()) {
            Some(seen) => {
                found.warn(hidden_faults(state, seen));
                rollouts(state, seen)
            }
            None => pool_changes(&state.cluster, pool)
                .iter()
                .map(|it| (pool_key(pool, CHANGING), line(it)))
                .collect(),
        };
        // An autoscaled pool is often between two sizes.
        let only_scales = pool.spec.auto_scaling.is_some() && changes.is_empty();
        changes.extend(unsteady(pool, &facts.machines, state.now));
        if is_held(pool) {
            let lasting =
                |(_, line)| format!("{line}; it is paused, and settles only once updated");
            found.warn(changes.into_iter().map(lasting));
        } else if continued.contains(&pool.name()) || only_scales {
            found.warn(changes.into_iter().map(|(_, line)| line));
        } else {
            for (key, line) in changes {
                found.block_on([key], line);
            }
        }
    }
    found.unread("the pools' MachineDeployments and MachineSets", &facts.pools);
    let has_in_place = facts.pools.all().iter().any(NodePoolObservation::is_in_place);
    if has_in_place && state.guest.outage().is_some() {
        found.unknown(
            "the nodes of InPlace pools are in the hosted API",
            "make the hosted API reachable",
        );
    }
    found.fine(format!("{} at rest", count(state.pools.len(), "node pool")));
    let oc = state.cluster.oc_in(&state.cluster.name.namespace);
    let remedy = if found.blocks() {
        format!(
            "wait until the pool has settled (`{oc} get nodepools`); if this run is to repair its \
             nodes, accept this check and hosted-health"
        )
    } else {
        format!("see `{oc} get nodepools`")
    };
    checks::POOLS_STEADY.judge(found, &remedy)
}

/// What the pool is rolling out, and what keeps a rollout from ending.
fn rollouts(state: &HostedObservation, seen: &NodePoolObservation) -> Vec<Change> {
    let name = seen.pool.name();
    let changing = |line| (pool_key(&seen.pool, CHANGING), line);
    let mut found: Vec<Change> = seen.changes().iter().map(line).map(changing).collect();
    if seen.is_rolling() && NodePoolSummary::of(&seen.pool).style == RolloutStyle::OnDelete {
        found.push(changing(format!(
            "node pool {name} goes on only as its machines are deleted, for example by {}",
            finish_command(&state.cluster, name)
        )));
    }
    for node in seen.degraded(&state.guest) {
        let key = FindingKey::new(checks::POOLS_STEADY.id, &node.subject, "degraded");
        let remedy = node.remedy.unwrap_or_default();
        found.push((key, format!("{} {}; {remedy}", node.subject, node.what)));
    }
    found
}

/// The faults of a pool that may look settled.
fn hidden_faults(state: &HostedObservation, seen: &NodePoolObservation) -> Vec<String> {
    let name = seen.pool.name();
    let mut found = Vec::new();
    if let Some(strays) = seen.strays(&state.guest) {
        found.push(format!(
            "node pool {name} {strays}; its next rollout repairs that, and so does {}",
            finish_command(&state.cluster, name)
        ));
    }
    let summary = NodePoolSummary::of(&seen.pool);
    if let RolloutStyle::InPlace { unavailable } = summary.style
        && (1..unavailable).contains(&summary.nodes)
    {
        found.push(format!(
            "node pool {name} has fewer nodes than its maxUnavailable of {unavailable}, which \
             crashes HyperShift's upgrader; set spec.management.inPlace.maxUnavailable to 1"
        ));
    }
    if let Some(payload) = seen.pool.condition("ValidGeneratedPayload")
        && payload.reason == "InvalidConfig"
    {
        found.push(format!(
            "node pool {name} can't roll until its configuration is corrected: {}",
            payload.explanation()
        ));
    }
    found
}

/// Whether a machine of the pool has just come or is going, and none is overdue.
fn is_resizing(pool: &NodePool, machines: &[CapiMachine], now: Timestamp) -> bool {
    let usual = Duration::from_secs(NodePoolSummary::of(pool).machine_time().p90_seconds);
    let mut has_recent = false;
    for machine in machines.iter().filter(|it| it.pool() == Some(pool.name())) {
        let deleted = machine.metadata.deletion_timestamp.as_ref();
        let changed = deleted.or(machine.metadata.creation_timestamp.as_ref());
        let is_recent = changed.is_some_and(|at| now.since(timestamp(at)) < usual);
        if !is_recent && (deleted.is_some() || machine.node().is_none()) {
            return false;
        }
        has_recent |= is_recent;
    }
    has_recent
}

fn unsteady(pool: &NodePool, machines: &[CapiMachine], now: Timestamp) -> Vec<Change> {
    let name = pool.name();
    let own = || machines.iter().filter(|one| one.pool() == Some(name));
    // A paused pool does not update its count.
    let joined = own().filter(|one| one.node().is_some()).count();
    let available = pool.status.replicas.min(joined.try_into().unwrap_or(i32::MAX));
    let lost = own()
        .filter(|one| is_held(pool) && one.node().is_none())
        .map(|one| format!("node pool {name} has no node on machine {}", one.name()));
    let short = pool
        .spec
        .replicas
        .filter(|wanted| *wanted != available && pool.spec.platform.kind != "None")
        .map(|wanted| format!("node pool {name} has {available} of {wanted} nodes available"));
    let invalid = failed_validation(pool)
        .filter(|condition| condition.kind != "ReconciliationActive")
        .map(|condition| format!("node pool {name} has {}", condition_text(condition)));
    let leaving = own()
        .filter(|one| one.metadata.deletion_timestamp.is_some())
        .map(|one| format!("machine {} is being deleted", one.name()));
    let size = if is_resizing(pool, machines, now) { RESIZING } else { "short" };
    let of_size = |line| (pool_key(pool, size), line);
    let mut found: Vec<Change> = short.into_iter().chain(lost).map(of_size).collect();
    found.extend(invalid.map(|line| (pool_key(pool, "invalid"), line)));
    found.extend(leaving.map(of_size));
    found
}

/// `obstacles` is `None` without the hosted API.
pub(crate) fn drains(obstacles: Option<DrainObstacles>) -> Check {
    let mut found = CheckFindings::default();
    match obstacles {
        Some(DrainObstacles { hanging, harmful }) => {
            for line in hanging {
                found.block_on([key_of_hang(&line)], line);
            }
            found.warn(harmful);
            found.fine("no pod or PDB would hold a drain");
        }
        None => found
            .unknown("the pods and PDBs are in the hosted API", "make the hosted API reachable"),
    }
    checks::DRAINS.judge(
        found,
        "in the hosted cluster, add replicas or nodes, or relax a PDB that protects no data; move \
         data off the nodes",
    )
}

pub(crate) fn remediation_key(machine: &CapiMachine) -> FindingKey {
    let object = format!("machine {}", machine.name());
    FindingKey::new(checks::REMEDIATION.id, object, "remediated")
}

pub(crate) fn remediation(facts: &MachineFacts) -> Check {
    let mut found = CheckFindings::default();
    let marked =
        facts.machines.iter().filter(|machine| machine.says("OwnerRemediated") == Status::False);
    for machine in marked {
        let line = format!("machine {} is being remediated", machine.name());
        found.block_on([remediation_key(machine)], line);
    }
    found.warn(facts.machine_checks.iter().filter_map(|check| {
        let by = check.annotation(CAPI_PAUSED)?;
        let until = if is_paused_by_a_run(check) {
            "until a run has rolled its pool or updated the control plane"
        } else {
            "and stays so"
        };
        Some(format!("machine health check {} is paused by {by:?}, {until}", check.name()))
    }));
    for check in &facts.node_checks {
        if check.status.phase == "Remediating" {
            found.block([format!("node health check {} is remediating", check.name())]);
        }
    }
    found.fine(format!(
        "{} active and idle",
        count(facts.machine_checks.len() + facts.node_checks.len(), "health check")
    ));
    checks::REMEDIATION.judge(
        found,
        "wait until the machine is back; ask the owner of a pause whether it is still needed",
    )
}

/// The machines that a pool needs in addition to its own.
pub(crate) struct SpareNeed<'a> {
    pub(crate) pool: &'a NodePool,
    pub(crate) machines: u32,
}

pub(crate) fn spare(facts: &MachineFacts, needs: &[SpareNeed<'_>], remedy: &str) -> Check {
    let mut found = CheckFindings::default();
    for SpareNeed { pool, machines } in needs {
        let machines = *machines as usize;
        let platform = &pool.spec.platform;
        let needs = format!("node pool {} needs", pool.name());
        if platform.kind != "Agent" {
            found.fine(format!(
                "{needs} {} on {}; quotas are not checked",
                count(machines, "more machine"),
                platform.kind
            ));
            continue;
        }
        found.unread("the agents", &facts.agents);
        let Some(agents) = facts.agents.seen() else {
            continue;
        };
        let selector: &LabelSelector = &platform.agent.agent_label_selector;
        let free = free_agents(agents, selector);
        let line = format!(
            "{needs} {}, and {} finds {free}",
            count(machines, "free agent"),
            selector_text(selector)
        );
        if free < machines {
            let object = format!("node pool {}", pool.name());
            let key = FindingKey::new(checks::SPARE_MACHINES.id, object, "no-agents");
            found.block_on([key], line);
        } else {
            found.fine(line);
        }
    }
    if needs.is_empty() {
        found.fine("no pool needs more machines than it has");
    }
    checks::SPARE_MACHINES.judge(found, remedy)
}

/// What would hold up or harm the drains of these pools.
pub(crate) fn obstacles(facts: &MachineFacts, pools: &[&NodePool]) -> Option<DrainObstacles> {
    obstacles_on(facts, &facts.machines, pools)
}

/// Like [`obstacles`], but only on the nodes of these machines.
pub(crate) fn obstacles_on(
    facts: &MachineFacts,
    machines: &[CapiMachine],
    pools: &[&NodePool],
) -> Option<DrainObstacles> {
    let mut all = DrainObstacles::default();
    for pool in pools {
        let summary = NodePoolSummary::of(pool);
        let fate = NodeFate::in_update(&summary);
        let forecast = facts.forecast.as_ref()?;
        let mut found = forecast.obstacles(machines, pool.name(), fate);
        let timeout = pool.spec.node_drain_timeout.as_deref();
        let limit = timeout.and_then(|text| parse::duration(text).ok());
        if let Some(limit) = limit.filter(|_| !summary.is_in_place())
            && (limit < SHORT_DRAIN_TIMEOUT || !found.hanging.is_empty())
        {
            all.harmful.push(format!(
                "node pool {} stops draining after {} (nodeDrainTimeout): remaining pods die \
                     with the machine, whatever their PDBs say",
                pool.name(),
                timeout.unwrap_or_default()
            ));
            all.harmful.append(&mut found.hanging);
        }
        all.hanging.append(&mut found.hanging);
        all.harmful.append(&mut found.harmful);
    }
    Some(all)
}

/// Whether the pools that have not started yet can surge.
pub(crate) fn surge(facts: &MachineFacts, pools: &[&NodePool], continued: &[&str]) -> Check {
    let needs: Vec<SpareNeed<'_>> = pools
        .iter()
        .filter(|pool| !continued.contains(&pool.name()) && !is_halted(pool))
        .filter_map(|pool| {
            let summary = NodePoolSummary::of(pool);
            let RolloutStyle::Rolling { surge, .. } = summary.style else {
                return None;
            };
            let machines = surge.min(summary.nodes);
            (machines > 0).then_some(SpareNeed { pool, machines })
        })
        .collect();
    spare(facts, &needs, "add a host, or set maxSurge 0 and maxUnavailable 1 in the pool")
}
