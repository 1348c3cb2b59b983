//! The health of a hosted cluster before a disruptive step, and at the end of a run.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::CapiMachine;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, HEALTH_LIMIT, PlanState, Planning, Spread, card, waits,
    waits_for_healing,
};
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::health::{MISSES_A_NODE, echoes_operators, misses_only};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict, operator_faults, operator_progress};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::list;
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::recheck::PASSING;

use crate::checks;
use crate::guest::HOSTED_NODE;
use crate::pools::is_down;
use crate::pools::observation::{
    NodePoolObservation, READ_POOL, about_pool, is_held, paused_pool, read_machines,
};
use crate::state::{HostedObservation, about_hosted, state_permissions};
use crate::target::HostedRef;

/// The symptom of a hosted cluster or a node pool that someone has paused.
pub(crate) const PAUSED: &str = "paused";
/// The symptom of a node pool that is rolling something out.
pub(crate) const CHANGING: &str = "changing";
/// The symptom of a node that is down.
pub(crate) const NOT_READY: &str = "not-ready";

/// Maximum troubles named in the evidence; the rest are counted.
const MAX_LISTED: usize = 4;

/// Waits until the hosted cluster is healthy three times in a row.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedHealthy {
    pub cluster: HostedRef,
    /// Whether operators and nodes are checked in the hosted API.
    pub with_api: bool,
    /// Whether it must also accept a new minor release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub before_minor: bool,
    /// A pool that must not be changing or paused, unless an update holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steady_pool: Option<String>,
    /// Machines that the next step repairs. While one is down, so may the operators on the nodes be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excused: Vec<String>,
    /// A recheck follows, and judges whatever lasts. The step then waits only for what may pass by
    /// itself, and for 20 minutes at most.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_settles: bool,
    /// The step does not wait for these.
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
}

/// Something that is not as on a healthy hosted cluster. The start's check, the wait for health and
/// the recheck all judge these, so that an acceptance means the same to each.
pub(crate) struct Trouble {
    pub(crate) key: FindingKey,
    pub(crate) reason: Reason,
    pub(crate) kind: TroubleKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TroubleKind {
    Fault,
    OperatorFault,
    /// A condition of the HostedCluster that only repeats the faults of operators.
    Echo,
    /// A component of the control plane has not rolled out.
    ComponentRollout,
    OperatorRollout,
}

/// A node has the same name in a key as any other cluster's, so that a dead one calls a person as soon.
pub(crate) fn health_key(reason: &Reason, symptom: &str) -> FindingKey {
    let node = reason.subject.strip_prefix(HOSTED_NODE);
    let object = node.map_or_else(|| reason.subject.clone(), |it| SubjectKind::Node.named(it));
    FindingKey::new(checks::HEALTH.id, object, symptom)
}

impl Trouble {
    fn new(kind: TroubleKind, symptom: &str, reason: Reason) -> Self {
        let key = health_key(&reason, symptom);
        Self { key, reason, kind }
    }

    /// A fault that another check than `hosted-health` reports.
    fn of_check(check: &str, symptom: &str, reason: Reason) -> Self {
        Self {
            key: FindingKey::new(check, &reason.subject, symptom),
            reason,
            kind: TroubleKind::Fault,
        }
    }

