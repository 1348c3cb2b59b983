//! Reads the nodes and pods of the cluster whose workloads are compared.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{MachineConfigPool, Node, View, WorkloadPod};
use windlass_cluster::{
    ApiState, Cluster, ClusterId, HostedName, Objects, Query, Snapshot, Snapshots,
};
use windlass_common::rbac::{Permission, on};
use windlass_engine::ActivityError;

/// What it needs of the run's own cluster, beside the shared watches of a workflow that has them.
pub const READ_WORKLOADS: [Permission; 6] = [
    on("list", "", "pods"),
    on("list", "", "nodes"),
    on("list", "", "replicationcontrollers"),
    on("list", "apps", "replicasets"),
    on("list", "apps", "statefulsets"),
    on("list", "kubevirt.io", "virtualmachineinstances"),
];

/// Where a run's workloads are.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// On its own cluster, whose nodes the shared watches show.
    #[default]
    Watched,
    /// On its own cluster, which need not be OpenShift.
    Listed,
    Hosted {
        name: HostedName,
        /// The context of the management cluster that it has moved to, and that cluster's ID.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        moved_to: Option<(String, ClusterId)>,
    },
}

impl Place {
    /// Fails as a list of all pods would, but transfers none.
    pub async fn try_to_read(&self, own: &Cluster) -> Result<(), ActivityError> {
        let reader = Reader::connect(own, self).await?;
        reader.pods_on("no-such-node").await.map(drop)
    }
}

pub(super) struct Reader<'a> {
    own: &'a Cluster,
    hosted: Option<Cluster>,
    snapshots: Option<Snapshots>,
}

impl<'a> Reader<'a> {
    pub(super) async fn connect(own: &'a Cluster, place: &Place) -> Result<Self, ActivityError> {
        let mut hosted = None;
        if let Place::Hosted { name, moved_to } = place {
            let peer = match moved_to {
                Some((context, id)) => Some(Box::pin(own.peer(context, Some(id))).await?),
                None => None,
            };
            let management = peer.as_deref().unwrap_or(own);
            let found = management.must_get::<HostedCluster>(Some(&name.namespace), &name.name);
            let found = found.await?;
            hosted = Some(Box::pin(management.hosted_api(&found)).await?);
        }
        Ok(Self { own, hosted, snapshots: None })
    }

    /// Takes the nodes from the shared watches from now on, which keeps those running.
    pub(super) fn subscribe(&mut self, place: &Place) {
        if *place == Place::Watched && self.snapshots.is_none() {
            self.snapshots = Some(self.own.snapshots_in_background());
        }
    }

    pub(super) fn cluster(&self) -> &Cluster {
        self.hosted.as_ref().unwrap_or(self.own)
    }

    /// Only the nodes of the result are set, and its pools if they are wanted.
    pub(super) async fn nodes(&self, with_pools: bool) -> Result<Snapshot, ActivityError> {
        let watched = self.snapshots.as_ref().map(|it| it.borrow().clone());
        if let Some(snapshot) = watched.filter(|it| it.api() == ApiState::Reachable) {
            return Ok(snapshot);
        }
        let all = Query::default();
        let mut snapshot = Snapshot::default();
        if with_pools {
            snapshot.pools = by_name(self.cluster().list::<MachineConfigPool>(&all).await?);
        }
        snapshot.nodes = by_name(self.cluster().list::<Node>(&all).await?);
        Ok(snapshot)
    }

    /// Holds one page at a time.
    pub(super) async fn each_pod(
        &self,
        query: &Query,
        take: &mut (dyn FnMut(WorkloadPod) + Send),
    ) -> Result<(), ActivityError> {
        Ok(self.cluster().each(query, take).await?)
    }

    pub(super) async fn pods_on(&self, node: &str) -> Result<Vec<WorkloadPod>, ActivityError> {
        Ok(self.cluster().list_on_node(node).await?)
    }
}

fn by_name<K: View>(objects: Vec<K>) -> Objects<K> {
    let named = objects.into_iter();
    Arc::new(named.map(|it| (it.name().to_owned(), Arc::new(it))).collect())
}
