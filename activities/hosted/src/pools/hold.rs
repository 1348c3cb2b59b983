//! Holds node pools across a change that would roll them all at once: new fields of the
//! HostedCluster, or a new release behind a proxy, where their configuration names one of its images.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::views::{Conditions as _, Status, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict, shell};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow, waits,
};
use windlass_common::condition::{Concern, Verdict};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::{poll, undone};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::observation::{
    GET_POOL, HELD_UNTIL, MID_ROLLOUT, PATCH_POOL, PAUSED_AT, about_pool, is_held,
    is_held_for_config, is_paused_by_hand, stays_paused,
};
use super::summary::NodePoolSummary;
use crate::config::spec::{fingerprint, read_spec};
use crate::rbac::{GET_HOSTED, LIST_NODE_POOLS};
use crate::readiness::facts::OPERATOR_NAMESPACE;
use crate::state::is_paused;
use crate::target::HostedRef;

/// The operator reacts to a change within seconds.
pub(super) const USUAL_ANSWER: Duration = Duration::from_mins(2);
pub(super) const BETWEEN_READS: Duration = Duration::from_secs(5);

/// Whether the pool's nodes would roll with a new release of the control plane, or when a timed
/// pause ends after it.
pub(crate) fn rolls_with_control_plane(hosted: &HostedCluster, pool: &NodePool) -> bool {
    hosted.has_proxied_nodes() && rolls_unless_paused(pool)
}

/// Whether it has nodes that would roll with another configuration, now or after a timed pause.
pub(crate) fn rolls_unless_paused(pool: &NodePool) -> bool {
    !stays_paused(pool) && pool.spec.platform.kind != "None" && NodePoolSummary::of(pool).nodes > 0
}

/// A pool that a run pauses, or that an earlier one has left paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HeldPool {
    pub name: String,
    /// The release image of the control plane that its nodes' configuration is from, as
    /// its annotation has it.
    pub paused_at: String,
    /// Whether an earlier run has paused it.
    pub is_inherited: bool,
    /// The end of someone else's pause that this one replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prior: Option<String>,
}

impl HeldPool {
    /// `None` if a run, with or without hops, has no reason to hold the pool.
    pub(crate) fn of(
        hosted: &HostedCluster,
        pool: &NodePool,
        has_hops: bool,
        now: Timestamp,
    ) -> Option<Self> {
        let is_new = has_hops && rolls_with_control_plane(hosted, pool);
        (is_new || is_held(pool)).then(|| Self::at(pool, &hosted.spec.release.image, now))
    }

    /// The pool's hold, or a new one at this release of the control plane.
    pub(crate) fn at(pool: &NodePool, image: &str, now: Timestamp) -> Self {
        let inherited = pool.annotation(PAUSED_AT).filter(|_| is_held(pool));
        let prior = pool.spec.paused_until.clone();
        Self {
            name: pool.name().to_owned(),
            paused_at: inherited.unwrap_or(image).to_owned(),
            is_inherited: inherited.is_some(),
            prior: prior.filter(|until| inherited.is_none() && is_paused(Some(until), now)),
        }
    }

    /// The hold of a pool that a stop has halted in its rollout.
    pub fn halted(name: &str, is_for_config: bool) -> Self {
        let config = if is_for_config { "#" } else { "" };
        Self {
            name: name.to_owned(),
            paused_at: format!("{MID_ROLLOUT}{config}"),
            is_inherited: false,
            prior: None,
        }
    }

    pub fn is_halted(&self) -> bool {
        self.paused_at.starts_with(MID_ROLLOUT)
    }

    /// For a run that changes the nodes' configuration. An earlier run's fingerprint stays.
    pub(crate) fn with_fingerprint(mut self, fingerprint: &str) -> Self {
        if !self.is_for_config() {
            self.paused_at = format!("{}#{fingerprint}", self.paused_at);
        }
        self
    }

    pub fn is_for_config(&self) -> bool {
        self.paused_at.contains('#')
    }

    /// The merge patch that holds the pool.
    pub(crate) fn hold(&self) -> Value {
        json!({
            "metadata": {"annotations": {PAUSED_AT: self.paused_at}},
            "spec": {"pausedUntil": HELD_UNTIL},
        })
    }

    /// The merge patch that ends the hold.
    pub(crate) fn end(until: Option<&str>) -> Value {
        json!({"metadata": {"annotations": {PAUSED_AT: null}}, "spec": {"pausedUntil": until}})
    }

    pub fn pause_command(&self, cluster: &HostedRef) -> String {
        self.command(cluster, &self.hold())
    }

    pub fn unpause_command(&self, cluster: &HostedRef) -> String {
        self.command(cluster, &Self::end(self.prior.as_deref()))
    }

