//! Gives a paused pool its ConfigMaps. The operator validates them before any node can roll.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::NodePool;
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict, shell};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::condition::{Concern, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError};

use super::work::{ConfigLists, PoolConfig, overwritten};
use crate::pools::observation::{
    GET_POOL, NodePoolObservation, PATCH_POOL, READ_POOL, about_pool, is_held, read_pool,
};
use crate::rbac::GET_HOSTED;
use crate::readiness::facts::OPERATOR_NAMESPACE;
use crate::state::condition_text;
use crate::target::HostedRef;

/// How long the Node Tuning Operator gets to make a MachineConfig of a profile. Nothing says whether
/// one will come. Modelled, not measured.
pub const TUNING_TIME: Duration = minutes(4);

/// A ConfigMap may reach the operator's cache after the pool that names it.
const BRIEF_REFUSAL: Duration = minutes(1);
/// The operator reacts to a change within seconds, and a worker restores a pause within a minute.
const USUAL_ANSWER: Duration = minutes(2);
const LONGEST_ANSWER: Duration = minutes(10);

/// Replaces a held pool's lists, unless someone else has changed them. Returns whether it has `to`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetPoolConfig {
    pub cluster: HostedRef,
    pub pool: String,
    pub from: ConfigLists,
    pub to: ConfigLists,
    /// Puts the old lists back.
    pub is_revert: bool,
}

impl SetPoolConfig {
    pub fn of(cluster: &HostedRef, config: &PoolConfig) -> Self {
        Self {
            cluster: cluster.clone(),
            pool: config.name.clone(),
            from: config.from.clone(),
            to: config.to.clone(),
            is_revert: false,
        }
    }

    #[must_use]
    pub fn reverse(&self) -> Self {
        Self { from: self.to.clone(), to: self.from.clone(), is_revert: true, ..self.clone() }
    }

    pub fn command(&self) -> String {
        format!(
            "{} patch nodepool {} --type=merge -p {}",
            self.cluster.oc_in(&self.cluster.name.namespace),
            self.pool,
            shell::quote(self.to.patch(&self.from).to_string())
        )
    }
}

impl ClusterActivity for SetPoolConfig {
    card!("set-node-pool-config", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        let which = if self.is_revert { "old" } else { "new" };
        format!("give paused node pool {} its {which} ConfigMaps", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        let patch = Patch::Merge(self.to.patch(&self.from));
        let namespace = Some(self.cluster.name.namespace.as_str());
        vec![patch_line::<NodePool>(namespace, &self.pool, &patch)]
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_POOL, PATCH_POOL]
    }

    fn limits(&self) -> ActivityOptions {
        slow(LONGEST_ANSWER)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let began = cx.now();
        loop {
            let pool = read_pool(&self.cluster, &management, &self.pool).await?;
            let lists = ConfigLists::of(&pool);
            if lists == self.from && is_held(&pool) {
                let mut patch = self.to.patch(&self.from);
                patch["metadata"]["resourceVersion"] = json!(pool.meta_version());
                management
                    .patch::<NodePool>(
                        Some(pool.namespace_name()),
                        &self.pool,
                        &Patch::Merge(patch),
                    )
                    .await
                    .map_err(retry_on_conflict)?;
                return Ok(true);
            }
            if lists == self.to {
                return Ok(true);
            }
            let why = if lists != self.from {
                overwritten(&self.pool)
            } else if cx.now().since(began) >= USUAL_ANSWER {
                let pool = &self.pool;
                format!("node pool {pool} does not stay paused; stop the client that unpauses it")
            } else {
                cx.progress("waiting until the pool is paused again");
                cx.sleep(Duration::from_secs(5)).await;
                continue;
            };
            if self.is_revert {
                return Ok(false);
            }
            return Err(ActivityError::permanent("undone", why));
        }
    }
}

/// Waits until the operator has found a paused pool's configuration valid.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPoolConfigValid {
    pub cluster: HostedRef,
    pub config: PoolConfig,
}

impl AwaitPoolConfigValid {
    async fn observe(&self, world: &Cluster, waited: Duration) -> Result<Verdict, ActivityError> {
        let Self { cluster, config } = self;
        let name = &config.name;
        let management = cluster.management(world).await?;
        let seen = NodePoolObservation::read(cluster, &management, name).await?;
        let pool = &seen.pool;
        if let Some(message) = config.undone(cluster, &management, pool).await? {
            let code = "undone";
            return Ok(Verdict::Failed { code, message });
        }
        let current = |kind: &str| pool.current(kind, pool.generation());
        let mut answers = ["ValidMachineConfig", "ValidTuningConfig"].into_iter();
        let refusal = answers.find_map(|it| current(it).filter(|it| it.status == Status::False));
        let is_seen = current("ValidMachineConfig").is_some() && seen.is_paused != Some(false);
        let (what, limit) = match refusal {
            Some(refusal) => (format!("has {}", condition_text(refusal)), BRIEF_REFUSAL),
            None if !is_seen => (
                "waits for the HyperShift operator to check its configuration".to_owned(),
                LONGEST_ANSWER,
            ),
            None if config.is_tuned() && waited < TUNING_TIME => {
                let what = "gives the Node Tuning Operator time to add to its configuration";
                return Ok(Verdict::not_yet(about_pool(cluster, name, what)));
            }
            None => {
                let evidence = format!("the configuration of node pool {name} is valid");
                return Ok(Verdict::Met { evidence });
            }
        };
        if waited >= limit {
            return Ok(Verdict::Failed {
                code: "config-refused",
                message: format!("node pool {name} {what}; no node was rolled"),
            });
        }
        let mut reason = about_pool(cluster, name, what);
        if waited >= USUAL_ANSWER {
            let look = format!("{} get pods", cluster.oc_in(OPERATOR_NAMESPACE));
            reason = reason.graded(Concern::Broken).look(look);
        }
        Ok(Verdict::not_yet(reason))
    }
}

impl ClusterActivity for AwaitPoolConfigValid {
    card!("await-node-pool-config-valid", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        let pool = &self.config.name;
        format!("wait until the configuration of node pool {pool} is found valid")
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [READ_POOL, &[GET_HOSTED]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        if self.config.is_tuned() {
            let minutes = TUNING_TIME.as_secs() / 60;
            return Spread::minutes(minutes, minutes + 1);
        }
        Spread::RECONCILE
    }

    /// It ends by itself within minutes, unless the API server is down.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(45))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world(), cx.now().since(began)))).await
    }
}
