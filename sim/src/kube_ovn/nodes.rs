//! The names and addresses of the nodes of a Kube-OVN cluster.

use std::net::Ipv4Addr;

use super::shape::KubeOvnShape;
use crate::world::shape::ClusterShape;

impl KubeOvnShape {
    /// Every node of a cluster of this shape with its address, control plane first.
    pub fn nodes(&self, shape: &ClusterShape) -> Vec<(String, Ipv4Addr)> {
        let names = shape
            .nodes_by_pool()
            .into_iter()
            .flat_map(|(_, nodes)| nodes);
        names
            .zip(u32::from(self.address_base)..)
            .map(|(name, address)| (name, Ipv4Addr::from(address)))
            .collect()
    }

    /// The nodes that are members of ovn-central at the start.
    pub fn member_nodes(&self, shape: &ClusterShape) -> Vec<(String, Ipv4Addr)> {
        let mut nodes = self.nodes(shape);
        nodes.truncate(
            self.members
                .unwrap_or(shape.control_plane)
                .min(shape.control_plane),
        );
        nodes
    }
}
