//! Waits for every node to reboot, across the API outage.

use std::convert::Infallible;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{Cluster, Query, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::pod_trouble;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::{Permission, WAIT};
use windlass_common::text::requests::ASSUMED;
use windlass_common::wait::{WaitOptions, stale_after, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use super::stragglers::{PluginPod, PluginPods, RebootStage, RebootTracker};
use super::{Boot, reachability};
use crate::NetworkPlugin;

/// The nodes whose plugin pod is read at each look. More would mostly show the same cause.
const MAX_DIAGNOSED: usize = 4;

/// Waits until every node has a new boot ID and is ready. Tolerates API outages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitReboots {
    /// The nodes and their boot IDs before the reboot.
    pub boots: Vec<Boot>,
    /// The longest tolerated API outage.
    pub outage_minutes: u32,
    /// If known, queried for server status while the API is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud: Option<String>,
    /// Whether the hosts reboot in turn, and not together.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_staggered: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Rebooted {
    /// The new boot IDs.
    pub boots: Vec<Boot>,
    pub evidence: String,
}

impl ClusterActivity for AwaitReboots {
    card!("await-reboots", Observe, Unstoppable, RebootsControlPlane);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .marks(&[
            WorkMark::Mends(Harm::NetworkOutage),
            WorkMark::AwaitsEnd(Harm::NetworkOutage),
            WorkMark::Ends(Harm::NetworkOutage),
        ])
        .expects_api_outage(|step| {
            (!step.is_staggered).then(|| minutes(step.outage_minutes.into()))
        });
    type Output = Rebooted;

    fn summary(&self) -> String {
        format!("wait until {} nodes have rebooted and are ready", self.boots.len())
    }

    fn assumed(&self) -> Option<Rebooted> {
        Some(Rebooted { boots: self.boots.clone(), evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, plan: &PlanState) -> Spread {
        let interval = Spread::seconds(plan.reboot_interval_seconds.into());
        let intervals = self.boots.len().saturating_sub(1) as u64;
        Spread::REBOOT_ALL.plus(interval.times(intervals))
    }

    /// For nodes that all reboot at once.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(3 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Rebooted, ActivityError> {
        let outage_budget = Duration::from_secs(u64::from(self.outage_minutes) * 60);
        // Without a network everything else is unhealthy, so reporting it is noise.
        let wait = WaitOptions {
            outage_budget,
            alone: true,
            outage_reported_elsewhere: true,
            ..WaitOptions::default()
        };
        let mut tracker = RebootTracker::new(&self, stale_after(cx.world()));
        let (found, pods) = watch::channel(PluginPods::new());
        let seen = tokio::select! {
            seen = wait_for(&cx, wait, |snapshot| tracker.judge(snapshot, &pods.borrow())) => seen?,
            never = self.follow_plugin_pods(&cx, &found) => match never {},
            never = reachability::report_reachability(&cx, &self, outage_budget) => match never {},
        };
        let boots = self.boots.iter().filter_map(|boot| {
            let node = seen.snapshot.nodes.get(boot.node.as_str())?;
            Some(Boot::of(node))
        });
        Ok(Rebooted { boots: boots.collect(), evidence: seen.evidence })
    }
}

impl AwaitReboots {
    /// A node that has rebooted is ready only once the plugin's pod on it works, so that pod is the
    /// first thing to look at.
    async fn follow_plugin_pods(
        &self,
        cx: &ActivityContext<Cluster>,
        found: &watch::Sender<PluginPods>,
    ) -> Infallible {
        let snapshots = cx.world().snapshots();
        loop {
            cx.sleep(minutes(1)).await;
            let unready = self.unready(&snapshots.borrow());
            let mut pods = PluginPods::new();
            for node in unready {
                if let Some(pod) = plugin_pod(cx.world(), &node).await {
                    pods.insert(node, pod);
                }
            }
            found.send_replace(pods);
        }
    }

    fn unready(&self, snapshot: &Snapshot) -> Vec<String> {
        let unready = self.boots.iter().filter(|boot| {
            let node = snapshot.nodes.get(boot.node.as_str());
            node.is_some_and(|node| RebootStage::of(boot, node) == RebootStage::Unready)
        });
        let names = unready.map(|boot| boot.node.to_string());
        names.take(MAX_DIAGNOSED).collect()
    }
}

/// `None` also if the pods can't be read: the node's own condition is then reported alone.
async fn plugin_pod(cluster: &Cluster, node: &str) -> Option<PluginPod> {
    let query = Query { fields: Some(format!("spec.nodeName={node}")), ..Query::default() };
    let pods: Vec<Pod> = cluster.list(&query).await.ok()?;
    let pod = pods.iter().find(|pod| is_of_plugin(pod))?;
    let (namespace, name) = (pod.namespace_name(), pod.name());
    let otherwise = if pod.is_ready() { "is ready" } else { "is not ready" };
    let state = pod_trouble(pod, cluster.time()).unwrap_or_else(|| otherwise.to_owned());
    Some(PluginPod {
        state: format!("pod {namespace}/{name} {state}"),
        log: format!("oc -n {namespace} logs {name} --all-containers --tail=20"),
    })
}

fn is_of_plugin(pod: &Pod) -> bool {
    let is_of = |plugin: NetworkPlugin| {
        let mut owners = pod.metadata.owner_references.iter().flatten();
        pod.namespace_name() == plugin.namespace() && owners.any(|it| it.name == plugin.daemons())
    };
    pod.metadata.deletion_timestamp.is_none() && NetworkPlugin::ALL.into_iter().any(is_of)
}
