//! Permissions that several Kuryr activities share. In the cloud they need the project's member
//! role.

use windlass_common::rbac::{CONFIG, Permission, on};

pub(crate) const OPENSTACK: &str = "openstack.org";
pub(crate) const READ_NETWORK: Permission = on("get", CONFIG, "networks").named("cluster");
pub(crate) const LIST_SERVICES: Permission = on("list", "", "services");

pub(crate) const READ_KURYR: &[Permission] = &[
    READ_NETWORK,
    LIST_SERVICES,
    on("get", CONFIG, "infrastructures").named("cluster"),
    on("list", OPENSTACK, "kuryrnetworks"),
    on("list", OPENSTACK, "kuryrloadbalancers"),
    on("list", OPENSTACK, "kuryrnetworkpolicies"),
];
