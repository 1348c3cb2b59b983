//! Permissions that several ovn-central activities share.

use std::collections::BTreeSet;

use super::{NAMESPACE, OvnNamespace};
use crate::rbac::{Permission, on, within};

/// A command in a container is asked for with GET where it goes over a WebSocket, and with POST elsewhere.
pub(super) const READ_CENTRAL: &[Permission] = &[
    on("list", "", "nodes"),
    within(NAMESPACE, "get", "apps", "deployments").named("ovn-central"),
    within(NAMESPACE, "list", "", "pods"),
    within(NAMESPACE, "get", "", "pods/exec"),
    within(NAMESPACE, "create", "", "pods/exec"),
];

pub(super) const READ_DEPLOYMENT: Permission = within(NAMESPACE, "get", "apps", "deployments");
pub(super) const PATCH_DEPLOYMENT: Permission = within(NAMESPACE, "patch", "apps", "deployments");
pub(super) const READ_SET: Permission = within(NAMESPACE, "get", "apps", "daemonsets");
pub(super) const LIST_PODS: Permission = within(NAMESPACE, "list", "", "pods");
pub(super) const READ_CLIENT: &[Permission] = &[READ_DEPLOYMENT, READ_SET, LIST_PODS, on("list", "", "nodes")];
pub(super) const DELETE_POD: Permission = within(NAMESPACE, "delete", "", "pods");

/// The pod that reaches a node's disk; commands in it need no more than the look at ovn-central does.
pub(super) const REACH_DISK: &[Permission] =
    &[on("get", "", "nodes"), within(NAMESPACE, "create", "", "pods"), within(NAMESPACE, "get", "", "pods"), DELETE_POD];

/// The permissions of a role for this family, where Kube-OVN is in this namespace. A role that reads ovn-central may also find it there.
pub fn in_namespace(permissions: BTreeSet<Permission>, namespace: &OvnNamespace) -> BTreeSet<Permission> {
    if namespace.as_str() == NAMESPACE {
        return permissions;
    }
    // Permissions are tables of static names, and a command asks for a few roles at most.
    let namespace: Option<&'static str> = Some(namespace.to_string().leak());
    let find = permissions.contains(&READ_DEPLOYMENT).then_some(on("list", "apps", "deployments").named("ovn-central"));
    let moved = |one: Permission| if one.namespace == Some(NAMESPACE) { Permission { namespace, ..one } } else { one };
    permissions.into_iter().map(moved).chain(find).collect()
}
