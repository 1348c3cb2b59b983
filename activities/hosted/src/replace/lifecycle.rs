//! Creates the new pool, and deletes the old one.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::NodePool;
use windlass_cluster::views::{Node, Pod, View as _};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::Verdict;
use windlass_common::lasting::LastingWrite;
use windlass_common::poll;
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};
use windlass_openshift::tenants::HYPERSHIFT;

use super::design::{PoolChanges, REPLACES};
use super::drain::is_stranded;
use crate::guest::{CONNECT, GuestState, connect, hosted_oc};
use crate::limits;
use crate::pools::causes::MachineCauses;
use crate::pools::drains::pods_on;
use crate::pools::machines::{deletion_of, deletion_outcome};
use crate::pools::observation::{GET_POOL, LIST_MACHINES, about_pool, read_machines};
use crate::pools::{AwaitNodePool, NodePoolGoal, PoolWaitMemory};
use crate::rbac::HOSTED;
use crate::state::paused_reason;
use crate::target::HostedRef;

/// Creates a pool under a fixed name, unless it exists for the same replacement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateNodePool {
    pub cluster: HostedRef,
    pub manifest: Value,
    /// What the created pool must have.
    pub changes: PoolChanges,
}

impl CreateNodePool {
    fn name(&self) -> &str {
        self.manifest["metadata"]["name"].as_str().unwrap_or_default()
    }
}

impl ClusterActivity for CreateNodePool {
    card!("create-node-pool", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("create node pool {}", self.name())
    }

    fn requests(&self) -> Vec<String> {
        let path = NodePool::RESOURCE.path(Some(&self.cluster.name.namespace));
        vec![format!("POST {path} {}", self.manifest)]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_POOL, within(HOSTED, "create", HYPERSHIFT, "nodepools")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = self.cluster.name.namespace.as_str();
        let name = self.name();
        let read = || management.get_value(NodePool::RESOURCE, Some(namespace), name);
        if read().await?.is_none() {
            management.create::<NodePool>(Some(namespace), &self.manifest).await?;
        }
        let pool = read().await?.unwrap_or_default();
        let replaced = |pool: &Value| pool["metadata"]["annotations"][REPLACES].clone();
        if replaced(&pool) != replaced(&self.manifest) {
            let message = format!("a different node pool {name} exists; plan again with --name");
            return Err(ActivityError::permanent("name-taken", message));
        }
        // The server silently drops fields that it does not know.
        let missing = self.changes.missing_in(&pool["spec"]);
        if missing.is_empty() {
            return Ok(());
        }
        let message = format!(
            "node pool {name} was created without {}; check the spelling with `oc explain \
             nodepool.spec`, delete the new pool, and plan again",
            missing.join(", ")
        );
        Err(ActivityError::permanent("field-dropped", message))
    }
}

/// Deletes a pool by its uid, if its nodes are drained and its successor is ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteNodePool {
    pub cluster: HostedRef,
    pub pool: String,
    pub uid: String,
    pub successor: String,
}

/// Whether nothing that could move is on a node, or can come back to it.
fn is_drained(node: Option<&Node>, pods: &[Pod]) -> bool {
    let mut movable = pods.iter().filter(|pod| pod.has_controller());
    match node {
        Some(node) => node.spec.unschedulable && movable.all(|pod| is_stranded(pod, node)),
        None => movable.next().is_none(),
    }
}

/// Whether all machines of a pool have ready nodes now.
pub(crate) async fn readiness(
    world: &Cluster,
    cluster: &HostedRef,
    pool: &str,
) -> Result<Verdict, ActivityError> {
    let wait = AwaitNodePool {
        cluster: cluster.clone(),
        pool: pool.to_owned(),
        goal: NodePoolGoal::Ready,
        with_api: true,
        expected: Spread::ZERO,
        at_stop: None,
    };
    Box::pin(wait.observe(world, Duration::MAX, &PoolWaitMemory::default())).await
}

impl DeleteNodePool {
    async fn deletion(&self, management: &Cluster) -> Result<Option<String>, ActivityError> {
        let namespace = &self.cluster.name.namespace;
        let found: Option<NodePool> = management.get(Some(namespace), &self.pool).await?;
        Ok(deletion_of(found.as_ref(), &self.uid))
    }

