//! Scripted cluster faults: their start, effect and end.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;

use super::fault_schedule::{ADDED_FILE, FaultPhase, node_name};
use super::incidents::{self, LEGACY, pin_workload};
use super::informer::ChangeSet;
use super::{Controller, ReconcileContext, earlier};
use crate::clock::{minutes, rfc3339};
use crate::releases::paths::eus_path;
use crate::scenario::{When, WorldFault, pod_named};
use crate::seams::Mirror;
use crate::store::Preconditions;
use crate::store::resources::{
    CLUSTEROPERATORS, MACHINECONFIGPOOLS, MACHINECONFIGS, NODES, PDBS, SECRETS,
};
use crate::world::json::{ConditionValue, annotate, annotation, set_condition};
use crate::world::pools::mco;
use crate::world::render::{file, machine_config};
use crate::world::shape::PodRequests;
use crate::world::signers::{SIGNERS, TO_KUBELET};
use crate::world::workloads::{Workload, budget_object};

/// How far into a drain another actor uncordons the node. Falls between two polls by the operator,
/// which would cordon it again immediately.
const INTERFERES_AFTER: TimeDelta = TimeDelta::seconds(62);

/// Starts and ends the scripted faults.
pub struct Disruptions;

impl Controller for Disruptions {
    fn name(&self) -> &'static str {
        "disruptions"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        // Another actor interferes with draining nodes.
        !change_set.nodes.is_empty()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let mut due = None;
        for index in 0..cx.shared.faults.slots.len() {
            let (mut fault, state) = cx.shared.faults.slots[index].clone();
            if state == FaultPhase::Waiting && is_due(cx, &fault) {
                resolve_pod(cx, &mut fault);
                cx.shared.faults.slots[index].0 = fault.clone();
            }
            let next = step(cx, &fault, state);
            match next {
                FaultPhase::Waiting => {}
                FaultPhase::Active { .. } => cx.shared.faults.log.begin(index, &fault, cx.now),
                FaultPhase::Over => cx.shared.faults.log.end(index, cx.now),
            }
            // A fault consumed in the meantime stays consumed.
            if cx.shared.faults.slots[index].1 == state {
                cx.shared.faults.slots[index].1 = next;
            }
            due = earlier(
                due,
                match next {
                    FaultPhase::Waiting => begins(cx, fault.when()),
                    FaultPhase::Active { until } => until,
                    FaultPhase::Over => None,
                },
            );
        }
        due
    }
}

fn is_due(cx: &ReconcileContext<'_>, fault: &WorldFault) -> bool {
    begins(cx, fault.when()).is_some_and(|at| at <= cx.now)
}

/// Replaces a reference to a pod with the node that the pod is on now.
fn resolve_pod(cx: &ReconcileContext<'_>, fault: &mut WorldFault) {
    let Some(node) = fault.node_mut() else {
        return;
    };
    let Some((namespace, prefix)) = pod_named(node) else {
        return;
    };
    let found = cx
        .informer
        .pods_in(namespace)
        .find(|(key, pod)| key.1.starts_with(prefix) && !pod.node.is_empty())
        .map(|(_, pod)| pod.node.clone());
    if let Some(found) = found {
        *node = found;
    } else {
        tracing::warn!(pod = %node, "a fault names a pod that is on no node");
    }
}

fn step(cx: &mut ReconcileContext<'_>, fault: &WorldFault, state: FaultPhase) -> FaultPhase {
    match state {
        FaultPhase::Waiting if is_due(cx, fault) => {
            begin(cx, fault);
            cx.shared.ledger().faults.push((cx.now, fault.clone()));
            // A refusal's duration counts from the first attempt.
            let counted =
                !matches!(fault, WorldFault::UpdateRefused { .. } | WorldFault::NodeStuck { .. });
            FaultPhase::Active {
                until: fault.minutes().filter(|_| counted).map(|m| cx.now + minutes(m)),
            }
        }
        FaultPhase::Active { until: Some(until) } if until <= cx.now => {
            end(cx, fault);
            FaultPhase::Over
        }
        FaultPhase::Active { until: None } if incidents::may_interfere(cx, fault) => {
            FaultPhase::Active { until: Some(cx.now + INTERFERES_AFTER) }
        }
        FaultPhase::Waiting | FaultPhase::Active { .. } | FaultPhase::Over => state,
    }
}