    fn command(&self, cluster: &HostedRef, patch: &Value) -> String {
        format!(
            "{} patch nodepool {} --type=merge -p {}",
            cluster.oc_in(&cluster.name.namespace),
            self.name,
            shell::quote(patch.to_string())
        )
    }

    pub(super) async fn find(
        &self,
        cluster: &HostedRef,
        management: &Cluster,
    ) -> Result<Option<NodePool>, ActivityError> {
        let namespace = Some(cluster.name.namespace.as_str());
        Ok(management.get(namespace, &self.name).await?)
    }

    pub(super) fn request_line(&self, cluster: &HostedRef, patch: Value) -> Vec<String> {
        let namespace = Some(cluster.name.namespace.as_str());
        vec![patch_line::<NodePool>(namespace, &self.name, &Patch::Merge(patch))]
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HoldNodePool {
    pub cluster: HostedRef,
    pub pool: HeldPool,
}

impl ClusterActivity for HoldNodePool {
    card!("hold-node-pool", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("pause node pool {}", self.pool.name)
    }

    fn requests(&self) -> Vec<String> {
        self.pool.request_line(&self.cluster, self.pool.hold())
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_POOL, PATCH_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let Some(pool) = self.pool.find(&self.cluster, &management).await? else {
            return Ok("it no longer exists".to_owned());
        };
        // A hold ends with the run, and would take that pause with it.
        if is_paused_by_hand(&pool) {
            return Ok("someone else has paused it".to_owned());
        }
        if !is_held(&pool) || self.pool.is_for_config() && !is_held_for_config(&pool) {
            let patch = Patch::Merge(self.pool.hold());
            let namespace = Some(pool.namespace_name());
            management.patch::<NodePool>(namespace, pool.name(), &patch).await?;
        }
        Ok("paused".to_owned())
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let pool = self.pool.find(&self.cluster, &management).await?;
        let unpaused = pool.filter(|pool| !is_held(pool) && !is_paused_by_hand(pool));
        Ok(unpaused.map(|pool| {
            let by = undone::by(&pool.metadata, "/f:spec/f:pausedUntil");
            format!("node pool {} was unpaused by {by}", pool.name())
        }))
    }
}

/// Waits until the operator has seen the holds. It watches pools and hosted clusters separately, so
/// it could otherwise see a later release first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPoolsPaused {
    pub cluster: HostedRef,
}

impl AwaitPoolsPaused {
    async fn observe(&self, world: &Cluster, waited: Duration) -> Result<Verdict, ActivityError> {
        let cluster = &self.cluster;
        let pools = cluster.pools(&*cluster.management(world).await?).await?;
        let is_unseen = |pool: &&NodePool| {
            let active = pool.current("ReconciliationActive", pool.generation());
            is_held(pool) && active.is_none_or(|active| active.status != Status::False)
        };
        let concern = if waited < USUAL_ANSWER { Concern::Waiting } else { Concern::Broken };
        let reasons = pools.iter().filter(is_unseen).map(|pool| {
            let what = "waits for the HyperShift operator to see its pause";
            about_pool(cluster, pool.name(), what)
                .graded(concern.clone())
                .look(format!("{} get pods", cluster.oc_in(OPERATOR_NAMESPACE)))
        });
        Ok(Verdict::from_reasons(reasons.collect(), || {
            "the operator reports the node pools as paused".to_owned()
        }))
    }
}

impl ClusterActivity for AwaitPoolsPaused {
    card!("await-node-pools-paused", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        "wait until the node pools are paused".to_owned()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_NODE_POOLS]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.now();
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world(), cx.now().since(began)))).await
    }
}

#[derive(PartialEq, Eq, Debug)]
enum AfterUnpause {
    /// Someone else has ended the hold.
    NotHeld,
    Rests,
    /// The operator says so, but may not have seen a withdrawal yet.
    MayRoll,
    Rolls,
}

/// A paused pool still reports what it would roll out, except for some fields of the HostedCluster's
/// `spec`.
fn after_unpause(spec: &Value, pool: &NodePool) -> AfterUnpause {
    let mut now = spec["release"]["image"].as_str().unwrap_or_default().to_owned();
    if is_held_for_config(pool) {
        now = format!("{now}#{}", fingerprint(spec));
    }
    if !is_held(pool) {
        AfterUnpause::NotHeld
    } else if pool.annotation(PAUSED_AT) != Some(&now) {
        AfterUnpause::Rolls
    } else if pool.holds("UpdatingConfig").or(pool.holds("UpdatingVersion")).is_some() {
        AfterUnpause::MayRoll
    } else {
        AfterUnpause::Rests
    }
}

