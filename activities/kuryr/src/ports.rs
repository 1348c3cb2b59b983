//! Deletes a Kuryr network's ports with limited concurrency.

use std::time::Duration;

use futures::StreamExt as _;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::openstack::{CloudError, Network, Port, Resource as _};
use windlass_cluster::shell::quote;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::condition::Reason;
use windlass_common::rbac::Permission;
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError};

use crate::inventory::carries;
use crate::waiting;

/// Maximum concurrent deletions, as in the vendor's procedure: Neutron also serves other clusters.
const CONCURRENCY: usize = 20;

/// Retry interval for ports still in use.
const PAUSE: Duration = Duration::from_secs(10);

/// Maximum ports listed per message.
const MAX_LISTED: usize = 5;

/// Deletes a Kuryr network's ports, except its router's.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeletePorts {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The tag that the network and its ports must carry.
    pub tag: String,
    /// The network's id.
    pub network: String,
    pub name: String,
    /// The port count at capture time.
    pub ports: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PortsDeleted {
    pub deleted: usize,
}

impl ClusterActivity for DeletePorts {
    card!("delete-ports", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = PortsDeleted;

    fn summary(&self) -> String {
        format!("delete the {} ports of network {} in cloud {}", self.ports, self.name, self.cloud)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE {}/… of {} ports of network {}", Port::PATH, self.ports, self.network)]
    }

    fn assumed(&self) -> Option<PortsDeleted> {
        Some(PortsDeleted { deleted: self.ports })
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    /// A few hundred ports, at five per second.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PortsDeleted, ActivityError> {
        let cloud = cx.world().cloud(&self.cloud).await?;
        let mut deleted = 0;
        let began = cx.now();
        loop {
            let Some(network) = cloud.get::<Network>(&self.network).await? else {
                return Ok(PortsDeleted { deleted });
            };
            if !carries(&network, &self.tag) {
                let message = format!(
                    "network {} does not have the tag {}; nothing was deleted",
                    self.network, self.tag
                );
                return Err(ActivityError::permanent("not-ours", message));
            }
            let ports: Vec<Port> = cloud.list(&[("network_id", &self.network)]).await?;
            let ports = ours(&self.cloud, &self.name, ports, &self.tag)?;
            if ports.is_empty() {
                return Ok(PortsDeleted { deleted });
            }
            let count = ports.len();
            let outcomes = futures::stream::iter(ports).map(|port| {
                let cloud = &cloud;
                async move { cloud.delete::<Port>(&port.id, "").await }
            });
            let outcomes: Vec<_> = outcomes.buffer_unordered(CONCURRENCY).collect().await;
            let mut held = None;
            for outcome in outcomes {
                match outcome {
                    Ok(was_there) => deleted += usize::from(was_there),
                    Err(CloudError::Conflict(said)) => held = Some(said),
                    Err(CloudError::Other(error)) => return Err(error),
                }
            }
            if let Some(said) = held {
                let in_use = Reason::waiting(
                    format!("some of the {count} ports of network {}", self.name),
                    format!("are still in use: {said}"),
                );
                waiting::report(&cx, began, in_use.remedy(waiting::FREE_IT));
                cx.sleep(PAUSE).await;
            }
        }
    }
}

/// The ports to delete. A foreign port is an error: the network cannot be deleted and needs
/// investigating.
fn ours(
    cloud: &str,
    network: &str,
    ports: Vec<Port>,
    tag: &str,
) -> Result<Vec<Port>, ActivityError> {
    let to_go =
        ports.into_iter().filter(|port| !port.is_router_interface() && !port.is_networks_own());
    let (ours, others): (Vec<Port>, Vec<Port>) = to_go.partition(|port| carries(port, tag));
    if others.is_empty() {
        return Ok(ours);
    }
    let named: Vec<String> = others
        .iter()
        .map(|port| format!("{} ({:?}, of {:?})", port.id, port.name, port.device_owner))
        .collect();
    let message = format!(
        "{} ports of network {network} do not have the tag {tag}: {}; nothing was deleted; check \
         each with `openstack --os-cloud {} port show ID`, delete or tag them, then retry",
        others.len(),
        list::with_ellipsis(&named, MAX_LISTED),
        quote(cloud)
    );
    Err(ActivityError::permanent("not-ours", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_port_aborts_the_deletion() {
        let port = |id: &str, owner: &str, tags: &[&str]| Port {
            id: id.to_owned(),
            device_owner: owner.to_owned(),
            tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
            ..Port::default()
        };
        let ours_and_network = vec![
            port("1", "trunk:subport", &["t"]),
            port("2", "network:router_interface", &[]),
            port("3", "network:dhcp", &[]),
            port("4", "", &["t", "u"]),
        ];
        let ids: Vec<String> = ours("c", "n", ours_and_network.clone(), "t")
            .unwrap()
            .into_iter()
            .map(|port| port.id)
            .collect();
        assert_eq!(ids, ["1", "4"]);
        let foreign = [ours_and_network, vec![port("5", "compute:nova", &["other"])]].concat();
        let error = ours("c", "n", foreign, "t").unwrap_err();
        assert!(error.message.contains("5 (\"\", of \"compute:nova\")"), "{error}");
    }
}
