//! How far a pool's rollout is. Each step of its rounds takes the last look, and returns a new one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Conditions as _, MachineConfigPool, View as _};
use windlass_cluster::{Cluster, NodeName, PoolName, RenderedConfig, Snapshot};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{PoolImage, Reason, Round, Verdict};
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{LIST_OS_BUILDS, LIST_OS_CONFIGS, Permission, WAIT};
use windlass_common::wait::{WaitOptions, wait_despite};
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use crate::image_mode::read_image;
use crate::pool::{RENDER_LIMIT, rollout_limit};
use crate::rhel::nodes::RhelNode;

/// How far a pool's rollout is.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolProgress {
    pub pool: PoolName,
    pub target: RenderedConfig,
    #[serde(default, skip_serializing_if = "PoolImage::is_release")]
    pub image: PoolImage,
    pub nodes: u32,
    /// How many nodes have not been chosen for the target.
    pub waiting: u32,
    /// The nodes that were chosen and are not back, and when each was first seen so.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub under_way: BTreeMap<NodeName, Timestamp>,
    /// The nodes that were chosen, and have been down for two hours. They are not under way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<NodeName>,
    /// How long the nodes took that have come back since the last look.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub took_seconds: Vec<u64>,
    /// The RHEL node at which a wait has ended early.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled: Option<RhelNode>,
    /// Whether a round has found the pool like this, and so has started no node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_round_skipped: bool,
    /// Whether the wait has ended because the rollout can't go on, with no node under way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
    /// Set if the rule for choosing has left slots free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passed_over: Option<PassedOver>,
}

/// The nodes that wait would take the last ready pods of workloads.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PassedOver {
    /// When a node was last seen under way, or else when the first one was passed over.
    pub since: Timestamp,
    /// The IDs of the workloads about which a person must decide before any node can go.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub last_pods: BTreeSet<u32>,
}

/// From a node's `Ready` to the end of its update.
const UNCORDON: Duration = minutes(1);

impl PoolProgress {
    pub(super) fn unseen(pool: &PoolName) -> Self {
        Self {
            pool: pool.clone(),
            target: RenderedConfig::new(String::new()),
            image: PoolImage::Release,
            nodes: 1,
            waiting: 1,
            under_way: BTreeMap::new(),
            lost: Vec::new(),
            took_seconds: Vec::new(),
            stalled: None,
            is_round_skipped: false,
            is_held: false,
            passed_over: None,
        }
    }