fn begins(cx: &ReconcileContext<'_>, when: When) -> Option<DateTime<Utc>> {
    let from = match when.update {
        None if when.switched => cx.shared.switched,
        None if when.changed => *cx.shared.api.first_change().borrow(),
        None if when.rollout => {
            let ledger = cx.shared.ledger();
            let first = ledger.pool_loads.iter().find(|load| load.pool != "master");
            first.map(|load| load.at)
        }
        None => Some(cx.shared.started),
        Some(nth) => {
            let index = usize::try_from(nth.max(1) - 1).unwrap_or(usize::MAX);
            cx.shared.accepted.get(index).copied()
        }
    };
    from.map(|at| at + minutes(when.after_minutes))
}

fn begin(cx: &mut ReconcileContext<'_>, fault: &WorldFault) {
    match fault {
        WorldFault::DrainBlocked { node, .. } => block_drain(cx, &node_name(node)),
        WorldFault::NodeCordoned { node, .. } => {
            cx.modify(&NODES, None, &node_name(node), |n| {
                n["spec"]["unschedulable"] = json!(true);
            });
        }
        WorldFault::NodeSilent { node, minutes: for_minutes, .. } => {
            let back = for_minutes.map(|m| cx.now + minutes(m));
            cx.shared.freeze(&node_name(node), cx.now, back);
        }
        WorldFault::OperatorDegraded { operator, reason, message, .. } => {
            degrade(cx, operator, &ConditionValue::new("True", reason, message));
        }
        WorldFault::PoolDegraded { pool, reason, .. } => break_node(cx, pool, reason),
        WorldFault::EdgeWithdrawn { from, to, .. } => {
            cx.shared.republish(|graph| {
                graph.withdraw(from, to);
            });
        }
        WorldFault::MachineConfigAdded { pool, .. } => {
            let name = format!("99-{pool}-added-{}", cx.now.timestamp() % 100_000);
            let added = file(ADDED_FILE, &name);
            cx.create(&MACHINECONFIGS, machine_config(&name, pool, &added));
        }
        WorldFault::PoolPaused { pool, .. } => {
            cx.modify(&MACHINECONFIGPOOLS, None, pool, |p| {
                p["spec"]["paused"] = json!(true);
            });
        }
        WorldFault::SignerEnds { days, .. } => expire_signer(cx, *days),
        WorldFault::FileChanged { node, .. } => change_file(cx, &node_name(node), true),
        WorldFault::NodeOff { .. }
        | WorldFault::KubeletDown { .. }
        | WorldFault::NodeOn { .. }
        | WorldFault::NodePressure { .. }
        | WorldFault::SigningRequestPending { .. }
        | WorldFault::PodStuck { .. }
        | WorldFault::PodsStarted { .. }
        | WorldFault::MachineDeleted { .. }
        | WorldFault::NodeReplaced { .. }
        | WorldFault::ScaledUp { .. }
        | WorldFault::BootsIntoPool { .. }
        | WorldFault::ScaledDown { .. }
        | WorldFault::VmsStarted { .. }
        | WorldFault::WorkloadAdded { .. }
        | WorldFault::WorkloadRedeployed { .. }
        | WorldFault::WorkloadScaled { .. }
        | WorldFault::PodsFail { .. }
        | WorldFault::Busy { .. }
        | WorldFault::PullSecretChanged { .. }
        | WorldFault::ReleasePublished { .. }
        | WorldFault::RiskChanged { .. }
        | WorldFault::ClockJump { .. }
        | WorldFault::RaftCut { .. }
        | WorldFault::RaftHangs { .. }
        | WorldFault::RaftCrashes { .. }
        | WorldFault::RaftRejoins { .. }
        | WorldFault::ApiAway { .. } => incidents::begin(cx, fault),
        WorldFault::PullFails { .. } => cx.shared.wake("pinned-images"),
        WorldFault::MirrorPruned { version, what, .. } => {
            on_mirror(cx, version.as_deref(), |all, it| all.prune(it, *what));
        }
        // These wait to be triggered.
        WorldFault::NodeStuck { .. }
        | WorldFault::NodesDie { .. }
        | WorldFault::ServiceFails { .. }
        | WorldFault::DaemonsDeaf { .. }
        | WorldFault::BuildsDelayed { .. }
        | WorldFault::BuildsFail { .. }
        | WorldFault::AlertFires { .. }
        | WorldFault::MonitoringFails { .. }
        | WorldFault::BackupFails { .. }
        | WorldFault::JobsFail { .. }
        | WorldFault::NodeRebootsTwice { .. }
        | WorldFault::NodeUncordoned { .. }
        | WorldFault::MigrationTakenBack { .. }
        | WorldFault::PodsStranded { .. }
        | WorldFault::OperatorSlow { .. }
        | WorldFault::UpdateRefused { .. }
        | WorldFault::EtcdSlow { .. } => {}
    }
}