    fn may_pass(&self, now: Timestamp) -> bool {
        let is_young = self.reason.since.is_none_or(|it| now.since(it) < PASSING);
        is_young && self.reason.concern != Concern::Broken
    }
}

/// Why the HyperShift operator would refuse a new minor release. It takes Unknown for False.
pub(crate) fn not_upgradeable(state: &HostedObservation) -> Option<Trouble> {
    let condition = state
        .hosted
        .condition("ClusterVersionUpgradeable")
        .filter(|condition| condition.status != Status::True)?;
    let what = format!("does not accept a new minor release: {}", condition.explanation());
    let reason = about_hosted(&state.cluster, what).since(condition.since()).graded(Concern::Slow);
    Some(Trouble::new(TroubleKind::Fault, "not-upgradeable", reason))
}

/// Whether that objection is one that the run answers with an acknowledgement.
pub(crate) fn asks_for_acknowledgement(state: &HostedObservation) -> bool {
    let upgradeable = state.hosted.condition("ClusterVersionUpgradeable");
    upgradeable.is_some_and(|one| one.reason == "AdminAckRequired")
        && state.guest.objects().is_some()
}

/// The troubles of the control plane, the operators and the nodes. Machines that are `down` excuse
/// their own nodes and the operators.
pub(crate) fn troubles(state: &HostedObservation, down: &[CapiMachine]) -> Vec<Trouble> {
    let with_operators = state.has_nodes() && down.is_empty();
    let mut found = Vec::new();
    for (condition, reason) in state.problems(with_operators) {
        let kind = if condition.kind == "ClusterVersionSucceeding" && echoes_operators(condition) {
            TroubleKind::Echo
        } else {
            TroubleKind::Fault
        };
        found.push(Trouble::new(kind, &condition.kind, reason));
    }
    for reason in state.rollouts() {
        found.push(Trouble::new(TroubleKind::ComponentRollout, "rolling", reason));
    }
    let Some(guest) = state.guest.objects() else {
        return found;
    };
    let operators = if with_operators { guest.operators.as_slice() } else { &[] };
    let is_away = |node: &&Node| guest.down(node).is_some();
    let away = guest.nodes.iter().filter(is_away).count();
    for operator in operators {
        let about = |reason| guest.about_operator(operator.name(), reason);
        for (mut symptom, reason) in operator_faults(operator, state.now) {
            if symptom == "degraded" && away > 0 && misses_only(operator, away) {
                symptom = MISSES_A_NODE;
            }
            found.push(Trouble::new(TroubleKind::OperatorFault, symptom, about(reason)));
        }
        if let Some(reason) = operator_progress(operator, state.now) {
            let kind = match operator.condition("Progressing") {
                Some(_) => TroubleKind::OperatorRollout,
                None => TroubleKind::OperatorFault,
            };
            found.push(Trouble::new(kind, "progressing", about(reason)));
        }
    }
    for node in &guest.nodes {
        if down.iter().all(|it| it.node() != Some(node.name()))
            && let Some(reason) = guest.down(node)
        {
            found.push(Trouble::new(TroubleKind::Fault, NOT_READY, reason));
        }
    }
    found
}

impl AwaitHostedHealthy {
    pub fn of(cluster: HostedRef, with_api: bool) -> Self {
        Self {
            cluster,
            with_api,
            before_minor: false,
            steady_pool: None,
            excused: Vec::new(),
            only_settles: false,
            accepted: AcceptedFindings::new(),
        }
    }

