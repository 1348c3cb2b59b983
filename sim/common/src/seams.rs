//! What the common API server and controllers need from a subject. The subject's crate implements
//! the trait, and `windlass-sim` connects the two.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use http::request::Parts;
use serde_json::Value;

use crate::api::{ConnectionLost, ResponseBody};
use crate::releases::Pruned;
use crate::scenario::WorldFault;
use crate::world::graph::UpdateGraph;

/// The systems beside the API server that the controllers of some clusters use.
#[derive(Default)]
pub struct Backends {
    pub ovn_central: Option<Arc<dyn OvnCentral>>,
    pub mirror: Option<Arc<dyn Mirror>>,
}

/// The registries of a disconnected cluster.
pub trait Mirror: Send + Sync {
    /// Pulls with the rules and the signature policy of the node's current config.
    fn pull(&self, node: &str, image: &str) -> Result<(), String>;

    /// Pulls with the rules and the signature policy of a rendered config.
    fn pull_with(&self, config: &str, image: &str) -> Result<(), String>;

    /// The part of the graph that the cluster's own update service offers.
    fn local_graph(&self, whole: &UpdateGraph) -> UpdateGraph;

    /// Removes a part of a release from the mirror.
    fn prune(&self, version: &str, what: Pruned);

    /// Mirrors a release again, with its signature.
    fn refill(&self, version: &str);
}

/// OVN's databases and the nodes' disks, on a cluster with Kube-OVN.
pub trait OvnCentral: Send + Sync {
    /// Mounts a pod's host paths; returns whether that succeeded.
    fn mount(&self, pod: &Value) -> bool;

    /// Applies or clears a fault in a node's ovn-central pod.
    fn disturb(&self, fault: &WorldFault, node: &str, on: bool);
}

/// A cloud whose services share the API server's address.
pub trait CloudServices: Debug + Send + Sync {
    /// Whether a path belongs to the cloud.
    fn serves(&self, path: &str) -> bool;

    /// Handles one request to a service.
    fn answer(&self, parts: &Parts, body: &Bytes)
    -> Result<Response<ResponseBody>, ConnectionLost>;
}