/// Changes a release in the mirror, by default the last of the EUS path.
fn on_mirror(cx: &ReconcileContext<'_>, version: Option<&str>, change: impl Fn(&dyn Mirror, &str)) {
    if let Some(mirror) = &cx.shared.backends.mirror {
        let last = eus_path(&cx.shared.shape).pop().map(|last| last.version);
        change(mirror.as_ref(), version.or(last.as_deref()).unwrap_or_default());
    }
}

/// Makes the kubelet client signer expire in `days`.
fn expire_signer(cx: &ReconcileContext<'_>, days: i64) {
    let Some((ns, secret)) = SIGNERS[TO_KUBELET].secret else {
        return;
    };
    let ends = cx.now + TimeDelta::days(days);
    cx.modify(&SECRETS, Some(ns), secret, |s| {
        annotate(
            s,
            "auth.openshift.io/certificate-not-before",
            &rfc3339(ends - TimeDelta::days(365)),
        );
        annotate(s, "auth.openshift.io/certificate-not-after", &rfc3339(ends));
    });
}

fn end(cx: &mut ReconcileContext<'_>, fault: &WorldFault) {
    match fault {
        WorldFault::DrainBlocked { node, .. } => {
            let budget = blocker(&node_name(node)).name;
            if cx.store.delete(&PDBS, Some(LEGACY), &budget, &Preconditions::default()).is_err() {
                tracing::debug!(budget, "the budget that blocked a drain was already gone");
            }
        }
        WorldFault::NodeCordoned { node, .. } => {
            cx.modify(&NODES, None, &node_name(node), |n| {
                n["spec"].as_object_mut().map(|s| s.remove("unschedulable"));
            });
        }
        WorldFault::OperatorDegraded { operator, .. } => {
            degrade(cx, operator, &ConditionValue::new("False", "AsExpected", "All is well"));
            cx.shared.wake("cvo");
        }
        WorldFault::PoolDegraded { pool, reason, .. } => repair_nodes(cx, pool, reason),
        WorldFault::FileChanged { node, .. } => change_file(cx, &node_name(node), false),
        WorldFault::PoolPaused { pool, .. } => {
            cx.modify(&MACHINECONFIGPOOLS, None, pool, |p| {
                p["spec"]["paused"] = json!(false);
            });
        }
        WorldFault::NodePressure { .. }
        | WorldFault::SigningRequestPending { .. }
        | WorldFault::PodStuck { .. }
        | WorldFault::PodsStarted { .. }
        | WorldFault::WorkloadRedeployed { .. }
        | WorldFault::RaftCut { .. }
        | WorldFault::RaftHangs { .. }
        | WorldFault::MigrationTakenBack { .. }
        | WorldFault::ApiAway { .. }
        | WorldFault::NodeUncordoned { .. } => {
            incidents::end(cx, fault);
        }
        WorldFault::PullFails { .. } => cx.shared.wake("pinned-images"),
        WorldFault::DaemonsDeaf { .. } => cx.shared.wake("mco"),
        WorldFault::BuildsDelayed { .. } => cx.shared.wake("images"),
        WorldFault::MirrorPruned { version, .. } => {
            on_mirror(cx, version.as_deref(), |mirror, it| mirror.refill(it));
        }
        // The kubelets recover a silent node and failing pods; the others need no revert.
        WorldFault::NodeSilent { .. }
        | WorldFault::PodsFail { .. }
        | WorldFault::NodesDie { .. }
        | WorldFault::WorkloadAdded { .. }
        | WorldFault::WorkloadScaled { .. }
        | WorldFault::AlertFires { .. }
        | WorldFault::MonitoringFails { .. }
        | WorldFault::BackupFails { .. }
        | WorldFault::JobsFail { .. }
        | WorldFault::NodeOff { .. }
        | WorldFault::KubeletDown { .. }
        | WorldFault::NodeOn { .. }
        | WorldFault::ServiceFails { .. }
        | WorldFault::BuildsFail { .. }
        | WorldFault::NodeStuck { .. }
        | WorldFault::OperatorSlow { .. }
        | WorldFault::UpdateRefused { .. }
        | WorldFault::EdgeWithdrawn { .. }
        | WorldFault::MachineConfigAdded { .. }
        | WorldFault::SignerEnds { .. }
        | WorldFault::NodeRebootsTwice { .. }
        | WorldFault::MachineDeleted { .. }
        | WorldFault::NodeReplaced { .. }
        | WorldFault::ScaledUp { .. }
        | WorldFault::BootsIntoPool { .. }
        | WorldFault::ScaledDown { .. }
        | WorldFault::VmsStarted { .. }
        | WorldFault::Busy { .. }
        | WorldFault::PullSecretChanged { .. }
        | WorldFault::ReleasePublished { .. }
        | WorldFault::RiskChanged { .. }
        | WorldFault::ClockJump { .. }
        | WorldFault::RaftCrashes { .. }
        | WorldFault::RaftRejoins { .. }
        | WorldFault::PodsStranded { .. }
        | WorldFault::EtcdSlow { .. } => {}
    }
}

