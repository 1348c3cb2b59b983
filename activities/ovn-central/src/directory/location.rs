//! The node and directory that an activity works on.

use std::net::IpAddr;

use windlass_cluster::hosts::HostAccess;
use windlass_cluster::views::{Node, Pod, View as _};
use windlass_cluster::{Cluster, NodeName};
use windlass_engine::ActivityError;

use super::{DatabaseDirectory, host_pod};
use crate::OvnNamespace;

/// A node whose disk is needed.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskLocation<'a> {
    pub(super) node: &'a NodeName,
    pub(super) address: IpAddr,
    pub(super) namespace: &'a OvnNamespace,
    pub(super) directory: &'a DatabaseDirectory,
}

impl DiskLocation<'_> {
    /// Checks that the cluster has this address for the node.
    pub(super) async fn check(
        self,
        cluster: &Cluster,
        access: &HostAccess,
    ) -> Result<(), ActivityError> {
        let node: Option<Node> = cluster.get(None, self.node.as_str()).await?;
        match (access, node) {
            (_, Some(node))
                if !node.internal_addresses().any(|address| address == self.address) =>
            {
                let has: Vec<String> =
                    node.internal_addresses().map(|address| address.to_string()).collect();
                Err(self.wrong(&format!("the cluster has it at {}", has.join(", "))))
            }
            (HostAccess::Daemon | HostAccess::Pod { .. }, None) => {
                Err(self.wrong("the cluster has no such node"))
            }
            // A node that left the cluster may still be reachable; its address is verified on the
            // host.
            (_, Some(_)) | (HostAccess::Ssh { .. }, None) => Ok(()),
        }
    }

    /// The error for reaching the wrong host, which must not be touched.
    pub(super) fn wrong(self, why: &str) -> ActivityError {
        wrong_host(self.node, self.address, why)
    }

    /// The creation of the pod that reaches the disk, if a pod does.
    pub(super) fn exact_requests(self, access: &HostAccess) -> Vec<String> {
        let HostAccess::Pod { image } = access else {
            return Vec::new();
        };
        let name = "windlass-host-plan";
        let pod = host_pod(name, self.namespace, self.node, image, self.directory);
        let pods = Pod::RESOURCE.path(Some(self.namespace.as_str()));
        vec![format!("POST {pods} {pod}")]
    }

    /// The requests shown in a plan, including the mutating command, if any.
    pub(super) fn requests(self, access: &HostAccess, act: &[&str]) -> Vec<String> {
        let DiskLocation { node, address, namespace, directory } = self;
        let act = (!act.is_empty()).then(|| act.join(" "));
        match access {
            HostAccess::Daemon => Vec::new(),
            HostAccess::Pod { image } => {
                let pods = Pod::RESOURCE.path(Some(namespace.as_str()));
                let made = format!(
                    "POST {pods} a pod of {image} on {node} that mounts {} and lives for minutes",
                    directory.parent()
                );
                let act = act.map(|act| {
                    format!("POST {pods}/…/exec on {node}, in words of the host: {act}")
                });
                [Some(made), act, Some(format!("DELETE {pods}/… with its uid"))]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            HostAccess::Ssh { user } => {
                act.map(|act| format!("ssh {user}@{address} {act}")).into_iter().collect()
            }
        }
    }
}

pub(super) fn wrong_host(node: &NodeName, address: IpAddr, why: &str) -> ActivityError {
    let message =
        format!("node {node} is not the host at {address}: {why}; nothing was changed; plan again");
    ActivityError::permanent("wrong-host", message)
}
