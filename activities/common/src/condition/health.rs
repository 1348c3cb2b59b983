//! The one judgement of a cluster's health. A finding stops only a step that it can harm.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    CephCluster, ClusterOperator, Condition, Conditions as _, MachineConfigPool, Node, View as _,
};
use windlass_cluster::{PoolName, Snapshot};
use windlass_engine::Timestamp;

use super::cure::{condition_cure, has_left_drain_request, offer_way_back};
use super::nodes::{is_scaled_down, not_settled};
use super::operators::operator_faults;
use super::recorded::{SubjectKind, Symptom};
use super::{
    Concern, Reason, Round, configuring, moves, never_returned, not_ready, operator_progress,
    pool_rolled_out, pool_troubles,
};
use crate::check::{AcceptedFindings, FindingKey};
use crate::text::list;

/// What a run is about to do.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NextStep {
    /// An update of the control plane to another minor release.
    Hop,
    /// The same within a minor release, which may be the cure for an operator.
    PatchHop,
    /// The rollout of a pool, or one round of it.
    Pool {
        pool: PoolName,
        /// The value that the run is going to write.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        max_unavailable: Option<String>,
    },
    /// Anything else in an update: a soak, a playbook, the update of an installed operator.
    Other,
    /// The final verification.
    End,
    /// Work that needs every node in service, such as a network migration.
    AllNodes,
}

impl NextStep {
    /// These wait for each operator, and some operators wait for a pod on each node.
    fn needs_every_operator(&self) -> bool {
        matches!(self, Self::Hop | Self::PatchHop | Self::AllNodes)
    }
}

/// What a finding does to the next step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bearing {
    /// The step waits until it heals.
    Holds,
    /// The same for what normally ends by itself within minutes. It does not refuse a start.
    Delays,
    /// The step waits until it heals, or is accepted.
    Asks,
    /// It is only named.
    Passes,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HealthFinding {
    pub key: FindingKey,
    pub reason: Reason,
    pub bearing: Bearing,
    /// Whether it passes because its own key is accepted.
    pub is_accepted: bool,
}

impl HealthFinding {
    fn new(check: &str, symptom: &str, reason: Reason, bearing: Bearing) -> Self {
        Self {
            key: FindingKey::new(check, &reason.subject, symptom),
            reason,
            bearing,
            is_accepted: false,
        }
    }

    pub fn is_covered_by(&self, accepted: &AcceptedFindings) -> bool {
        self.bearing == Bearing::Asks && accepted.contains(&self.key)
    }

    /// Whether a node that is down is enough to explain it.
    pub fn may_echo_dead_node(&self) -> bool {
        self.bearing == Bearing::Asks && self.key.symptom == MISSES_A_NODE
    }

    /// Its reason, unless it passes.
    pub fn objection(self) -> Option<Reason> {
        (self.bearing != Bearing::Passes).then_some(self.reason)
    }
}

/// Without one of these, a reboot can cost the cluster its API, or pods their successors.
const CORE_OPERATORS: [&str; 5] =
    ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "openshift-apiserver"];

/// The symptom of an operator that [`misses_a_node`]. It is not `degraded`, so that to accept it
/// excuses no other fault of that operator.
pub const MISSES_A_NODE: &str = "misses-a-node";

/// A new node that is not set up after this long is not going to be.
const JOIN_LIMIT: Duration = Duration::from_mins(20);

const NOT_READY: &str = "not-ready";

/// The annotation of a pool that a run's admission policy holds. The cluster shows no refusal, so
/// this tells a stranger.
pub const HELD: &str = "windlass.dev/held";

/// Everything that is not as on a spotless cluster, and what it does to the `next` step.
pub fn findings(
    snapshot: &Snapshot,
    storage: &[CephCluster],
    next: &NextStep,
    accepted: &AcceptedFindings,
) -> Vec<HealthFinding> {
    let nodes = snapshot.restless_nodes();
    let nodes: Vec<_> = nodes.filter_map(|node| of_node(node, snapshot.now, next)).collect();
    let has_accepted_node = nodes.iter().any(|it| it.is_covered_by(accepted));

    let mut found = missing(snapshot);
    for operator in snapshot.release_operators() {
        found.extend(of_operator(snapshot, operator, next));
    }
    found.extend(nodes);
    for pool in snapshot.pools.values() {
        let mut of_pool = of_pool(snapshot, pool, next);
        of_pool.retain(|new| found.iter().all(|known| known.reason != new.reason));
        found.extend(of_pool);
    }
    found.extend(without_slot(snapshot, next));
    found.extend(of_version(snapshot, next));
    found.extend(storage_findings(storage, next));
    for finding in &mut found {
        offer_way_back(&mut finding.reason, snapshot);
        finding.is_accepted = finding.is_covered_by(accepted);
        if finding.is_accepted || has_accepted_node && finding.may_echo_dead_node() {
            finding.bearing = Bearing::Passes;
        }
    }
    found
}