    pub(super) fn round<'a>(
        &self,
        snapshot: &'a Snapshot,
        image: &'a PoolImage,
    ) -> Result<Round<'a>, ActivityError> {
        Ok(Round::toward(snapshot, self.pool_in(snapshot)?, Some(image)))
    }

    pub(super) fn pool_in<'a>(
        &self,
        snapshot: &'a Snapshot,
    ) -> Result<&'a MachineConfigPool, ActivityError> {
        snapshot.pool(&self.pool).ok_or_else(|| {
            ActivityError::transient("not-found", format!("pool {} is gone", self.pool))
        })
    }

    /// The image of the target that the pool has in this snapshot.
    pub(super) async fn read_image(
        &self,
        cluster: &Cluster,
        snapshot: &Snapshot,
    ) -> Result<PoolImage, ActivityError> {
        let target = snapshot.pool(&self.pool).map_or("", crate::pool::target);
        Ok(read_image(cluster, &self.pool, &RenderedConfig::new(target)).await?)
    }

    pub(super) fn next(
        &self,
        snapshot: &Snapshot,
        image: &PoolImage,
    ) -> Result<Self, ActivityError> {
        let round = self.round(snapshot, image)?;
        let names = round.under_way.iter().map(|it| NodeName::new(it.name()));
        let since = |name: &NodeName| self.under_way.get(name).copied().unwrap_or(snapshot.now);
        let under_way: BTreeMap<_, _> = names.map(|it| (it.clone(), since(&it))).collect();
        let back = self.under_way.iter().filter(|(name, _)| !under_way.contains_key(name));
        // By the node's own time, since the worker may have been away.
        let took = back.filter_map(|(name, since)| {
            let ready = snapshot.nodes.get(name.as_str())?.holds("Ready")?.since()?;
            let back = ready.plus(UNCORDON).min(snapshot.now);
            (ready > *since).then(|| back.since(*since).as_secs())
        });
        Ok(Self {
            pool: self.pool.clone(),
            target: RenderedConfig::new(&round.pool.spec.configuration.name),
            image: image.clone(),
            nodes: u32::try_from(round.nodes.count()).unwrap_or(u32::MAX),
            waiting: u32::try_from(round.waiting).unwrap_or(u32::MAX),
            lost: round.lost.iter().map(|it| NodeName::new(it.name())).collect(),
            took_seconds: took.collect(),
            stalled: None,
            is_round_skipped: false,
            is_held: false,
            passed_over: None,
            under_way,
        })
    }

    pub(super) fn is_overtaken_by(&self, now: &Self) -> bool {
        now.target != self.target || now.waiting < self.waiting
    }

    /// This look once more, with no node under way.
    pub(super) fn at_rest(&self) -> Self {
        Self { under_way: BTreeMap::new(), took_seconds: Vec::new(), ..self.clone() }
    }

    /// Waits until `judge` has no objection to the pool.
    pub(super) async fn when(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        mut judge: impl FnMut(&MachineConfigPool, &Snapshot) -> Vec<Reason> + Send,
    ) -> Result<Snapshot, ActivityError> {
        let seen = wait_despite(cx, WaitOptions::default(), accepted, |snapshot| {
            let Some(pool) = snapshot.pool(&self.pool) else {
                return Verdict::Failed {
                    code: "not-found",
                    message: format!(
                        "pool {} does not exist; create it again, or end this run and start another",
                        self.pool
                    ),
                };
            };
            Verdict::from_reasons(judge(pool, snapshot), String::new)
        });
        Ok(seen.await?.snapshot)
    }
}

/// A pass of the controller that began before the pause may still choose nodes. It is over once the
/// status shows the pause's generation.
pub(super) fn unobserved_pause(pool: &MachineConfigPool) -> Option<Reason> {
    let what = "has not been observed by its controller since it was paused";
    (pool.spec.paused && !pool.is_observed())
        .then(|| Reason::waiting(SubjectKind::Pool.named(pool.name()), what))
}

/// Reads what a paused pool has to roll out, once that is rendered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRollout {
    pub pool: PoolName,
    /// The pool's target from before the update.
    pub was: RenderedConfig,
}

impl ClusterActivity for FindRollout {
    card!("find-rollout", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.may_leave_open(|step| Some(step.pool.clone()));
    type Output = PoolProgress;

    fn summary(&self) -> String {
        format!("find out what pool {} has to roll out", self.pool)
    }

    fn assumed(&self) -> Option<PoolProgress> {
        Some(PoolProgress::unseen(&self.pool))
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[LIST_OS_BUILDS, LIST_OS_CONFIGS]].concat()
    }

    fn limits(&self) -> ActivityOptions {
        waits(rollout_limit(1))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        let began = cx.now();
        let unseen = PoolProgress::unseen(&self.pool);
        let accepted = AcceptedFindings::new();
        let rendered = unseen.when(&cx, &accepted, |pool, _| {
            let is_due = pool.spec.configuration.name == self.was.as_str()
                && cx.now().since(began) < RENDER_LIMIT;
            let what = format!("still targets {}", self.was);
            let reason = || Reason::waiting(SubjectKind::Pool.named(&self.pool), what);
            Vec::from_iter(is_due.then(reason))
        });
        let snapshot = rendered.await?;
        unseen.next(&snapshot, &unseen.read_image(cx.world(), &snapshot).await?)
    }
}
