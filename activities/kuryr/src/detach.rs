//! Detaches subnets from the router and ports from the nodes' trunks.

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::Cluster;
use windlass_cluster::openstack::{
    CloudError, Network, Port, Resource as _, Router, Subnet, Trunk,
};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::inventory::carries;

/// Detaches a Kuryr subnet from the router.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DetachSubnet {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The tag that the subnet's network must carry.
    pub tag: String,
    /// The router's id.
    pub router: String,
    /// The subnet's id.
    pub subnet: String,
    /// The id of the network that it was seen in.
    pub network: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Detached {
    pub already: bool,
}

impl ClusterActivity for DetachSubnet {
    card!("detach-subnet", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Detached;

    fn summary(&self) -> String {
        format!("detach subnet {} from router {} in cloud {}", self.subnet, self.router, self.cloud)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "PUT {}/{}/remove_router_interface {{\"subnet_id\":\"{}\"}}",
            Router::PATH,
            self.router,
            self.subnet
        )]
    }

    fn assumed(&self) -> Option<Detached> {
        Some(Detached { already: false })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Detached, ActivityError> {
        let cloud = cx.world().cloud(&self.cloud).await?;
        let (Some(network), Some(subnet)) =
            (cloud.get::<Network>(&self.network).await?, cloud.get::<Subnet>(&self.subnet).await?)
        else {
            return Ok(Detached { already: true });
        };
        if !carries(&network, &self.tag) || subnet.network_id != network.id {
            let id = &self.subnet;
            let net = &network.id;
            let tag = &self.tag;
            let message = format!(
                "subnet {id} does not belong to network {net} with the tag {tag}; nothing was \
                 changed"
            );
            return Err(ActivityError::permanent("not-ours", message));
        }
        let ports: Vec<Port> =
            cloud.list(&[("network_id", &self.network), ("device_id", &self.router)]).await?;
        if !ports.iter().any(Port::is_router_interface) {
            return Ok(Detached { already: true });
        }
        let body = json!({"subnet_id": self.subnet});
        match cloud
            .change::<Router>(Method::PUT, &self.router, "remove_router_interface", &body)
            .await
        {
            Ok(_) => Ok(Detached { already: false }),
            Err(CloudError::Conflict(said)) => {
                let message = format!(
                    "subnet {} can't be detached from router {}: {said}",
                    self.subnet, self.router
                );
                Err(ActivityError::transient("in-use", message))
            }
            // The network has several subnets, and this one was already detached.
            Err(CloudError::Other(error)) if error.code == "not-found" => {
                Ok(Detached { already: true })
            }
            Err(CloudError::Other(error)) => Err(error),
        }
    }
}

/// Removes Kuryr's ports from a node's trunk, keeping the trunk and the node's own port.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveSubPorts {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The tag that the trunk must carry.
    pub tag: String,
    /// The trunk's id.
    pub trunk: String,
    pub name: String,
    /// The ids of the ports.
    pub ports: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SubPortsRemoved {
    pub removed: usize,
}

impl ClusterActivity for RemoveSubPorts {
    card!("remove-sub-ports", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = SubPortsRemoved;

    fn summary(&self) -> String {
        format!("remove Kuryr's ports from trunk {} in cloud {}", self.name, self.cloud)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "PUT {}/{}/remove_subports of {} ports",
            Trunk::PATH,
            self.trunk,
            self.ports.len()
        )]
    }

    fn assumed(&self) -> Option<SubPortsRemoved> {
        Some(SubPortsRemoved { removed: self.ports.len() })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<SubPortsRemoved, ActivityError> {
        let cloud = cx.world().cloud(&self.cloud).await?;
        let Some(trunk) = cloud.get::<Trunk>(&self.trunk).await? else {
            return Ok(SubPortsRemoved { removed: 0 });
        };
        if !carries(&trunk, &self.tag) {
            let message = format!(
                "trunk {} does not have the tag {}; nothing was changed",
                self.trunk, self.tag
            );
            return Err(ActivityError::permanent("not-ours", message));
        }
        // Pods may have started since the capture. Every tagged subport is Kuryr's, as the node's
        // own port is not a subport.
        let tagged: Vec<Port> = cloud.list(&[("tags", &self.tag)]).await?;
        let is_ours =
            |id: &String| self.ports.contains(id) || tagged.iter().any(|port| port.id == *id);
        let there = trunk.sub_ports.iter().filter(|sub| is_ours(&sub.port_id));
        let bodies: Vec<_> = there.map(|sub| json!({"port_id": sub.port_id})).collect();
        if !bodies.is_empty() {
            cloud
                .change::<Trunk>(
                    Method::PUT,
                    &self.trunk,
                    "remove_subports",
                    &json!({"sub_ports": bodies}),
                )
                .await?;
        }
        Ok(SubPortsRemoved { removed: bodies.len() })
    }
}
