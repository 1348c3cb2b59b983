//! Reboots that the cluster will make by itself, whatever becomes of the run.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, Conditions as _, HistoryState, MachineConfigPool, Node, Status, View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits_for_healing,
};
use windlass_common::condition::{is_failing, never_returned, pool_troubles, rolled_out_config};
use windlass_common::poll;
use windlass_common::rbac::{LIST_POOLS, Permission, READ_VERSION, on};
use windlass_engine::{ActivityContext, ActivityError};

use crate::rhel::nodes::with_unfinished_playbook;

/// Says why nodes are about to reboot, if they are.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindPendingReboots {}

impl ClusterActivity for FindPendingReboots {
    card!("find-pending-reboots", Observe, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "find out whether nodes are still going to reboot".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_VERSION, LIST_POOLS, on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        pending_reboots(cx.world()).await
    }
}

/// Whether no node is about to reboot. A plan assumes that one is, so that its digest does not
/// depend on the moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNodesAtRest {}

impl ClusterActivity for FindNodesAtRest {
    card!("find-nodes-at-rest", Observe, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        FindPendingReboots {}.summary()
    }

    fn assumed(&self) -> Option<bool> {
        Some(false)
    }

    fn permissions() -> Vec<Permission> {
        FindPendingReboots::permissions()
    }

    /// It runs while the run waits anyway.
    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        Ok(pending_reboots(cx.world()).await?.is_none())
    }
}

/// Waits until no node is about to reboot. A paused run has no timers with which to look again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNodesAtRest {}

impl ClusterActivity for AwaitNodesAtRest {
    card!("await-nodes-at-rest", Observe, AtEveryRest);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "wait until no node is going to reboot, to resume the health checks".to_owned()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        FindPendingReboots::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        waits_for_healing(minutes(24 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        poll::until_clear(&cx, minutes(1), || pending_reboots(cx.world())).await
    }
}

async fn pending_reboots(cluster: &Cluster) -> Result<Option<String>, ActivityError> {
    let version: ClusterVersion = cluster.must_get(None, "version").await?;
    let pools = cluster.list(&Query::default()).await?;
    let mut nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    nodes.retain(|node| !never_returned(node, cluster.time()));
    Ok(pending_update(&version).or_else(|| pending_rollout(&pools, &nodes)))
}

/// Describes an update that is under way, or that the cluster may start at any time.
pub fn pending_update(version: &ClusterVersion) -> Option<String> {
    let desired = &version.status.desired;
    let head = version.status.history.first();
    let accepted = version.condition("ReleaseAccepted");
    if head.is_some_and(|head| head.state != HistoryState::Completed) {
        let to = &desired.version;
        Some(format!("the control plane goes on updating to {to}"))
    } else if let Some(request) = open_request(version) {
        Some(request)
    } else {
        // A request that is withdrawn while its release is being fetched may still be accepted.
        accepted
            .is_some_and(|accepted| accepted.status != Status::True)
            .then(|| "the cluster has not settled on its release (ReleaseAccepted)".to_owned())
    }
}

/// Describes a request for another release than the one that the cluster has accepted.
pub fn open_request(version: &ClusterVersion) -> Option<String> {
    let desired = &version.status.desired;
    let asked = version.spec.desired_update.as_ref()?;
    let is_open = match (asked.image.as_str(), asked.version.as_str()) {
        ("", "") => false,
        ("", number) => number != desired.version,
        (image, _) => image != desired.image,
    };
    let to = format!("{} {}", asked.version, asked.image);
    is_open.then(|| format!("an update to {} is requested", to.trim()))
}

/// Whether a pool is open, and has nodes to update.
pub fn is_rolling(pool: &MachineConfigPool) -> bool {
    !pool.spec.paused
        && pool.status.machine_count > 0
        && pool.spec.configuration.name != rolled_out_config(pool)
}

fn pending_rollout(pools: &[MachineConfigPool], nodes: &[Node]) -> Option<String> {
    // A node that was chosen goes on, also in a paused pool.
    let moves = |node: &&Node| node.current_config() != node.desired_config();
    let pool = pools.iter().find(|pool| is_rolling(pool));
    let of_pool = |pool: &MachineConfigPool| {
        let name = pool.name();
        if pool_troubles(pool).is_empty() {
            format!("pool {name} goes on rolling out")
        } else {
            format!("pool {name} is degraded, and goes on rolling out once it is repaired")
        }
    };
    let of_node = |node: &Node| {
        let name = node.name();
        if is_failing(node) {
            format!("node {name} is degraded, and its daemon keeps trying to update it")
        } else {
            format!("node {name} is updating")
        }
    };
    pool.map(of_pool).or_else(|| nodes.iter().find(moves).map(of_node)).or_else(|| {
        let marked = with_unfinished_playbook(nodes)?;
        Some(format!("the playbook on node {} is unfinished", marked.name()))
    })
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::healthy;
    use windlass_cluster::views::DesiredUpdate;

    use super::*;

    /// upstream: pool-configuration-moves-last
    #[test]
    fn a_pool_rolls_until_its_nodes_are_updated_even_if_one_is_unavailable() {
        for (paused, observed, updated, expected) in
            [(false, 2, 2, true), (false, 2, 3, false), (false, 1, 3, true), (true, 2, 2, false)]
        {
            let pool = serde_json::json!({
                "metadata": {"name": "worker", "generation": 2},
                "spec": {"paused": paused, "configuration": {"name": "new"}},
                "status": {
                    "observedGeneration": observed, "configuration": {"name": "old"},
                    "machineCount": 3, "updatedMachineCount": updated, "unavailableMachineCount": 1,
                },
            });
            let view = serde_json::from_value(pool.clone()).unwrap();
            assert_eq!(is_rolling(&view), expected, "{pool}");
        }
    }

    /// upstream: request-is-retried
    #[test]
    fn an_update_is_pending_from_its_request_until_it_has_completed() {
        let check = |edit: &dyn Fn(&mut ClusterVersion), expect: Option<&str>| {
            let mut version = healthy().version().unwrap().clone();
            edit(&mut version);
            let found = pending_update(&version);
            assert_eq!(found.is_some(), expect.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().contains(expect.unwrap_or_default()));
        };
        let ask = |version: &mut ClusterVersion, image: &str| {
            version.spec.desired_update =
                Some(DesiredUpdate { image: image.to_owned(), ..DesiredUpdate::default() });
        };
        check(&|_| {}, None);
        check(&|it| ask(it, ""), None);
        check(&|it| ask(it, &it.status.desired.image.clone()), None);
        check(&|it| ask(it, "r@sha256:9"), Some("r@sha256:9 is requested"));
        check(&|it| it.status.history[0].state = HistoryState::Partial, Some("goes on updating"));
    }

    #[test]
    fn a_node_whose_update_fails_is_not_called_updating() {
        for (state, expected) in [("Working", "is updating"), ("Degraded", "is degraded")] {
            let mut node = healthy().nodes["worker-0"].as_ref().clone();
            let annotations = [("desiredConfig", "r1"), ("state", state)];
            windlass_common::testing::annotate(&mut node, &annotations);
            let found = pending_rollout(&[], &[node]).unwrap();
            assert!(found.contains(expected), "{found}");
        }
    }
}
