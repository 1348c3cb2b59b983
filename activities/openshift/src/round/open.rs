//! Starts a round: sends the chosen nodes of a paused pool to its approved configuration.
//!
//! The machine-config daemon and the drain controller follow a node's annotations, whoever writes
//! them and whatever the pool's pause says. So this step makes the one write of the pool's
//! controller itself. upstream: daemon-obeys-annotations
//!
//! - It never unpauses the pool, so a runner that dies starts fewer nodes, and never more.
//! - Each node gets one patch, which fails if the node has changed since it was listed.
//! - The slots come from a fresh list of the nodes, and not from a watch.
//! - Each write lies within the step's clearance. The first refusal ends the attempt.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{MachineConfigPool, Node, Taint, View};
use windlass_cluster::{Cluster, Objects, Patch, Query, Snapshot, membership, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes};
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::{PoolImage, fails_at_rest, pool_troubles};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{
    LIST_OS_BUILDS, LIST_OS_CONFIGS, PATCH_POOL, Permission, READ_POOL, WAIT, on,
};
use windlass_common::text::requests::patch_line;
use windlass_common::wait::STALL;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, OutcomeCheck, RetryPolicy};

use super::choose::{Choice, Chooser};
use super::progress::{PassedOver, PoolProgress, unobserved_pause};
use crate::guard::urgent::rolls_by_hand;
use crate::max_unavailable::refuse_above;
use crate::{brake, guard};

/// Starts the next nodes of a paused pool. Does nothing if the pool has another target or image,
/// rolls by hand or waits for its image, if a pool or a node is degraded, or if nodes were chosen
/// since this look at it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OpenRound {
    #[serde(flatten)]
    pub seen: PoolProgress,
    /// Whether the run has the [guard], which holds the controller back if another client keeps the
    /// pool open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_guarded: bool,
    /// The approved value. It fails, and starts nothing, if the pool's allows more nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
    /// False if a release before 0.8 has scheduled it. An attempt of that may have left the pool open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_paused: bool,
    /// The IDs of the workloads whose last ready pods it must leave alone.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub guarded_workloads: BTreeSet<u32>,
}

/// The error code of a round before 0.8, for which the pool's controller chose no node.
pub const NONE_CHOSEN: &str = "none-chosen";

/// A watch that lacks the round's writes for so long is started again.
const WATCH_FOLLOWS: Duration = Duration::from_secs(30);

impl ClusterActivity for OpenRound {
    card!("open-round", Irreversible, OwnLine, OpensRound);
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = Some(|step| {
        let pool = &step.seen.pool;
        format!("open pool {pool} for a round: its next nodes drain and reboot")
    });
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .may_leave_open(|step| (!step.keeps_paused).then(|| step.seen.pool.clone()));
    type Output = PoolProgress;

    fn summary(&self) -> String {
        let pool = &self.seen.pool;
        format!("update pool {pool} round by round: its next nodes reboot if needed")
    }

    fn requests(&self) -> Vec<String> {
        let nodes = Node::RESOURCE.path(None);
        vec![
            patch_line::<MachineConfigPool>(None, self.seen.pool.as_str(), &brake::patch(true)),
            format!(
                "PATCH {nodes}/NODE for each node that waits: add the taint {}",
                Node::WAITING_TAINT
            ),
            format!(
                "PATCH {nodes}/NODE for each chosen node: set {}, and remove that taint",
                Node::DESIRED_CONFIG
            ),
        ]
    }