/// Ends a hold if no node rolls because of that. Returns whether it has ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnpauseUnchangedPool {
    pub cluster: HostedRef,
    pub pool: HeldPool,
}

impl ClusterActivity for UnpauseUnchangedPool {
    card!("unpause-unchanged-node-pool", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        let name = &self.pool.name;
        format!("unpause node pool {name}, unless its nodes would roll")
    }

    fn requests(&self) -> Vec<String> {
        let patch = HeldPool::end(self.pool.prior.as_deref());
        self.pool.request_line(&self.cluster, patch)
    }

    fn assumed(&self) -> Option<bool> {
        Some(true)
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, GET_POOL, PATCH_POOL]
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let began = cx.now();
        while let Some(pool) = self.pool.find(&self.cluster, &management).await? {
            match after_unpause(&read_spec(&self.cluster, &management).await?, &pool) {
                AfterUnpause::NotHeld => break,
                AfterUnpause::MayRoll if cx.now().since(began) < USUAL_ANSWER => {
                    cx.progress("waiting for the pool to report no change");
                    cx.sleep(BETWEEN_READS).await;
                }
                AfterUnpause::MayRoll | AfterUnpause::Rolls => return Ok(false),
                AfterUnpause::Rests => {
                    let mut patch = HeldPool::end(self.pool.prior.as_deref());
                    patch["metadata"]["resourceVersion"] = json!(pool.meta_version());
                    let namespace = Some(pool.namespace_name());
                    management
                        .patch::<NodePool>(namespace, pool.name(), &Patch::Merge(patch))
                        .await
                        .map_err(retry_on_conflict)?;
                    break;
                }
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use windlass_common::testing::{now, view};

    use super::*;
    use crate::testing::condition;

    fn hosted(no_proxy: &str) -> HostedCluster {
        let proxy = json!({"httpsProxy": "http://proxy:3128", "noProxy": no_proxy});
        view(json!({"spec": {"release": {"image": "now"}, "configuration": {"proxy": proxy}}}))
    }

    fn pool(until: Option<&str>, mark: Option<&str>) -> NodePool {
        view(json!({
            "metadata": {"annotations": mark.map(|mark| json!({PAUSED_AT: mark}))},
            "spec": {"replicas": 2, "pausedUntil": until},
        }))
    }

    #[test]
    fn a_pool_is_held_if_a_hop_would_roll_it_or_an_earlier_run_holds_it() {
        let later = Some("2030-01-01T00:00:00Z");
        let mut empty = pool(None, None);
        empty.spec.replicas = Some(0);
        let cases = [
            ("", true, pool(None, None), Some(("now", false, None))),
            ("", true, pool(later, None), Some(("now", false, later))),
            ("", true, pool(Some("false"), Some("old")), Some(("now", false, None))),
            ("", true, pool(Some("true"), None), None),
            ("", true, pool(Some("true"), Some("old")), None),
            ("", true, empty, None),
            ("", false, pool(None, None), None),
            ("kubernetes", true, pool(None, None), None),
            ("kubernetes", false, pool(Some(HELD_UNTIL), Some("old")), Some(("old", true, None))),
        ];
        for (no_proxy, has_hops, pool, expected) in cases {
            let held = HeldPool::of(&hosted(no_proxy), &pool, has_hops, now());
            let held =
                held.as_ref().map(|it| (&*it.paused_at, it.is_inherited, it.prior.as_deref()));
            assert_eq!(held, expected, "{pool:?}");
        }
    }

    #[test]
    fn a_hold_ends_by_itself_only_if_nothing_has_changed() {
        let spec = json!({"release": {"image": "now"}, "configuration": {"image": {"a": "b"}}});
        let same = format!("now#{}", fingerprint(&spec));
        let other = format!("now#{}", fingerprint(&json!({})));
        let cases = [
            (Some(same.as_str()), "Ready", AfterUnpause::Rests),
            (Some(other.as_str()), "Ready", AfterUnpause::Rolls),
            (Some("now"), "Ready", AfterUnpause::Rests),
            (Some("now"), "UpdatingConfig", AfterUnpause::MayRoll),
            (Some("now"), "UpdatingVersion", AfterUnpause::MayRoll),
            (Some("old"), "Ready", AfterUnpause::Rolls),
            (Some(MID_ROLLOUT), "Ready", AfterUnpause::Rolls),
            (None, "Ready", AfterUnpause::NotHeld),
        ];
        for (mark, holds, expected) in cases {
            let mut pool = pool(Some(HELD_UNTIL), mark);
            pool.status.conditions = vec![view(condition(holds, "True", "", 1))];
            assert_eq!(after_unpause(&spec, &pool), expected);
        }
    }
}
