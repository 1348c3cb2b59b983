//! An OpenStack cluster with Kuryr: a Neutron network per namespace, a port per pod and an Octavia
//! load balancer per service. The same project also holds a second such cluster and manually
//! created resources.
//!
//! Seam: the API server reaches the cloud through [`windlass_sim_common::seams::CloudServices`].

mod cloud;
mod cloud_controller;
mod controller;
mod install;
mod machine_network;
mod objects;
pub mod openstack;
mod tenant;

pub use cloud_controller::CloudController;
pub use controller::Kuryr;
pub use install::install;
pub(crate) use tenant::Tenant;
pub use windlass_sim_common::world::shape::kuryr::KuryrShape;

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
