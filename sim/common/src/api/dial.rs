//! How the API server fails to connect to a kubelet.

use std::time::Duration;

use chrono::TimeDelta;

use crate::reach::Unreachable;
use crate::store::Store;
use crate::store::resources::NODES;
use crate::world::json::condition_is;
use crate::world::nodes::address_of;

/// How long the neighbours of a machine that has died still send it packets, which get no answer.
const REMEMBERED: TimeDelta = TimeDelta::seconds(30);
/// The API server's limit for a connection to a kubelet.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the kernel looks for a neighbour.
const NEIGHBOUR_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct FailedDial {
    /// The kubelet's address and port.
    pub(super) address: String,
    pub(super) after: Duration,
    cause: &'static str,
}

impl FailedDial {
    /// `None` if the node's kubelet answers, as it does while it reports `Ready=False`.
    pub(super) fn to(store: &Store, node: &str) -> Option<Self> {
        let object = store.get(&NODES, None, node)?;
        let (after, cause) = match store.reach.outage(node) {
            None if !condition_is(&object, "Ready", "Unknown") => return None,
            Some(Unreachable::Kubelet) => (Duration::ZERO, "connect: connection refused"),
            Some(Unreachable::Host(since)) if store.clock().now() < since + REMEMBERED => {
                (DIAL_TIMEOUT, "i/o timeout")
            }
            None | Some(Unreachable::Host(_)) => (NEIGHBOUR_TIMEOUT, "connect: no route to host"),
        };
        Some(Self { address: format!("{}:10250", address_of(&object)), after, cause })
    }

    /// The error as Go words it.
    pub(super) fn describe(&self) -> String {
        format!("dial tcp {}: {}", self.address, self.cause)
    }
}
