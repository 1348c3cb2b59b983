//! Permissions that several ovn-central activities share.

use std::collections::BTreeSet;

use windlass_common::rbac::{Permission, on, within};

use crate::{NAMESPACE, OvnNamespace};

/// Exec uses GET over WebSocket, and POST otherwise.
pub(crate) const READ_CENTRAL: &[Permission] = &[
    on("list", "", "nodes"),
    within(NAMESPACE, "get", "apps", "deployments").named("ovn-central"),
    within(NAMESPACE, "list", "", "pods"),
    within(NAMESPACE, "get", "", "pods/exec"),
    within(NAMESPACE, "create", "", "pods/exec"),
];

pub(crate) const READ_DEPLOYMENT: Permission = within(NAMESPACE, "get", "apps", "deployments");
pub(crate) const PATCH_DEPLOYMENT: Permission = within(NAMESPACE, "patch", "apps", "deployments");
pub(crate) const READ_SET: Permission = within(NAMESPACE, "get", "apps", "daemonsets");
pub(crate) const LIST_PODS: Permission = within(NAMESPACE, "list", "", "pods");
pub(crate) const READ_CLIENT: &[Permission] =
    &[READ_DEPLOYMENT, READ_SET, LIST_PODS, on("list", "", "nodes")];
pub(crate) const DELETE_POD: Permission = within(NAMESPACE, "delete", "", "pods");

/// For the disk access pod. Exec in it needs no more than observing ovn-central does.
pub(crate) const REACH_DISK: &[Permission] = &[
    on("get", "", "nodes"),
    within(NAMESPACE, "create", "", "pods"),
    within(NAMESPACE, "get", "", "pods"),
    DELETE_POD,
];

/// Adapts a role's permissions to Kube-OVN's namespace. A role that reads ovn-central may also
/// locate it there.
pub fn in_namespace(
    permissions: BTreeSet<Permission>,
    namespace: &OvnNamespace,
) -> BTreeSet<Permission> {
    if namespace.as_str() == NAMESPACE {
        return permissions;
    }
    // Permissions use static names, and a command builds only a few roles.
    let namespace: Option<&'static str> = Some(namespace.to_string().leak());
    let find = permissions
        .contains(&READ_DEPLOYMENT)
        .then_some(on("list", "apps", "deployments").named("ovn-central"));
    let moved = |one: Permission| {
        if one.namespace == Some(NAMESPACE) { Permission { namespace, ..one } } else { one }
    };
    permissions.into_iter().map(moved).chain(find).collect()
}