/// Whether this operator is degraded only because it has waited ten minutes for a pod on every node.
/// upstream: daemon-needs-every-node, network-needs-every-node
pub fn misses_a_node(snapshot: &Snapshot, operator: &str) -> bool {
    let found = snapshot.operators.get(operator);
    found.is_some_and(|it| misses_only(it, snapshot.restless_nodes().count()))
}

/// The same, on a cluster where so many nodes are down or under way.
pub fn misses_only(operator: &ClusterOperator, nodes: usize) -> bool {
    let degraded = operator.holds("Degraded");
    degraded.is_some_and(|it| match (operator.name(), it.reason.as_str()) {
        ("machine-config", "MachineConfigDaemonFailed") => true,
        ("network", "RolloutHung") => {
            !it.whole_message().contains("CrashLoopBackOff")
                && awaited_nodes(operator).unwrap_or(0) <= nodes
        }
        _ => false,
    })
}

/// The most nodes on which one of the network operator's DaemonSets lacks its pod.
fn awaited_nodes(network: &ClusterOperator) -> Option<usize> {
    let counts = network.holds("Progressing")?.whole_message().split("(awaiting ");
    counts.filter_map(|it| it.split_once(" nodes)")?.0.parse().ok()).max()
}

/// The key under which a worker that is down is accepted.
pub fn dead_node_key(node: &str) -> FindingKey {
    FindingKey::new("nodes", SubjectKind::Node.named(node), NOT_READY)
}

pub(super) fn is_core(operator: &ClusterOperator) -> bool {
    CORE_OPERATORS.contains(&operator.name())
}

fn missing(snapshot: &Snapshot) -> Vec<HealthFinding> {
    let kinds = [
        ("operators", "operators", snapshot.operators.is_empty()),
        ("nodes", "nodes", snapshot.nodes.is_empty()),
        ("version", "ClusterVersion", snapshot.version().is_none()),
    ];
    let missing = kinds.into_iter().filter(|(_, _, is_missing)| *is_missing);
    missing
        .map(|(check, kind, _)| {
            let reason = Reason::waiting("the cluster", format!("has no {kind}"));
            HealthFinding::new(check, "missing", reason, Bearing::Holds)
        })
        .collect()
}

fn of_operator(
    snapshot: &Snapshot,
    operator: &ClusterOperator,
    next: &NextStep,
) -> Vec<HealthFinding> {
    let now = snapshot.now;
    let mut found = Vec::new();
    for (mut symptom, reason) in operator_faults(operator, now) {
        if symptom == "degraded" && misses_a_node(snapshot, operator.name()) {
            symptom = MISSES_A_NODE;
        }
        let bearing = if is_core(operator) || matches!(next, NextStep::Hop | NextStep::AllNodes) {
            Bearing::Holds
        } else {
            Bearing::Asks
        };
        found.push(HealthFinding::new("operators", symptom, reason, bearing));
    }
    // A broken operator often never stops progressing, so its fault alone decides.
    let bearing = if next.needs_every_operator() && found.is_empty() {
        Bearing::Delays
    } else {
        Bearing::Passes
    };
    let progress = operator_progress(operator, now);
    found.extend(progress.map(|it| HealthFinding::new("operators", "progressing", it, bearing)));
    found
}

fn of_node(node: &Node, now: Timestamp, next: &NextStep) -> Option<HealthFinding> {
    let mut reason = not_settled(node)?;
    let (symptom, before_hop, otherwise) = if is_scaled_down(node) {
        ("leaving", Bearing::Passes, Bearing::Passes)
    } else if is_new(node, now) {
        ("joining", Bearing::Delays, Bearing::Passes)
    } else if never_returned(node, now) {
        reason.remedy = condition_cure(node);
        (NOT_READY, Bearing::Holds, Bearing::Asks)
    } else if moves(node) {
        ("under-way", Bearing::Holds, Bearing::Holds)
    } else if node.is_degraded() {
        ("degraded", Bearing::Holds, Bearing::Holds)
    } else if has_left_drain_request(node) && not_ready(node).is_none() {
        ("drain-request", Bearing::Holds, Bearing::Holds)
    } else if not_ready(node).is_some() || configuring(node).is_some() {
        (NOT_READY, Bearing::Holds, Bearing::Asks)
    } else {
        ("cordoned", Bearing::Passes, Bearing::Passes)
    };
    let bearing = if node.is_control_plane() || *next == NextStep::AllNodes {
        Bearing::Holds
    } else if next.needs_every_operator() {
        before_hop
    } else {
        otherwise
    };
    if symptom == "cordoned" && bearing == Bearing::Passes {
        reason = Reason::waiting(reason.subject, Symptom::Cordoned.words()).since(reason.since);
    }
    Some(HealthFinding::new("nodes", symptom, reason, bearing))
}

