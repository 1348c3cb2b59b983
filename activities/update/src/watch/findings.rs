//! Why a stage is not over, by the conditions that a run waits on.

use windlass_cluster::views::{
    ClusterVersion, Conditions as _, HistoryState, MachineConfigPool, Status, View as _,
};
use windlass_cluster::{PoolName, Snapshot};
use windlass_common::condition::recorded::{SubjectKind, UPDATE};
use windlass_common::condition::{
    Concern, Reason, Round, control_plane_done, operator_troubles, pool_rolled_out,
};
use windlass_openshift::guard::GUARDED;
use windlass_openshift::guard::policy::{TICKETS, VERSION};

use super::stage::{eus_goal, pools_behind, release_under_way};
use super::warnings::{set_paused, worker_pools};
use super::{SkippedPools, Stage};

pub(super) fn reasons(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    stage: &Stage,
    skipped: &SkippedPools,
) -> Vec<Reason> {
    let mut reasons = match stage {
        Stage::Idle { version } => {
            let mut reasons = before_update(snapshot, cluster, version);
            reasons.extend(policy(snapshot));
            return reasons;
        }
        Stage::ControlPlane { .. } => control_plane(snapshot, cluster),
        Stage::BetweenHops { version, goal } => {
            let what = format!("is at {version}; the next hop to {goal} is not requested yet");
            let mut reasons = vec![Reason::waiting("the control plane", what)];
            reasons.extend(not_upgradeable(cluster));
            reasons.extend(ailing_operators(snapshot));
            reasons
        }
        Stage::Paused { .. } => ailing_operators(snapshot),
        Stage::Pools { .. } | Stage::Complete { .. } => Vec::new(),
    };
    // A run that lives has its policies throughout, and no one need be told while it works.
    if !stage.is_moving() {
        reasons.extend(policy(snapshot));
    }
    for pool in pools_behind(snapshot, skipped) {
        reasons.extend(skipped.reason(pool));
        for reason in of_pool(snapshot, pool) {
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
    }
    reasons
}

fn policy(snapshot: &Snapshot) -> Option<Reason> {
    let mut pools = snapshot.pools.values();
    pools.find(|pool| pool.annotation(GUARDED).is_some())?;
    let what = format!(
        "is guarded by a windlass run: admission policy {VERSION} refuses an update by hand, and \
         {TICKETS} may hold the workers"
    );
    Some(Reason::waiting("the cluster", what))
}

fn before_update(snapshot: &Snapshot, cluster: &ClusterVersion, version: &str) -> Vec<Reason> {
    let what = format!("is at {version}, and no update is requested");
    let mut reasons = vec![Reason::waiting("the cluster", what)];
    let Some(goal) = eus_goal(cluster, version) else {
        return reasons;
    };
    for pool in worker_pools(snapshot).filter(|pool| !pool.spec.paused) {
        let what = format!("is not paused; pause it before an EUS update to {goal}");
        let reason = Reason::waiting(subject(pool), what).remedy(set_paused(pool, true));
        reasons.push(reason.graded(Concern::Odd));
    }
    reasons.extend(not_upgradeable(cluster));
    reasons
}

fn control_plane(snapshot: &Snapshot, cluster: &ClusterVersion) -> Vec<Reason> {
    let mut reasons = Vec::new();
    // A run would fail on this, so its condition gives no reason.
    for pool in snapshot.required_pools().filter(|pool| pool.spec.paused) {
        let what = "is paused, and the control plane can't finish without it";
        let reason = Reason::waiting(subject(pool), what).remedy(set_paused(pool, false));
        reasons.push(reason.graded(Concern::Broken));
    }
    if let Some(invalid) = cluster.holds("Invalid") {
        let what = format!("is not valid: {}", invalid.explanation());
        let reason = Reason::waiting(UPDATE, what).since(invalid.since());
        reasons.push(reason.graded(Concern::Broken));
    }
    if let Some(release) = release_under_way(cluster) {
        reasons.extend_from_slice(control_plane_done(snapshot, &release).reasons());
    }
    reasons.extend(unfinished_update(cluster));
    reasons
}

fn unfinished_update(cluster: &ClusterVersion) -> Option<Reason> {
    let [current, previous, ..] = cluster.status.history.as_slice() else {
        return None;
    };
    if [current.state, previous.state].contains(&HistoryState::Completed) {
        return None;
    }
    let last = cluster.completed().map_or("none", |it| it.version.as_str());
    let what = format!("to {} never completed; last complete release: {last}", previous.version);
    Some(Reason::waiting("the previous update", what).graded(Concern::Odd))
}

fn of_pool(snapshot: &Snapshot, pool: &MachineConfigPool) -> Vec<Reason> {
    if pool.spec.paused {
        let mut reasons = vec![Reason::waiting(subject(pool), "is paused")];
        let round = Round::of(snapshot, pool);
        if !round.under_way.is_empty() {
            reasons.extend(round.progress());
        }
        return reasons;
    }
    let verdict = pool_rolled_out(snapshot, &PoolName::new(pool.name()), None);
    verdict.reasons().to_vec()
}

fn not_upgradeable(cluster: &ClusterVersion) -> Option<Reason> {
    let condition = cluster.condition("Upgradeable")?;
    if condition.status != Status::False {
        return None;
    }
    let what = format!("would be refused: {}", condition.explanation());
    Some(Reason::waiting("the next hop", what).graded(Concern::Odd))
}

fn ailing_operators(snapshot: &Snapshot) -> Vec<Reason> {
    let operators = snapshot.release_operators();
    let troubles = operators.flat_map(|operator| operator_troubles(operator, snapshot.now));
    troubles.filter(|it| it.concern != Concern::Waiting).collect()
}

fn subject(pool: &MachineConfigPool) -> String {
    SubjectKind::Pool.named(pool.name())
}
