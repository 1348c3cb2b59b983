//! One hop along the update graph, and what chooses the graph.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, Node};
use windlass_common::release::{Minor, Release};

/// The source name used when no graph is available.
pub const OWN_LIST: &str = "the cluster's own list of updates";

/// One hop of the path.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hop {
    pub minor: Minor,
    /// `None` if it can only be pinned after the previous hop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
}

pub fn architecture(version: &ClusterVersion, nodes: &[Node]) -> String {
    let multi = version
        .status
        .desired
        .architecture
        .as_ref()
        .filter(|architecture| !architecture.is_empty());
    let node = || {
        nodes
            .iter()
            .map(|node| node.status.node_info.architecture.clone())
            .find(|name| !name.is_empty())
    };
    multi
        .map(|architecture| architecture.to_lowercase())
        .or_else(node)
        .unwrap_or_else(|| "amd64".to_owned())
}