    /// The approval may be days old.
    async fn guard(&self, world: &Cluster, management: &Cluster) -> Result<(), ActivityError> {
        let verdict = readiness(world, &self.cluster, &self.successor).await?;
        if !verdict.is_met() {
            let message = format!("node pool {} is not ready: {verdict}", self.successor);
            return Err(ActivityError::permanent("successor-not-ready", message));
        }
        let api = connect(&self.cluster, world).await?;
        let machines = read_machines(&self.cluster, management, Some(&self.pool)).await?;
        for name in machines.iter().filter_map(|machine| machine.node()) {
            let node: Option<Node> = api.get(None, name).await?;
            let pods = pods_on(&api, name).await?;
            if !is_drained(node.as_ref(), &pods) {
                let message = format!(
                    "node {name} of node pool {} is not drained; run {} adm drain {name} \
                     --ignore-daemonsets --delete-emptydir-data",
                    self.pool,
                    hosted_oc(&self.cluster.name)
                );
                return Err(ActivityError::permanent("not-drained", message));
            }
        }
        Ok(())
    }
}

impl ClusterActivity for DeleteNodePool {
    card!("delete-node-pool", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("delete node pool {}", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        let path = NodePool::RESOURCE.path(Some(&self.cluster.name.namespace));
        vec![format!("DELETE {path}/{}", self.pool)]
    }

    /// A pool that came back would order new machines.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let writes = LastingWrite::of_requests(&self.requests()).into_iter();
        writes.map(LastingWrite::vital).collect()
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let mut all = AwaitNodePool::permissions();
        all.push(within(HOSTED, "delete", HYPERSHIFT, "nodepools"));
        all
    }

    fn limits(&self) -> ActivityOptions {
        limits::checks()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        if let Some(evidence) = self.deletion(&management).await? {
            return Ok(evidence);
        }
        self.guard(cx.world(), &management).await?;
        management
            .delete::<NodePool>(Some(&self.cluster.name.namespace), &self.pool, &self.uid)
            .await?;
        Ok(format!("uid {} is being deleted", self.uid))
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        Ok(deletion_outcome(self.deletion(&management).await?))
    }
}

/// Waits until a deleted pool is gone. Its finalizer waits for all its machines.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNodePoolGone {
    pub cluster: HostedRef,
    pub pool: String,
    pub uid: String,
}

impl AwaitNodePoolGone {
    pub const TIME: Spread = Spread::minutes(5, 20);

    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(world).await?;
        let found: Option<NodePool> =
            management.get(Some(&cluster.name.namespace), &self.pool).await?;
        let Some(pool) = found.filter(|pool| pool.uid_text() == self.uid) else {
            let evidence = format!("node pool {} and its machines are gone", self.pool);
            return Ok(Verdict::Met { evidence });
        };
        let hosted = cluster.read(&management).await?;
        let guest = GuestState::read(&management, &hosted, true).await;
        let machines = read_machines(cluster, &management, Some(&self.pool)).await?;
        let causes =
            MachineCauses::read(cluster, &hosted, &management, guest.objects(), &pool, &machines)
                .await;
        let mut reasons = vec![about_pool(cluster, &self.pool, "is being deleted")];
        for machine in &machines {
            reasons.push(causes.leaving(guest.objects(), machine).await);
        }
        reasons.extend(paused_reason(cluster, &hosted, management.time()));
        Ok(Verdict::from_reasons(reasons, String::new))
    }
}

impl ClusterActivity for AwaitNodePoolGone {
    card!("await-node-pool-gone", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until node pool {} is gone", self.pool)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        [CONNECT, &[GET_POOL, LIST_MACHINES]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Self::TIME
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(Self::TIME)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::{ago, view};

    use super::*;
    use crate::testing::condition;

    #[test]
    fn a_pool_goes_only_if_its_nodes_are_cordoned_and_have_no_pod_that_could_move() {
        let node = |cordoned: bool| Some(view(json!({"spec": {"unschedulable": cordoned}})));
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "a", "uid": "1", "controller": true,
        });
        let movable: Pod = view(json!({"metadata": {"ownerReferences": [owner]}}));
        let evicted: Pod =
            view(json!({"metadata": {"ownerReferences": [owner], "deletionTimestamp": ago(9)}}));
        let status = json!({"conditions": [condition("Ready", "Unknown", "", 9)]});
        let silent = || Some(view(json!({"spec": {"unschedulable": true}, "status": status})));
        let cases: [(Option<Node>, Vec<Pod>, bool); 9] = [
            (silent(), vec![evicted.clone()], true),
            (silent(), vec![movable.clone()], false),
            (node(true), vec![evicted], false),
            (node(true), vec![], true),
            (node(true), vec![Pod::default()], true),
            (None, vec![], true),
            (node(false), vec![], false),
            (node(true), vec![movable.clone()], false),
            (None, vec![movable], false),
        ];
        for (node, pods, expected) in cases {
            assert_eq!(is_drained(node.as_ref(), &pods), expected, "{node:?} {pods:?}");
        }
    }
}
