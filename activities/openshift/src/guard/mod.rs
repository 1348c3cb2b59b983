//! The guard: the API server refuses to let the machine-config controller start a worker's update,
//! unless the pool is released or an administrator has issued a ticket. So no other client's unpause
//! reboots a node, even without a runner. A round writes to the nodes itself, and needs no ticket.
//!
//! Only a run that has the guard lets other activities touch it, so their rights to do so are those
//! of [`GuardPools`].

pub(crate) mod grants;
pub(crate) mod marks;
mod names;
pub mod policy;
mod presence;
pub mod urgent;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{AdmissionPolicy, AdmissionPolicyBinding, MachineConfigPool, View};
use windlass_cluster::{Cluster, PoolName, Query};
use windlass_common::card::{ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::rbac::{LIST_POOLS, PATCH_POOL, Permission, on};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError, RunId};

use crate::enforce_pause::{
    BINDINGS, GROUP, HELD_BY, POLICIES, create_named, delete_named, delete_pause_policy,
};
use crate::pause::{pause, pause_command};
use crate::pool::PoolState;
use crate::return_pool::{PoolReturned, ReturnPool, outcome_of_unpause};
pub use grants::{Grants, release_line};
pub use marks::{GUARDED, HELD, holds, left_policy, refuses};
use marks::{HELD_BY_RUN, Marks, other_holder};
use policy::{TICKETS, VERSION, binding, lift_command, tickets_policy, version_policy};
pub use presence::{FindGuardObstacle, WatchGuard, find_lifted};

/// It stays true if someone deletes the policy while no runner is active.
fn held_text(run: &str, pool: &str) -> String {
    format!(
        "{HELD_BY_RUN}{run} keeps this pool paused. As long as admission policy {TICKETS} exists, \
         an unpause alone updates no node.\nPools that are done, and so unpaused, take an urgent \
         fix at once, and custom pools inherit from worker. To hold one, first run: {}\n\
         To roll an urgent fix now, let any update of the control \
         plane finish, apply the fix, and wait until the pool has rendered it. The nodes also get \
         the control plane's release. The run pauses no machine health check for this, so one \
         may replace a node that reboots slowly. Then \
         run:\n{}\nThe run lets the pool finish, pauses it \
         again, and goes on.\nTo lift the policy for all pools, pause those that must not reboot, \
         then run: {}",
        pause_command("POOL"),
        urgent::urgent_commands(pool),
        lift_command(TICKETS)
    )
}

/// Says on the pool that the guard holds it, and how to roll it all the same.
pub async fn mark_held(
    cluster: &Cluster,
    pool: &MachineConfigPool,
    run: RunId,
) -> Result<(), ActivityError> {
    let text = held_text(&format!("{run:#}"), pool.name());
    Marks::Held(&text).put_on(cluster, pool).await
}

/// The pools that the guard holds.
async fn held_pools(cluster: &Cluster) -> Result<Vec<MachineConfigPool>, ActivityError> {
    let Some(grants) = Grants::read(cluster).await? else {
        return Ok(Vec::new());
    };
    let mut pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    pools.retain(|pool| !grants.released.contains(&PoolName::new(pool.name())));
    pools.sort_by(|a, b| a.name().cmp(b.name()));
    Ok(pools)
}

/// Those that exist stay as they are.
async fn create_policies(
    cluster: &Cluster,
    released: BTreeSet<PoolName>,
) -> Result<(), ActivityError> {
    let grants = Grants { released, ..Grants::default() };
    for (name, policy) in [(TICKETS, tickets_policy(&grants)), (VERSION, version_policy())] {
        create_named::<AdmissionPolicy>(cluster, name, policy).await?;
        create_named::<AdmissionPolicyBinding>(cluster, name, binding(name)).await?;
    }
    Ok(())
}

fn rights(verbs: &[&'static str]) -> Vec<Permission> {
    let mut all = Vec::new();
    for verb in verbs {
        for resource in [POLICIES, BINDINGS] {
            all.extend([TICKETS, VERSION].map(|name| on(verb, GROUP, resource).named(name)));
        }
    }
    all
}

/// Puts these pools under the guard. A new guard releases the other pools that exist, and so holds
/// each that is created later.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GuardPools {
    pub pools: Vec<PoolName>,
    /// Only adds to the run's guard. What a person has lifted of that stays lifted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_adds: bool,
}

