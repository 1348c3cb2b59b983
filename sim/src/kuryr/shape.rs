//! What a cluster with Kuryr looks like.

use serde::{Deserialize, Serialize};

/// The peculiarities of a cluster with Kuryr.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct KuryrShape {
    /// Whether the router lacks the installer's description: the user or the network operator made it. The machines need it either way.
    pub own_router: bool,
    /// The most pods of a namespace that have a port of Neutron's; the others are left out to keep large clusters small.
    pub pods_per_namespace: usize,
    /// Whether a load balancer goes into ERROR when it is deleted.
    pub stubborn_balancer: bool,
    /// Whether somebody deleted the object that names the network of a namespace, and left the network.
    pub forgotten_network: bool,
    /// Whether networks are named `ns/NAMESPACE-net`, as older releases did, instead of `UID/NAMESPACE`.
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
    /// Whether nothing about it is particular.
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}
