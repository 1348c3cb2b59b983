//! Drains cordoned nodes of a hosted cluster. It heeds every PDB, and never forces.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, Pod, View as _};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::Verdict;
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_common::text::list;
use windlass_common::text::plural::count;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::evict::evict;

use crate::guest::{CONNECT, GuestState};
use crate::limits;
use crate::pools::drains::{explain_drain, pods_on};
use crate::target::HostedRef;

const EXCEPT: &str = ", except for pods that no controller would recreate: ";

/// Pods without a controller stay: nothing would recreate them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DrainHostedNodes {
    pub cluster: HostedRef,
    pub nodes: Vec<NodeName>,
}

impl DrainHostedNodes {
    pub const TIME: Spread = Spread::minutes(3, 15);

    /// The pods that a drain's result names as still there.
    pub fn pods_left(result: &str) -> impl Iterator<Item = &str> {
        let listed = result.split_once(EXCEPT).into_iter();
        listed.flat_map(|(_, pods)| pods.split(", "))
    }

    /// Evicts what the PDBs allow now.
    async fn round(&self, world: &Cluster, began: Timestamp) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let state = GuestState::read(&management, &hosted, true).await;
        let Some(guest) = state.objects() else {
            let reasons = state.outage().into_iter().collect();
            return Ok(Verdict::NotYet { reasons });
        };
        let mut reasons = Vec::new();
        let mut bare = Vec::new();
        let mut stranded = Vec::new();
        for node in self.nodes.iter().filter_map(|name| guest.node(name.as_str())) {
            let name = node.name();
            if !node.spec.unschedulable {
                // Its pods would come back. The run keeps the cordon, and restores it.
                reasons.push(guest.about_node(name, "was uncordoned, and is cordoned again first"));
                continue;
            }
            let pods = pods_on(&guest.api, name).await?;
            let (movable, fixed): (Vec<Pod>, Vec<Pod>) =
                pods.into_iter().partition(Pod::has_controller);
            bare.extend(fixed.iter().map(|pod| format!("{}/{}", pod.namespace_name(), pod.name())));
            for pod in &movable {
                if pod.metadata.deletion_timestamp.is_none() {
                    evict(&guest.api, pod).await?;
                }
            }
            if movable.iter().any(|pod| !is_stranded(pod, node)) {
                reasons.push(explain_drain(guest, name, Some(began), management.time()).await);
            } else if let Some(silent) = SilentNode::of(node)
                && !movable.is_empty()
            {
                let pods = count(movable.len(), "evicted pod");
                stranded.push(format!(" ({silent}, and keeps {pods} until its machine goes)"));
            }
        }
        Ok(Verdict::from_reasons(reasons, || {
            let drained = format!("{} drained{}", self.names(), stranded.concat());
            match bare[..] {
                [] => drained,
                _ => format!("{drained}{EXCEPT}{}", list::and_more(&bare, 10)),
            }
        }))
    }

    fn names(&self) -> String {
        list::and_more(&self.nodes, self.nodes.len())
    }
}

/// An evicted pod on a silent node goes only with its machine.
pub(super) fn is_stranded(pod: &Pod, node: &Node) -> bool {
    pod.metadata.deletion_timestamp.is_some() && SilentNode::of(node).is_some()
}

impl ClusterActivity for DrainHostedNodes {
    card!("drain-hosted-nodes", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("drain {}", self.names())
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "POST /api/v1/namespaces/…/pods/…/eviction for each pod of {}, with the pod's uid \
             (hosted API)",
            self.names()
        )]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        CONNECT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Self::TIME
    }

    fn limits(&self) -> ActivityOptions {
        limits::waits_for(Self::TIME)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let began = cx.world().time();
        poll::until_met(&cx, 1, &|| Box::pin(self.round(cx.world(), began))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pods_left_are_read_as_released() {
        let result = format!("drained{EXCEPT}{}", list::and_more(&["a/b", "a/c"], 10));
        assert_eq!(result, "drained, except for pods that no controller would recreate: a/b, a/c");
        assert!(DrainHostedNodes::pods_left(&result).eq(["a/b", "a/c"]));
    }
}