impl ClusterActivity for GuardPools {
    card!("guard-pools", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = Some(|step| {
        let pools: Vec<&str> = step.pools.iter().map(PoolName::as_str).collect();
        if pools.is_empty() {
            return step.summary();
        }
        format!(
            "let the cluster refuse updates of the nodes of {}, until this run starts them",
            pools.join(", ")
        )
    });
    type Output = ();

    fn summary(&self) -> String {
        let pools: Vec<&str> = self.pools.iter().map(PoolName::as_str).collect();
        let pools = pools.join(", ");
        if pools.is_empty() {
            format!("take over admission policy {TICKETS}, or create it")
        } else if self.only_adds {
            format!("extend admission policy {TICKETS} to the nodes of {pools}")
        } else {
            format!("create two admission policies that hold back the nodes of {pools}")
        }
    }

    fn requests(&self) -> Vec<String> {
        let policies = [tickets_policy(&Grants::default()), version_policy()]
            .map(|it| format!("POST {} {it}", AdmissionPolicy::RESOURCE.path(None)));
        let bindings = [binding(TICKETS), binding(VERSION)]
            .map(|it| format!("POST {} {it}", AdmissionPolicyBinding::RESOURCE.path(None)));
        let annotated = self.pools.iter().map(|pool| {
            let held = Marks::Held(&held_text("RUN", pool.as_str())).patch();
            patch_line::<MachineConfigPool>(None, pool.as_str(), &held)
        });
        let created = policies.into_iter().chain(bindings);
        let created = created.filter(|_| !self.only_adds);
        created.chain(annotated).collect()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        let others = vec![
            on("create", GROUP, POLICIES),
            on("create", GROUP, BINDINGS),
            on("patch", GROUP, POLICIES).named(TICKETS),
            LIST_POOLS,
            PATCH_POOL,
        ];
        [rights(&["get"]), others].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        if self.only_adds && Grants::read(cluster).await?.is_none() {
            return Ok(());
        }
        let all: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let is_named = |name: &str| self.pools.iter().any(|it| it.as_str() == name);
        // The annotations come first: by them a later run finds the guard of a lost one.
        for pool in all.iter().filter(|it| is_named(it.name()) || it.annotation(HELD).is_some()) {
            mark_held(cluster, pool, cx.attempt().run).await?;
        }
        if !self.only_adds {
            let others = all.iter().map(View::name).filter(|name| !is_named(name));
            create_policies(cluster, others.map(PoolName::new).collect()).await?;
        }
        Grants::change(cluster, |grants| {
            grants.released.retain(|pool| !is_named(pool.as_str()));
        })
        .await?;
        // What a lost run of an earlier release has left would refuse this run's own unpause.
        if all.iter().any(|pool| pool.annotation(HELD_BY).is_some()) {
            delete_pause_policy(cluster).await?;
        }
        Ok(())
    }
}

/// Pauses each held pool that would roll without the guard. Returns those.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CloseHeldPools {}

impl ClusterActivity for CloseHeldPools {
    card!("close-held-pools", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<PoolState>;

    fn summary(&self) -> String {
        format!("pause any pool that only admission policy {TICKETS} holds back")
    }

    fn assumed(&self) -> Option<Vec<PoolState>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        [vec![on("get", GROUP, POLICIES).named(TICKETS)], ReturnPool::permissions()].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<PoolState>, ActivityError> {
        let cluster = cx.world();
        let mut closed = Vec::new();
        for pool in held_pools(cluster).await? {
            let state = PoolState::of(&pool);
            if state.paused || state.required {
                continue;
            }
            if let PoolReturned::Owed { .. } = outcome_of_unpause(cluster, &pool).await? {
                pause(&cx, &pool).await?;
                closed.push(state);
            }
        }
        Ok(closed)
    }
}

/// Deletes both policies, and the annotations. No pool is unpaused. If another run has taken them
/// over, it only names that.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LiftGuard {}

impl ClusterActivity for LiftGuard {
    card!("lift-guard", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("delete admission policies {TICKETS} and {VERSION}")
    }

    fn requests(&self) -> Vec<String> {
        let kinds = [AdmissionPolicyBinding::RESOURCE, AdmissionPolicy::RESOURCE];
        let of_policy = |name| kinds.map(|kind| format!("DELETE {}/{name}", kind.path(None)));
        [VERSION, TICKETS].map(of_policy).concat()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn left_to_others(&self, holder: &Self::Output) -> Option<String> {
        Some(format!("admission policy {TICKETS} stays for {}", holder.as_ref()?))
    }

    fn permissions() -> Vec<Permission> {
        [rights(&["get", "delete"]), vec![LIST_POOLS, PATCH_POOL]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let cluster = cx.world();
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        if let Some(holder) = pools.iter().find_map(|it| other_holder(it, cx.attempt().run)) {
            return Ok(Some(holder));
        }
        for name in [VERSION, TICKETS] {
            delete_named::<AdmissionPolicyBinding>(cluster, name).await?;
            delete_named::<AdmissionPolicy>(cluster, name).await?;
        }
        for pool in &pools {
            Marks::None.put_on(cluster, pool).await?;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_held_pool_names_its_run_as_released() {
        let run: RunId = serde_json::from_str(r#""00000000-0000-7000-8000-000000000001""#).unwrap();
        let released = "windlass run 30684041 keeps this pool paused.".to_owned();
        for (text, expect) in
            [(held_text(&format!("{run:#}"), "worker"), None), (released, Some("run 30684041"))]
        {
            let mut pool = MachineConfigPool::default();
            pool.metadata.annotations = Some([(HELD.to_owned(), text)].into());
            assert_eq!(other_holder(&pool, run).as_deref(), expect);
        }
    }
}