/// Whether it has just joined, and is not set up yet.
pub(super) fn is_new(node: &Node, now: Timestamp) -> bool {
    let created = node.metadata.creation_timestamp.as_ref();
    let created = created.map(|at| Timestamp::from_micros(at.0.as_microsecond()));
    node.is_joining() && created.is_some_and(|at| now.since(at) < JOIN_LIMIT)
}

fn of_pool(snapshot: &Snapshot, pool: &MachineConfigPool, next: &NextStep) -> Vec<HealthFinding> {
    let holds = |symptom, reason| HealthFinding::new("pools", symptom, reason, Bearing::Holds);
    let troubles = pool_troubles(pool);
    let mut rollout = Vec::new();
    // A pool that is paused, or open under the admission policy, is behind on purpose.
    if !pool.spec.paused && pool.annotation(HELD).is_none() {
        let must_be_whole = pool.is_required_for_upgrade() || *next == NextStep::AllNodes;
        if must_be_whole || !Round::of(snapshot, pool).is_idle() {
            let verdict = pool_rolled_out(snapshot, &PoolName::new(pool.name()), None);
            rollout.extend_from_slice(verdict.reasons());
            rollout.retain(|reason| !troubles.contains(reason));
        }
    }
    let degraded = troubles.into_iter().map(|it| holds("degraded", it));
    let rolling = rollout.into_iter().map(|it| holds("rolling", it));
    degraded.chain(rolling).collect()
}

/// The nodes for which the next pool's controller would choose none.
fn without_slot(snapshot: &Snapshot, next: &NextStep) -> Vec<HealthFinding> {
    let NextStep::Pool { pool, max_unavailable } = next else {
        return Vec::new();
    };
    let Some(mut pool) = snapshot.pool(pool).cloned() else {
        return Vec::new();
    };
    if let Some(value) = max_unavailable {
        pool.spec.max_unavailable = Some(IntOrString::String(value.clone()));
    }
    let nodes = Round::of(snapshot, &pool).standstill().into_iter();
    nodes.map(|reason| HealthFinding::new("pools", "no-slot", reason, Bearing::Holds)).collect()
}

fn of_version(snapshot: &Snapshot, next: &NextStep) -> Vec<HealthFinding> {
    let mut found = Vec::new();
    for (kind, symptom) in [("Failing", "failing"), ("Progressing", "progressing")] {
        let Some(condition) = snapshot.version().and_then(|it| it.holds(kind)) else {
            continue;
        };
        if kind == "Failing" && echoes_operators(condition) && *next != NextStep::AllNodes {
            continue;
        }
        let what = format!("is {symptom}: {}", condition.explanation());
        let reason = Reason::waiting("the cluster version", what).since(condition.since());
        found.push(HealthFinding::new("version", symptom, reason, Bearing::Holds));
    }
    found
}

/// Whether the ClusterVersion's `Failing` only repeats what operators report.
/// upstream: failing-echoes-operators
pub fn echoes_operators(failing: &Condition) -> bool {
    match failing.whole_message().split_once("\n* ") {
        Some((_, errors)) if failing.reason == "MultipleErrors" => {
            errors.split("\n* ").all(|error| error.starts_with("Cluster operator"))
        }
        _ => failing.reason.starts_with("ClusterOperator"),
    }
}

/// The part of [`findings`] that no watch covers.
pub fn storage_findings(storage: &[CephCluster], next: &NextStep) -> Vec<HealthFinding> {
    let mut found = Vec::new();
    for ceph in storage {
        let health = ceph.status.ceph.health.as_str();
        if matches!(health, "HEALTH_OK" | "HEALTH_WARN" | "") {
            continue;
        }
        // upstream: external-ceph
        let (mut bearing, effect) = if ceph.spec.external.enable {
            let effect =
                "it is external, so no reboot harms it, but moved pods may not get their volumes";
            (Bearing::Asks, effect)
        } else {
            (Bearing::Holds, "another reboot may lose data")
        };
        if *next == NextStep::End {
            bearing = Bearing::Passes;
        }
        let subject = format!("storage cluster {}/{}", ceph.namespace_name(), ceph.name());
        let what = format!("reports {health}{}: {effect}", ceph_details(ceph));
        let reason = Reason::waiting(subject, what)
            .look("oc describe cephclusters -A".to_owned())
            .graded(Concern::Broken);
        found.push(HealthFinding::new("storage", "failing", reason, bearing));
    }
    found
}

/// Ceph's own causes, the errors first, in brackets. Empty if it gives none.
fn ceph_details(ceph: &CephCluster) -> String {
    let mut details: Vec<_> = ceph.status.ceph.details.iter().collect();
    if details.is_empty() {
        return String::new();
    }
    details.sort_by_key(|(_, it)| it.severity == "HEALTH_WARN");
    let lines = details.iter().map(|(code, it)| format!("{code}: {}", it.message));
    let lines: Vec<String> = lines.collect();
    format!(" ({})", list::entries(&lines, 3).join("; "))
}

#[cfg(test)]
mod tests;
