//! The usual mistakes of a manual EUS update. Each text stays the same while its cause lasts.

use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{
    ClusterVersion, Conditions as _, MachineConfigPool, Status, View as _,
};
use windlass_cluster::{PoolName, Snapshot};
use windlass_engine::Timestamp;
use windlass_openshift::deadline::{Deadline, PausedPool, pause_limit};
use windlass_openshift::pause::BY_HAND;

use super::policy::PolicyState;
use super::stage::{goal_beyond, hop_completed_at};
use super::{Stage, Warning, WarningKind};

/// A team that takes one pool each night is not warned.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(36);

pub(super) fn warnings(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    stage: &Stage,
    policy: &PolicyState,
) -> Vec<Warning> {
    let mut found = Vec::new();
    for pool in worker_pools(snapshot) {
        if pool.spec.paused {
            found.extend(forgotten(snapshot, cluster, stage, pool));
            found.extend(near_deadline(stage, pool, snapshot.now));
        } else {
            found.extend(policy.warning(snapshot, pool));
            found.extend(not_paused(snapshot, cluster, stage, pool));
        }
    }
    // The first one is the headline.
    found.sort_by_key(|it| it.kind != WarningKind::HeldByPolicy);
    found
}

/// The pools that have nodes, and that an update of the control plane can leave out.
pub(super) fn worker_pools(snapshot: &Snapshot) -> impl Iterator<Item = &MachineConfigPool> {
    let pools = snapshot.pools.values().map(std::sync::Arc::as_ref);
    pools.filter(|pool| !pool.is_required_for_upgrade() && pool.status.machine_count > 0)
}

fn not_paused(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    stage: &Stage,
    pool: &MachineConfigPool,
) -> Option<Warning> {
    let name = PoolName::new(pool.name());
    let is_avoidable = matches!(stage, Stage::ControlPlane { .. })
        || matches!(stage, Stage::Pools { pools, .. } if pools.contains(&name));
    if !is_avoidable {
        return None;
    }
    let version = stage.version();
    let goal = goal_beyond(snapshot, cluster, version)?;
    Some(Warning {
        kind: WarningKind::NotPaused,
        text: format!(
            "pool {name} is not paused in an EUS update: its nodes reboot for {version}, and again \
             for {goal}"
        ),
        remedy: set_paused(pool, true),
        pool: Some(name),
    })
}

fn forgotten(
    snapshot: &Snapshot,
    cluster: &ClusterVersion,
    stage: &Stage,
    pool: &MachineConfigPool,
) -> Option<Warning> {
    let Stage::Paused { version, pools } = stage else {
        return None;
    };
    let name = pools.iter().find(|name| name.as_str() == pool.name())?;
    let all = snapshot.pools.values();
    let last_work = all
        .filter_map(|pool| pool.condition("Updating")?.since())
        .chain(hop_completed_at(cluster))
        .max()?;
    (snapshot.now.since(last_work) >= FORGOTTEN_AFTER).then(|| Warning {
        kind: WarningKind::Forgotten,
        pool: Some(name.clone()),
        text: format!(
            "pool {name} is still paused, although the control plane is at {version}; unpausing \
             it drains and reboots its nodes"
        ),
        remedy: set_paused(pool, false),
    })
}

/// Without a record of who paused it, the pause counts from when the pool fell behind.
pub(super) fn deadline_of(pool: &MachineConfigPool) -> Option<Deadline> {
    let since = match (pool.paused_by(), pool.condition("Updated")) {
        (Some((_, since)), _) => since,
        (None, Some(updated)) if pool.spec.paused && updated.status == Status::False => {
            updated.since()?
        }
        (None, _) => return None,
    };
    let pool = PoolName::new(pool.name());
    Some(pause_limit(&PausedPool { pool, since }))
}

fn near_deadline(stage: &Stage, pool: &MachineConfigPool, now: Timestamp) -> Option<Warning> {
    let deadline = deadline_of(pool)?;
    let (kind, when) = if now >= deadline.at {
        (WarningKind::DeadlinePassed, "has passed")
    } else if now >= deadline.escalate_at() {
        (WarningKind::DeadlineNear, "is less than a week away")
    } else if now >= deadline.warn_at() {
        (WarningKind::DeadlineAhead, "is less than two weeks away")
    } else {
        return None;
    };
    let advice = if matches!(stage, Stage::ControlPlane { .. } | Stage::BetweenHops { .. }) {
        "; finish the control plane first, or the pool's nodes may reboot twice"
    } else {
        "; unpausing the pool drains and reboots its nodes"
    };
    let day = deadline.at.to_datetime().format("%Y-%m-%d");
    Some(Warning {
        kind,
        pool: Some(PoolName::new(pool.name())),
        text: format!(
            "a deadline {when}: on {day} {}, and {}{advice}",
            deadline.what, deadline.consequence
        ),
        remedy: set_paused(pool, false),
    })
}

pub(super) fn set_paused(pool: &MachineConfigPool, paused: bool) -> String {
    let name = quote(pool.name());
    format!(r#"oc patch mcp {name} --type merge -p '{{"spec":{{"paused":{paused}}}}}' {BY_HAND}"#)
}