    async fn observe(&self, world: &Cluster, waited: Duration) -> Result<Verdict, ActivityError> {
        let state = HostedObservation::read(&self.cluster, world, self.with_api).await?;
        let management = self.cluster.management(world).await?;
        let mut down = Vec::new();
        if !self.excused.is_empty() {
            down = read_machines(&self.cluster, &management, None).await?;
            down.retain(|it| self.excused.iter().any(|name| name == it.name()));
            down.retain(|it| is_down(it, &state.guest));
        }
        let mut found = troubles(&state, &down);
        let paused = state.paused();
        found.extend(paused.map(|it| Trouble::of_check(checks::LEFTOVERS.id, PAUSED, it)));
        let outage = state.guest.outage();
        found.extend(outage.map(|it| Trouble::of_check(checks::ACCESS.id, "down", it)));
        let mut pools = state.pools.iter();
        if let Some(pool) = pools.find(|it| self.steady_pool.as_deref() == Some(it.name())) {
            let seen = NodePoolObservation::read(&self.cluster, &management, pool.name()).await?;
            let of_pool = self.pool_troubles(&state, &seen, !found.is_empty());
            found.extend(of_pool);
        }
        let may_wait = !self.only_settles || waited < PASSING;
        let (awaited, left): (Vec<Trouble>, Vec<Trouble>) = found.into_iter().partition(|it| {
            may_wait
                && !self.accepted.contains(&it.key)
                && (!self.only_settles || it.may_pass(state.now))
        });
        let mut reasons: Vec<Reason> = awaited.into_iter().map(|it| it.reason).collect();
        // However old this objection is, an acknowledgement that was just given may end it.
        if self.before_minor && may_wait {
            reasons.extend(not_upgradeable(&state).map(|it| it.reason));
        }
        // A silent node may be why the rest does not settle, and only a listed one calls a person.
        if !reasons.is_empty() {
            let is_cause =
                |it: &&Trouble| it.reason.is_silent_node && !self.accepted.contains(&it.key);
            reasons.extend(left.iter().filter(is_cause).map(|it| it.reason.clone()));
        }
        Ok(Verdict::from_reasons(reasons, || evidence(&state, &down, &left)))
    }

    fn pool_troubles(
        &self,
        state: &HostedObservation,
        seen: &NodePoolObservation,
        has_others: bool,
    ) -> Vec<Trouble> {
        let pool = &seen.pool;
        let steady = |symptom, reason| Trouble::of_check(checks::POOLS_STEADY.id, symptom, reason);
        let mut found = Vec::new();
        if !is_held(pool) {
            let paused = paused_pool(&self.cluster, pool, state.now);
            found.extend(paused.map(|it| Trouble::of_check(checks::LEFTOVERS.id, PAUSED, it)));
            found.extend(seen.changes().into_iter().map(|it| steady(CHANGING, it)));
            let degraded = seen.degraded(&state.guest).into_iter();
            found.extend(degraded.map(|it| steady("degraded", it)));
        } else if has_others
            && !self.only_settles
            && seen.machines.iter().any(|it| it.node().is_none())
        {
            let what = "has a machine that may not boot while the pool is paused";
            let reason = about_pool(&self.cluster, pool.name(), what).remedy(
                "if that is the cause, start the run again with --accept-check hosted-health",
            );
            found.push(steady("short", reason));
        }
        found
    }
}

/// `left` are the troubles that the step has not waited for.
fn evidence(state: &HostedObservation, down: &[CapiMachine], left: &[Trouble]) -> String {
    if !left.is_empty() {
        let mut subjects: Vec<&str> = left.iter().map(|it| it.reason.subject.as_str()).collect();
        subjects.dedup();
        return format!("not healthy: {}", list::and_more(&subjects, MAX_LISTED));
    }
    let plane = count(state.workloads.len(), "component");
    match state.guest.objects() {
        None => format!("{plane} available; the hosted API was not checked"),
        Some(_) if !down.is_empty() => format!(
            "{plane} available; the operators were not checked, because the run repairs machines \
             that are down"
        ),
        Some(guest) if guest.nodes.is_empty() => format!("{plane} available, no nodes"),
        Some(guest) => format!(
            "{plane} and {} available, {} ready",
            count(guest.operators.len(), "operator"),
            count(guest.nodes.len(), "node")
        ),
    }
}

impl ClusterActivity for AwaitHostedHealthy {
    card!("check-hosted-health", Observe, HealthWait);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let further = if self.before_minor { " and accepts a new minor release" } else { "" };
        format!("wait until {} is healthy{further}", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [&state_permissions(), READ_POOL].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::SETTLE
    }

    fn limits(&self) -> ActivityOptions {
        if self.only_settles {
            return waits_for_healing(HEALTH_LIMIT);
        }
        waits(HEALTH_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        let waited = || cx.now().since(began);
        poll::until_met(&cx, 3, &|| Box::pin(self.observe(cx.world(), waited()))).await
    }
}
