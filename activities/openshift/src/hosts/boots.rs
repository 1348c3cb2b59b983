//! The boot IDs of all nodes.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, NodeName, Query, ServerId};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

/// A node and its boot ID.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Boot {
    pub node: NodeName,
    /// The kernel's boot ID, from `status.nodeInfo.bootID`.
    pub boot_id: String,
    /// For reaching the host while the API is down. Absent in older histories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<IpAddr>,
    /// Absent in older histories.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub control_plane: bool,
    /// Its OpenStack server. Absent in older histories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<ServerId>,
}

impl Boot {
    pub fn of(node: &Node) -> Self {
        Self {
            node: NodeName::new(node.name()),
            boot_id: node.status.node_info.boot_id.clone(),
            addresses: node.internal_addresses().collect(),
            control_plane: node.is_control_plane(),
            server: node.server(),
        }
    }
}

/// Reads all nodes' boot IDs just before the reboots are requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadBoots {}

/// A cluster's nodes and their boot IDs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Boots {
    /// Sorted by name.
    pub control_plane: Vec<Boot>,
    /// All other nodes, sorted by name.
    pub workers: Vec<Boot>,
}

impl Boots {
    /// All of them, workers first.
    pub fn all(&self) -> impl Iterator<Item = &Boot> {
        self.workers.iter().chain(&self.control_plane)
    }
}

impl ClusterActivity for ReadBoots {
    card!("read-boots", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Boots;

    fn summary(&self) -> String {
        "read the boot ID of every node".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Boots, ActivityError> {
        let mut nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        nodes.sort_by(|a, b| a.name().cmp(b.name()));
        if let Some(silent) = nodes.iter().find(|node| node.status.node_info.boot_id.is_empty()) {
            let message = format!(
                "node {} does not report its boot ID, so its reboot could not be verified",
                silent.name()
            );
            return Err(ActivityError::permanent("no-boot-id", message));
        }
        let (control_plane, workers): (Vec<&Node>, Vec<&Node>) =
            nodes.iter().partition(|node| node.is_control_plane());
        Ok(Boots {
            control_plane: control_plane.into_iter().map(Boot::of).collect(),
            workers: workers.into_iter().map(Boot::of).collect(),
        })
    }
}

/// The result of identifying a host.
pub enum BootComparison {
    /// The expected host, not yet rebooted.
    SameBoot,
    /// The expected host, already rebooted into this boot ID.
    OtherBoot(String),
}