fn degrade(cx: &ReconcileContext<'_>, operator: &str, value: &ConditionValue) {
    cx.modify(&CLUSTEROPERATORS, None, operator, |o| {
        set_condition(o, "Degraded", value, cx.now);
    });
}

fn blocker(node: &str) -> Workload {
    Workload {
        namespace: LEGACY.into(),
        name: format!("till-{node}"),
        replicas: 1,
        role: "worker".into(),
        grace: 10,
        requests: PodRequests::default(),
        budget: Some(json!({ "minAvailable": 1 })),
    }
}

/// Places a pod on a node, with a budget that allows no disruption.
fn block_drain(cx: &ReconcileContext<'_>, node: &str) {
    let workload = blocker(node);
    if pin_workload(cx, &workload, node, &[]).is_some()
        && let Some(budget) = budget_object(&workload, cx.now)
    {
        cx.create(&PDBS, budget);
    }
}

/// Makes a pool's first settled node report an error.
fn break_node(cx: &ReconcileContext<'_>, pool: &str, reason: &str) {
    let prefix = format!("rendered-{pool}-");
    let settled = cx.informer.nodes.iter().find(|(_, n)| {
        annotation(n, &mco("currentConfig")).starts_with(&prefix)
            && annotation(n, &mco("state")) == "Done"
    });
    let Some((node, _)) = settled else { return };
    cx.modify(&NODES, None, node, |n| {
        annotate(n, &mco("state"), "Degraded");
        annotate(n, &mco("reason"), reason);
    });
}

fn repair_nodes(cx: &ReconcileContext<'_>, pool: &str, reason: &str) {
    let prefix = format!("rendered-{pool}-");
    for (node, object) in &cx.informer.nodes {
        if annotation(object, &mco("currentConfig")).starts_with(&prefix)
            && annotation(object, &mco("reason")) == reason
        {
            cx.modify(&NODES, None, node, |n| {
                annotate(n, &mco("state"), "Done");
                annotate(n, &mco("reason"), "");
            });
        }
    }
}

/// Edits or restores a managed file. The daemon watches its files only between updates, and needs
/// neither a new `desiredConfig` nor a drain to report one.
fn change_file(cx: &ReconcileContext<'_>, node: &str, is_changed: bool) {
    const MISMATCH: &str = "content mismatch for file \"/etc/containers/registries.conf\"";
    cx.modify(&NODES, None, node, |n| {
        if is_changed && annotation(n, &mco("state")) == "Done" {
            annotate(n, &mco("state"), "Degraded");
            annotate(n, &mco("reason"), MISMATCH);
        } else if !is_changed && annotation(n, &mco("reason")) == MISMATCH {
            annotate(n, &mco("state"), "Done");
            annotate(n, &mco("reason"), "");
        }
    });
}
