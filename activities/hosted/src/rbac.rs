//! Permissions on one hosted cluster's objects. The namespaces are placeholders until
//! [`for_hosted`] fills them in.

use std::collections::BTreeSet;

use windlass_cluster::HostedName;
use windlass_common::rbac::{Permission, on, within};
use windlass_openshift::registry::{READ_RESTRICTIONS, READ_RULES};
use windlass_openshift::tenants::HYPERSHIFT;

/// Stands for the namespace of the HostedCluster and its NodePools.
pub(crate) const HOSTED: &str = "<hosted>";
/// Stands for the namespace of the control plane.
pub(crate) const CONTROL_PLANE: &str = "<control-plane>";
/// Stands for the name of the Secret with the admin kubeconfig.
const KUBECONFIG: &str = "<kubeconfig>";

pub(crate) const CAPI: &str = "cluster.x-k8s.io";

pub(crate) const GET_HOSTED: Permission = within(HOSTED, "get", HYPERSHIFT, "hostedclusters");
pub(crate) const PATCH_HOSTED: Permission = within(HOSTED, "patch", HYPERSHIFT, "hostedclusters");
pub(crate) const LIST_NODE_POOLS: Permission = within(HOSTED, "list", HYPERSHIFT, "nodepools");
pub(crate) const GET_CONTROL_PLANE: Permission =
    within(CONTROL_PLANE, "get", HYPERSHIFT, "hostedcontrolplanes");

/// Explains why a pod hangs.
pub(crate) const LIST_EVENTS: Permission = within(CONTROL_PLANE, "list", "", "events");

/// Shows which nodes of a management cluster are silent.
pub(crate) const LIST_NODES: Permission = on("list", "", "nodes");
/// Shows which volumes are on such a node.
pub(crate) const LIST_VOLUMES: Permission = on("list", "", "persistentvolumes");

/// Shows which webhooks depend on the hosted cluster, and what they match.
pub(crate) const READ_WEBHOOKS: [Permission; 3] = [
    on("list", ADMISSION, "mutatingwebhookconfigurations"),
    on("list", ADMISSION, "validatingwebhookconfigurations"),
    on("list", "", "namespaces"),
];
const ADMISSION: &str = "admissionregistration.k8s.io";

/// For `Cluster::hosted_api`. Requests to the hosted API itself need no permission: the kubeconfig
/// is an administrator's.
pub const HOSTED_API: Permission = within(HOSTED, "get", "", "secrets").named(KUBECONFIG);

pub(crate) const LIST_STORAGE_CLASSES: Permission = on("list", "storage.k8s.io", "storageclasses");
pub(crate) const GET_API_SERVICE: Permission =
    within(CONTROL_PLANE, "get", "", "services").named("kube-apiserver");

/// OpenShift lets a login change an object's owners only if it may delete that object.
pub(crate) const OWN_MODIFIERS: Permission = within("openshift-adp", "delete", "", "configmaps");

/// What only checks read. Such a check is "not checked" without its right, so P02 does not ask.
pub const OPTIONAL: &[Permission] = &[
    READ_WEBHOOKS[0],
    READ_WEBHOOKS[1],
    READ_WEBHOOKS[2],
    READ_RULES[0],
    READ_RULES[1],
    READ_RESTRICTIONS[0],
    READ_RESTRICTIONS[1],
];

/// Widens the permissions in the control plane's namespace to all namespaces. A Role there is
/// deleted with it, and can't be created before it.
pub fn beyond_control_plane(permissions: BTreeSet<Permission>) -> BTreeSet<Permission> {
    let widened = |one: Permission| Permission {
        namespace: one.namespace.filter(|name| *name != CONTROL_PLANE),
        ..one
    };
    permissions.into_iter().map(widened).collect()
}

/// Narrows permissions to one hosted cluster. Without one, they apply to all namespaces.
pub fn for_hosted(
    permissions: BTreeSet<Permission>,
    hosted: Option<&HostedName>,
) -> BTreeSet<Permission> {
    // Permissions hold static names, and a process asks for one hosted cluster at a time.
    let leaked = |text: String| &*text.leak();
    let namespace = hosted.map(|hosted| leaked(hosted.namespace.clone()));
    let control_plane = hosted.map(|hosted| leaked(hosted.control_plane_namespace()));
    let kubeconfig = hosted.map(|hosted| leaked(format!("{}-admin-kubeconfig", hosted.name)));
    let filled = |placeholder| match placeholder {
        HOSTED => namespace,
        CONTROL_PLANE => control_plane,
        KUBECONFIG => kubeconfig,
        name => Some(name),
    };
    let narrowed = |one: Permission| Permission {
        namespace: one.namespace.and_then(filled),
        name: one.name.and_then(filled),
        ..one
    };
    permissions.into_iter().map(narrowed).collect()
}
