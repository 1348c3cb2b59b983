//! Whether the guard holds a pool, and the annotations that show it.

use std::collections::BTreeMap;

use serde_json::json;
use windlass_cluster::views::{AdmissionPolicyBinding, MachineConfigPool, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, RenderedConfig};
use windlass_engine::{ActivityError, RunId};

use super::grants::Grants;
use super::names::TICKETS;
use crate::enforce_pause::{HELD_BY, POLICY};

pub use windlass_common::condition::health::HELD;

/// The annotation of a pool that is held, or was. It stays as long as the policies do, so that a later
/// run finds the guard of a lost one.
pub const GUARDED: &str = "windlass.dev/guarded";

/// The admission policy of a run that the pools are marked for. Reading the policy itself needs
/// another role.
pub fn left_policy(pools: &[MachineConfigPool]) -> Option<&'static str> {
    let is_marked = |key| pools.iter().any(|pool| pool.annotation(key).is_some());
    if is_marked(GUARDED) {
        Some(TICKETS)
    } else if is_marked(HELD_BY) {
        Some(POLICY)
    } else {
        None
    }
}

/// How [`HELD`] begins in every release. The run follows.
pub(super) const HELD_BY_RUN: &str = "windlass run ";

/// The run that holds the pool, unless it is this one. A run that takes the guard over marks all
/// held pools as its own.
pub(crate) fn other_holder(pool: &MachineConfigPool, run: RunId) -> Option<String> {
    let (holder, _) = pool.annotation(HELD)?.strip_prefix(HELD_BY_RUN)?.split_once(' ')?;
    (holder != format!("{run:#}")).then(|| format!("run {holder}"))
}

/// What a pool's annotations say of the guard.
#[derive(Clone, Copy)]
pub(super) enum Marks<'a> {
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

    pub(super) fn patch(self) -> Patch {
        let annotations = BTreeMap::from(self.annotations());
        Patch::Merge(json!({"metadata": {"annotations": annotations}}))
    }

    /// A pool that was deleted needs none.
    pub(super) async fn put_on(
        self,
        cluster: &Cluster,
        pool: &MachineConfigPool,
    ) -> Result<(), ActivityError> {
        let wanted = self.annotations();
        if wanted.iter().all(|(key, value)| pool.annotation(key) == *value) {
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
pub async fn holds(cluster: &Cluster, pool: &PoolName) -> Result<bool, ActivityError> {
    let grants = Grants::read(cluster).await?;
    Ok(grants.is_some_and(|it| !it.released.contains(pool)))
}

/// Whether no node of the pool can start an update now, even without its pause. The annotation
/// spares a run without the guard a request that its role may not allow.
pub async fn refuses(cluster: &Cluster, pool: &MachineConfigPool) -> Result<bool, ActivityError> {
    if pool.annotation(HELD).is_none() {
        return Ok(false);
    }
    let Some(grants) = Grants::read(cluster).await? else {
        return Ok(false);
    };
    let ticket = grants.tickets.get(&RenderedConfig::new(&pool.spec.configuration.name));
    let has_ticket = ticket.is_some_and(|until| *until > cluster.time().to_datetime());
    let binding: Option<AdmissionPolicyBinding> = cluster.get(None, TICKETS).await?;
    Ok(binding.is_some() && !has_ticket && !grants.released.contains(&PoolName::new(pool.name())))
}

/// From now on the pool rolls whenever it is not paused.
pub async fn release(cluster: &Cluster, pool: &MachineConfigPool) -> Result<(), ActivityError> {
    Marks::Released.put_on(cluster, pool).await?;
    Grants::change(cluster, |grants| {
        grants.released.insert(PoolName::new(pool.name()));
    })
    .await
}
