//! Which nodes the API server can reach.
//!
//! A Node object is late: it stays `Ready` for the grace period after its machine has died, and it
//! says nothing of the pod network. A request that must reach a kubelet or a pod meets the truth at
//! once. The controllers publish that truth here, and the API server reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::Mutex;

/// Why a kubelet does not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreachable {
    /// The machine has been off, booting or frozen since this time.
    Host(DateTime<Utc>),
    /// Only the kubelet has stopped. The containers still run.
    Kubelet,
}

/// The nodes that are out of reach; clones share them.
#[derive(Clone, Debug, Default)]
pub struct NodeReach(Arc<Mutex<Outages>>);

#[derive(Debug, Default)]
struct Outages {
    kubelets: BTreeMap<String, Unreachable>,
    without_pod_network: BTreeSet<String>,
}

impl NodeReach {
    pub(crate) fn publish(
        &self,
        kubelets: BTreeMap<String, Unreachable>,
        without_pod_network: BTreeSet<String>,
    ) {
        *self.0.lock() = Outages { kubelets, without_pod_network };
    }

    /// `None` if the node's kubelet answers.
    pub fn outage(&self, node: &str) -> Option<Unreachable> {
        self.0.lock().kubelets.get(node).copied()
    }

    pub(crate) fn is_host_down(&self, node: &str) -> bool {
        matches!(self.outage(node), Some(Unreachable::Host(_)))
    }

    /// False from a switch of the network plugin until the node has booted for the new one.
    pub(crate) fn has_pod_network(&self, node: &str) -> bool {
        !self.0.lock().without_pod_network.contains(node)
    }
}
