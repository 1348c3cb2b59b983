//! The guard: the API server refuses to let the machine-config controller start a worker's update,
//! unless a round has issued a ticket or the pool is released. It holds without a worker.
//!
//! Only a run that has the guard lets other activities touch it, so their rights to do so are those
//! of [`GuardPools`].

mod grants;
pub mod policy;
mod presence;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{AdmissionPolicy, AdmissionPolicyBinding, MachineConfigPool, View};
use windlass_cluster::{Cluster, Patch, PoolName, Query};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::enforce_pause::{
    BINDINGS, GROUP, HELD_BY, POLICIES, create_named, delete_named, delete_pause_policy,
};
use super::pool::{PoolState, set_paused};
use super::return_pool::{PoolReturned, ReturnPool, outcome_of_unpause};
use crate::card::{ClusterActivity, PlanState, Planning, Spread, card};
use crate::rbac::{LIST_POOLS, PATCH_POOL, Permission, on};
use crate::text::requests::patch_line;
pub use grants::Grants;
pub(crate) use grants::{
    issue_ticket, release_line, ticket_lines, tickets_hold_for, withdraw_tickets,
};
use policy::{TICKETS, VERSION, binding, lift_command, tickets_policy, version_policy};
pub use presence::{FindGuardObstacle, WatchGuard};

/// The annotation of a held pool. The cluster shows no refusal, so this tells a stranger.
pub const HELD: &str = "windlass.dev/held";

/// The annotation of a pool that is held, or was. It stays as long as the policies do, so that a later
/// run finds the guard of a lost one.
pub const GUARDED: &str = "windlass.dev/guarded";

fn held_text(run: &str) -> String {
    format!(
        "The nodes of this pool start an update only in a round of windlass run {run}, even if the \
         pool is unpaused. To lift that, pause the pools that must not reboot, then run: {}",
        lift_command(TICKETS)
    )
}

/// What a pool's annotations say of the guard.
#[derive(Clone, Copy)]
enum Marks<'a> {
    Held(&'a str),
    Released,
    None,
}

impl<'a> Marks<'a> {
    fn annotations(self) -> [(&'static str, Option<&'a str>); 2] {
        match self {
            Self::Held(text) => [(HELD, Some(text)), (GUARDED, Some("true"))],
            Self::Released => [(HELD, None), (GUARDED, Some("true"))],
            Self::None => [(HELD, None), (GUARDED, None)],
        }
    }

    fn patch(self) -> Patch {
        let annotations = BTreeMap::from(self.annotations());
        Patch::Merge(json!({"metadata": {"annotations": annotations}}))
    }

    /// A pool that was deleted needs none.
    async fn put_on(
        self,
        cluster: &Cluster,
        pool: &MachineConfigPool,
    ) -> Result<(), ActivityError> {
        let wanted = self.annotations();
        if (wanted.iter()).all(|(key, value)| pool.annotation(key) == *value) {
            return Ok(());
        }
        let patch = self.patch();
        let patched = cluster.patch::<MachineConfigPool>(None, pool.name(), &patch);
        match patched.await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Whether the guard exists, and has not released this pool.
pub(super) async fn holds(cluster: &Cluster, pool: &PoolName) -> Result<bool, ActivityError> {
    let grants = Grants::read(cluster).await?;
    Ok(grants.is_some_and(|it| !it.released.contains(pool)))
}

/// From now on the pool rolls whenever it is not paused.
pub(super) async fn release(
    cluster: &Cluster,
    pool: &MachineConfigPool,
) -> Result<(), ActivityError> {
    Marks::Released.put_on(cluster, pool).await?;
    Grants::change(cluster, |grants| {
        grants.released.insert(PoolName::new(pool.name()));
    })
    .await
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
    let grants = Grants {
        released,
        ..Grants::default()
    };
    for (name, policy) in [
        (TICKETS, tickets_policy(&grants)),
        (VERSION, version_policy()),
    ] {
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

impl Activity for GuardPools {
    const NAME: ActivityName = ActivityName::new("guard-pools");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = ();

    fn summary(&self) -> String {
        let pools: Vec<&str> = self.pools.iter().map(PoolName::as_str).collect();
        if pools.is_empty() {
            return format!("take over admission policy {TICKETS}, or create it");
        }
        format!(
            "let the cluster refuse updates of the nodes of {}, until this run starts them",
            pools.join(", ")
        )
    }

    fn requests(&self) -> Vec<String> {
        let policies = [tickets_policy(&Grants::default()), version_policy()]
            .map(|it| format!("POST {} {it}", AdmissionPolicy::RESOURCE.path(None)));
        let bindings = [binding(TICKETS), binding(VERSION)]
            .map(|it| format!("POST {} {it}", AdmissionPolicyBinding::RESOURCE.path(None)));
        let held = Marks::Held(&held_text("RUN")).patch();
        let pools = self.pools.iter();
        let annotated = pools.map(|it| patch_line::<MachineConfigPool>(None, it.as_str(), &held));
        let created = policies.into_iter().chain(bindings);
        let created = created.filter(|_| !self.only_adds);
        created.chain(annotated).collect()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        if self.only_adds && Grants::read(cluster).await?.is_none() {
            return Ok(());
        }
        let all: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let is_named = |name: &str| self.pools.iter().any(|it| it.as_str() == name);
        // The annotations come first: by them a later run finds the guard of a lost one.
        let text = held_text(&format!("{:#}", cx.attempt().run));
        for pool in all.iter().filter(|pool| is_named(pool.name())) {
            Marks::Held(&text).put_on(cluster, pool).await?;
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

impl ClusterActivity for GuardPools {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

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
}

/// Pauses each held pool that would roll without the guard. Returns those.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CloseHeldPools {}

impl Activity for CloseHeldPools {
    const NAME: ActivityName = ActivityName::new("close-held-pools");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = Vec<PoolState>;

    fn summary(&self) -> String {
        format!("pause any pool that only admission policy {TICKETS} holds back")
    }

    fn assumed(&self) -> Option<Vec<PoolState>> {
        Some(Vec::new())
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
                set_paused(cluster, &state.name, true).await?;
                closed.push(state);
            }
        }
        Ok(closed)
    }
}

impl ClusterActivity for CloseHeldPools {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [
            vec![on("get", GROUP, POLICIES).named(TICKETS)],
            ReturnPool::permissions(),
        ]
        .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }
}

/// Deletes both policies, and the annotations. No pool is unpaused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LiftGuard {}

impl Activity for LiftGuard {
    const NAME: ActivityName = ActivityName::new("lift-guard");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = ();

    fn summary(&self) -> String {
        format!("delete admission policies {TICKETS} and {VERSION}")
    }

    fn requests(&self) -> Vec<String> {
        let kinds = [AdmissionPolicyBinding::RESOURCE, AdmissionPolicy::RESOURCE];
        let of_policy = |name| kinds.map(|kind| format!("DELETE {}/{name}", kind.path(None)));
        [VERSION, TICKETS].map(of_policy).concat()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        for name in [VERSION, TICKETS] {
            delete_named::<AdmissionPolicyBinding>(cluster, name).await?;
            delete_named::<AdmissionPolicy>(cluster, name).await?;
        }
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        for pool in &pools {
            Marks::None.put_on(cluster, pool).await?;
        }
        Ok(())
    }
}

impl ClusterActivity for LiftGuard {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [rights(&["get", "delete"]), vec![LIST_POOLS, PATCH_POOL]].concat()
    }
}