    /// The controller makes the same writes to nodes, so no tool can keep those fields as they are.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        Vec::new()
    }

    fn assumed(&self) -> Option<PoolProgress> {
        Some(self.seen.at_rest())
    }

    fn permissions() -> Vec<Permission> {
        let patch_nodes = on("patch", "", "nodes");
        let own = [READ_POOL, PATCH_POOL, patch_nodes, LIST_OS_BUILDS, LIST_OS_CONFIGS];
        [WAIT, &own].concat()
    }

    /// The controller may have to restart before it observes the pause, and the first round taints
    /// every node.
    fn limits(&self) -> ActivityOptions {
        ActivityOptions {
            timeout: minutes(15) + Duration::from_secs(self.seen.nodes.into()),
            retry: RetryPolicy {
                initial: Duration::from_secs(10),
                factor: 2.0,
                longest: minutes(2),
                attempts: 6,
            },
            heartbeat: None,
        }
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PoolProgress, ActivityError> {
        let mut look = self.look(&cx).await?;
        if self.may_start(&look)? && self.mark_waiting(&cx, &look).await? {
            look = self.look(&cx).await?;
        }
        let after = if self.may_start(&look)? {
            self.start_nodes(&cx, &look).await?
        } else {
            PoolProgress { is_round_skipped: true, ..look.progress }
        };
        await_watch(&cx, &after).await;
        Ok(after)
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<PoolProgress>, ActivityError> {
        let output = self.look(&cx).await?.progress;
        let evidence = format!(
            "pool {} is paused; {} nodes wait for {}, and {} waited before",
            output.pool, output.waiting, output.target, self.seen.waiting
        );
        if !self.seen.is_overtaken_by(&output) {
            return Ok(OutcomeCheck::DidNotHappen(evidence));
        }
        await_watch(&cx, &output).await;
        Ok(OutcomeCheck::Happened { output, evidence })
    }
}

/// The pools and nodes, as they were listed just now.
struct FreshLook {
    snapshot: Snapshot,
    pool: MachineConfigPool,
    progress: PoolProgress,
}

impl OpenRound {
    /// A round's write to one of the pool's nodes, for a plan to try as a dry run. The pool of a
    /// canary wave does not exist yet, so any worker stands for its nodes.
    pub async fn exact_request(&self, cluster: &Cluster) -> Result<Option<String>, ActivityError> {
        let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let pool = self.seen.pool.as_str();
        let workers = nodes.iter().filter_map(|node| {
            let home = membership(node, pools.iter()).filter(|it| !it.is_required_for_upgrade())?;
            Some((home.name() != pool, node.name()))
        });
        let config = format!("rendered-{pool}-dry-run");
        let patch =
            Patch::Merge(json!({"metadata": {"annotations": {Node::DESIRED_CONFIG: config}}}));
        Ok(workers.min().map(|(_, node)| patch_line::<Node>(None, node, &patch)))
    }

    /// Fails for a while if the pool's controller may choose nodes too. The run pauses the pool again.
    async fn look(&self, cx: &ActivityContext<Cluster>) -> Result<FreshLook, ActivityError> {
        let cluster = cx.world();
        let name = &self.seen.pool;
        let accepted = AcceptedFindings::new();
        let observed =
            self.seen.when(cx, &accepted, |pool, _| Vec::from_iter(unobserved_pause(pool)));
        observed.await?;
        let snapshot = Snapshot {
            pools: list_by_name(cluster).await?,
            nodes: list_by_name(cluster).await?,
            now: cluster.time(),
            ..Snapshot::default()
        };
        let image = self.seen.read_image(cluster, &snapshot).await?;
        let pool = self.seen.pool_in(&snapshot)?.clone();
        let is_closed = pool.spec.paused && pool.is_observed()
            || rolls_by_hand(&pool)
            || self.is_guarded && guard::refuses(cluster, &pool).await?;
        if !is_closed {
            let message = format!("pool {name} is not paused, or was not a moment ago");
            return Err(ActivityError::transient("pool-open", message));
        }
        Ok(FreshLook { progress: self.seen.next(&snapshot, &image)?, snapshot, pool })
    }

    /// The health check may be some minutes old. The wait that follows a skipped round reports why.
    fn may_start(&self, look: &FreshLook) -> Result<bool, ActivityError> {
        let FreshLook { snapshot, pool, progress } = look;
        // The controller has further duties in such a pool, such as the quorum of etcd.
        if pool.is_required_for_upgrade() {
            let message = format!(
                "pool {} updates with the control plane, so a round must not choose its nodes; \
                 cancel the run, and unpause the pool",
                pool.name()
            );
            return Err(ActivityError::permanent("required-pool", message));
        }
        let is_as_seen = !self.seen.is_overtaken_by(progress)
            && progress.image == self.seen.image
            && progress.image != PoolImage::Pending;
        let is_sound = snapshot.pools.values().all(|it| pool_troubles(it).is_empty())
            && !snapshot.restless_nodes().any(fails_at_rest);
        if !is_as_seen || !is_sound || rolls_by_hand(pool) {
            return Ok(false);
        }
        refuse_above(pool, self.max_unavailable.as_deref()).map(|()| true)
    }

    /// Shows the brake, and taints the nodes that go later, so that a drain does not move pods onto
    /// them. False if it has written nothing. upstream: waiting-taint
    async fn mark_waiting(
        &self,
        cx: &ActivityContext<Cluster>,
        look: &FreshLook,
    ) -> Result<bool, ActivityError> {
        let cluster = cx.world();
        cx.in_time(brake::show(cluster, look.pool.clone(), true)).await??;
        let round = self.seen.round(&look.snapshot, &self.seen.image)?;
        let mut later = round.choosable().into_iter().skip(round.free_slots()).collect::<Vec<_>>();
        later.retain(|node| !node.has_waiting_taint());
        for node in &later {
            let patch = Patch::Merge(with_taint(node, true));
            match cx.in_time(cluster.patch::<Node>(None, node.name(), &patch)).await? {
                // The next round tries that node again.
                Err(error) if error.is_precondition() || error.is_not_found() => {}
                tainted => drop(tainted?),
            }
        }
        Ok(!later.is_empty())
    }

    async fn start_nodes(
        &self,
        cx: &ActivityContext<Cluster>,
        look: &FreshLook,
    ) -> Result<PoolProgress, ActivityError> {
        let round = self.seen.round(&look.snapshot, &self.seen.image)?;
        let now = look.snapshot.now;
        let idle_since = self.seen.passed_over.as_ref().map_or(now, |it| it.since);
        let mut chooser = Chooser::new(&round, now, idle_since, self.guarded_workloads.clone());
        let mut started = Vec::new();
        let last_pods = loop {
            match chooser.next(cx.world()).await {
                Choice::Take(node) => match self.start(cx, node).await {
                    Ok(node) => started.push(node),
                    Err(error) if started.is_empty() || must_end_attempt(&error) => {
                        return Err(error);
                    }
                    // The result must name the nodes that have started. The next round meets the
                    // refusal again, if that lasts.
                    Err(_) => break None,
                },
                Choice::Enough => break None,
                Choice::Wait(_) => break Some(BTreeSet::new()),
                Choice::Ask(workloads) => break Some(workloads),
            }
        };
        let is_round_skipped = started.is_empty();
        if is_round_skipped && last_pods.is_none() {
            // The watches have shown room that the pool does not have.
            cx.world().relist();
        }
        let mut after = look.snapshot.clone();
        Arc::make_mut(&mut after.nodes).extend(started.into_iter().map(named));
        let mut progress = self.seen.next(&after, &self.seen.image)?;
        let since = if progress.under_way.is_empty() { idle_since } else { now };
        progress.passed_over = last_pods.map(|last_pods| PassedOver { since, last_pods });
        progress.is_round_skipped = is_round_skipped;
        Ok(progress)
    }

    async fn start(
        &self,
        cx: &ActivityContext<Cluster>,
        node: &Node,
    ) -> Result<Node, ActivityError> {
        let image = match &self.seen.image {
            PoolImage::Built(image) => Some(image),
            PoolImage::Release | PoolImage::Pending => None,
        };
        let mut patch = with_taint(node, false);
        patch["metadata"]["annotations"] =
            json!({Node::DESIRED_CONFIG: self.seen.target, Node::DESIRED_IMAGE: image});
        let patch = Patch::Merge(patch);
        cx.confirm().await?;
        match cx.in_time(cx.world().patch(None, node.name(), &patch)).await? {
            Err(error) if error.is_not_found() => Err(ActivityError::transient(
                "conflict",
                format!("node {} was deleted since it was read", node.name()),
            )),
            patched => patched.map_err(retry_on_conflict),
        }
    }
}

/// Whether a write may have been made, or another runner has the run now.
fn must_end_attempt(error: &ActivityError) -> bool {
    error.kind == FailureKind::Unknown || error.code == ActivityError::FENCED
}

/// A merge patch that adds or removes the taint. It applies only to the node as it was listed.
fn with_taint(node: &Node, is_tainted: bool) -> Value {
    let mut patch = json!({"metadata": {"resourceVersion": node.metadata.resource_version}});
    if node.has_waiting_taint() != is_tainted {
        let mut taints = node.spec.taints.clone();
        taints.retain(|it| it.key != Node::WAITING_TAINT);
        taints.extend(is_tainted.then(|| Taint {
            key: Node::WAITING_TAINT.to_owned(),
            effect: "PreferNoSchedule".to_owned(),
            ..Taint::default()
        }));
        patch["spec"]["taints"] = json!(taints);
    }
    patch
}

async fn list_by_name<K: View>(cluster: &Cluster) -> Result<Objects<K>, ActivityError> {
    let objects: Vec<K> = cluster.list(&Query::default()).await?;
    Ok(Arc::new(objects.into_iter().map(named).collect()))
}

fn named<K: View>(object: K) -> (String, Arc<K>) {
    (object.name().to_owned(), Arc::new(object))
}

/// The next wait goes by the watches, which must not show it the pool from before this round.
async fn await_watch(cx: &ActivityContext<Cluster>, after: &PoolProgress) {
    let has_followed = |snapshot: &Snapshot| {
        after.round(snapshot, &after.image).is_ok_and(|round| {
            round.waiting <= after.waiting as usize
                || round.pool.spec.configuration.name != after.target.as_str()
        })
    };
    let mut snapshots = cx.world().snapshots();
    tokio::select! {
        biased;
        true = async { snapshots.wait_for(has_followed).await.is_ok() } => {}
        () = cx.sleep(WATCH_FOLLOWS.max(STALL.mul_f64(cx.world().clock_speed()))) => cx.world().relist(),
    }
}

#[cfg(test)]
mod tests;
