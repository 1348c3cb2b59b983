//! Which hosted cluster an activity works on, and on which management cluster.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_cluster::{Cluster, ClusterId, HostedName, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::tenants::HYPERSHIFT;

use crate::rbac::GET_HOSTED;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedRef {
    pub name: HostedName,
    /// Absent for the run's own management cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<PeerContext>,
}

/// A second management cluster: its kubeconfig context, and the cluster that it must lead to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PeerContext {
    pub context: String,
    pub cluster: ClusterId,
}

/// The connection to the management cluster of a [`HostedRef`].
pub enum ManagementApi<'a> {
    Own(&'a Cluster),
    Peer(Arc<Cluster>),
}

impl Deref for ManagementApi<'_> {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        match self {
            Self::Own(cluster) => cluster,
            Self::Peer(cluster) => cluster,
        }
    }
}

impl From<HostedName> for HostedRef {
    fn from(name: HostedName) -> Self {
        Self { name, on: None }
    }
}

impl fmt::Display for HostedRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)?;
        self.on.iter().try_for_each(|peer| write!(f, " on {}", peer.context))
    }
}

impl HostedRef {
    pub async fn management<'a>(
        &self,
        world: &'a Cluster,
    ) -> Result<ManagementApi<'a>, ActivityError> {
        Ok(match &self.on {
            None => ManagementApi::Own(world),
            Some(peer) => {
                ManagementApi::Peer(Box::pin(world.peer(&peer.context, Some(&peer.cluster))).await?)
            }
        })
    }

    /// Reads the HostedCluster, which must exist.
    pub async fn read(&self, management: &Cluster) -> Result<HostedCluster, ActivityError> {
        let HostedName { namespace, name } = &self.name;
        management.get(Some(namespace), name).await?.ok_or_else(|| {
            let message =
                format!("there is no hosted cluster {self}; `oc get hostedclusters -A` lists them");
            ActivityError::permanent("not-found", message)
        })
    }

    /// Its node pools, by name.
    pub async fn pools(&self, management: &Cluster) -> Result<Vec<NodePool>, ActivityError> {
        let query = Query { namespace: Some(self.name.namespace.clone()), ..Query::default() };
        let mut pools: Vec<NodePool> = management.list(&query).await?;
        pools.retain(|pool| pool.spec.cluster_name == self.name.name);
        pools.sort_by(|a, b| a.name().cmp(b.name()));
        Ok(pools)
    }

    /// Selects objects in the control plane's namespace.
    pub fn in_control_plane(&self, labels: Option<&str>) -> Query {
        Query {
            namespace: Some(self.name.control_plane_namespace()),
            labels: labels.map(str::to_owned),
            fields: None,
        }
    }

    /// The start of an `oc` command for the control plane's namespace, for messages.
    pub fn oc(&self) -> String {
        self.oc_in(&self.name.control_plane_namespace())
    }

    pub fn oc_in(&self, namespace: &str) -> String {
        format!("{} -n {namespace}", self.client())
    }

    /// `oc`, with the option that chooses this management cluster.
    pub(crate) fn client(&self) -> String {
        let context = self.on.as_ref().map_or_else(String::new, |peer| {
            format!(" --context {}", windlass_cluster::shell::quote(&peer.context))
        });
        format!("oc{context}")
    }
}

/// Completes a name that lacks its namespace, or is empty, if exactly one hosted cluster matches.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResolveHosted {
    pub given: HostedName,
}

impl ClusterActivity for ResolveHosted {
    card!("find-hosted-cluster", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = HostedName;

    fn summary(&self) -> String {
        "find the hosted cluster".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, on("list", HYPERSHIFT, "hostedclusters")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostedName, ActivityError> {
        if !self.given.namespace.is_empty() {
            return Ok(self.given);
        }
        let all: Vec<HostedCluster> = cx.world().list_if_served(&Query::default()).await?;
        let names: Vec<HostedName> = all.iter().map(HostedCluster::hosted_name).collect();
        let is_meant =
            |one: &&HostedName| self.given.name.is_empty() || one.name == self.given.name;
        let meant: Vec<&HostedName> = names.iter().filter(is_meant).collect();
        let listed: Vec<String> = names.iter().map(ToString::to_string).collect();
        let listed = listed.join(", ");
        let message = match meant[..] {
            [only] => return Ok(only.clone()),
            [] if names.is_empty() => "this cluster has no hosted clusters; choose the management \
                                       cluster with --context"
                .to_owned(),
            [] => format!(
                "there is no hosted cluster {}; choose one of {listed} with --cluster",
                self.given.name
            ),
            _ => {
                format!("there are several hosted clusters; choose one of {listed} with --cluster")
            }
        };
        Err(ActivityError::permanent("which-cluster", message))
    }
}
