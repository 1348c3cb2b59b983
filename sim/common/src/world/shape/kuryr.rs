//! The shape of a Kuryr cluster.

use serde::{Deserialize, Serialize};

/// Options for a Kuryr cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct KuryrShape {
    /// Whether the router lacks the installer's description: the user or the network operator made
    /// it. The machines need it either way.
    pub own_router: bool,
    /// Maximum pods per namespace that get a Neutron port, to keep large simulations small.
    pub pods_per_namespace: usize,
    /// Whether a load balancer goes into ERROR when it is deleted.
    pub stubborn_balancer: bool,
    /// Whether a namespace's network is orphaned: the object that references it was deleted.
    pub forgotten_network: bool,
    /// Whether networks are named `ns/NAMESPACE-net`, as older releases did, instead of
    /// `UID/NAMESPACE`.
    pub old_names: bool,
    /// Whether the router is distributed, and so has a port for SNAT on each subnet.
    pub distributed_router: bool,
    /// Whether a service names a user's floating IP in `spec.loadBalancerIP`.
    pub fixed_address: bool,
}

impl Default for KuryrShape {
    fn default() -> Self {
        Self {
            own_router: false,
            pods_per_namespace: 4,
            stubborn_balancer: false,
            forgotten_network: false,
            old_names: false,
            distributed_router: false,
            fixed_address: false,
        }
    }
}

impl KuryrShape {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
