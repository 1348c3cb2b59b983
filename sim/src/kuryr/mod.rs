//! An OpenStack cluster with Kuryr: a Neutron network per namespace, a port per pod and an Octavia
//! load balancer per service. The same project also holds a second such cluster and manually
//! created resources.

pub(crate) mod cloud;
mod install;
mod machine_network;
pub(crate) mod objects;
mod shape;
mod tenant;

pub(crate) use install::{install, is_connected};
pub use shape::KuryrShape;
pub(crate) use tenant::Tenant;

pub const POD_FINALIZER: &str = "kuryr.openstack.org/pod-finalizer";
pub const SERVICE_FINALIZER: &str = "kuryr.openstack.org/service-finalizer";
/// On network policies and Kuryr's own objects for them.
pub const POLICY_FINALIZER: &str = "kuryr.openstack.org/networkpolicy-finalizer";
/// On KuryrNetwork objects.
pub const NETWORK_FINALIZER: &str = "kuryrnetwork.finalizers.kuryr.openstack.org";
/// On KuryrPort objects.
pub const PORT_FINALIZER: &str = "kuryr.openstack.org/kuryrport-finalizer";
/// On KuryrLoadBalancer objects.
pub const BALANCER_FINALIZER: &str = "kuryr.openstack.org/kuryrloadbalancer-finalizers";
