//! Permissions that several network activities share.

use super::NetworkPlugin;
use crate::rbac::{CONFIG, OPERATOR_GROUP, Permission, on, within};

pub(super) const READ_CONFIG: Permission = on("get", CONFIG, "networks").named("cluster");
pub(super) const PATCH_CONFIG: Permission = on("patch", CONFIG, "networks").named("cluster");
pub(super) const READ_OPERATOR: Permission = on("get", OPERATOR_GROUP, "networks").named("cluster");
pub(super) const PATCH_OPERATOR: Permission =
    on("patch", OPERATOR_GROUP, "networks").named("cluster");
pub(super) const HOST_POLICIES: &str = "nodenetworkconfigurationpolicies";
const MCO_NAMESPACE: &str = "openshift-machine-config-operator";
const SDN: &str = "network.openshift.io";
const OVN: &str = "k8s.ovn.org";

pub(super) const LIST_EGRESS: &[Permission] = &[
    on("list", SDN, "netnamespaces"),
    on("list", SDN, "hostsubnets"),
    on("list", SDN, "egressnetworkpolicies"),
    on("list", OVN, "egressips"),
    on("list", OVN, "egressfirewalls"),
    on("list", "", "namespaces"),
];

pub(super) const FEATURE_GATES: Permission = on("list", CONFIG, "featuregates");

pub(super) const CHECK_TO_OVN: &[Permission] = &[
    on("list", "k8s.cni.cncf.io", "network-attachment-definitions"),
    on(
        "list",
        "sriovnetwork.openshift.io",
        "sriovnetworknodestates",
    ),
    on("list", "ptp.openshift.io", "ptpconfigs"),
    on("list", "networking.k8s.io", "networkpolicies"),
];

pub(super) const CHECK_FROM_SDN: &[Permission] = &[
    within("openshift-sdn", "list", "apps", "daemonsets"),
    on("list", "rbac.authorization.k8s.io", "clusterroles"),
];

/// Exec uses GET over WebSocket, and POST otherwise.
pub(crate) const EXEC_ON_HOSTS: &[Permission] = &[
    on("get", "", "nodes"),
    on("list", "", "nodes"),
    within(MCO_NAMESPACE, "list", "", "pods"),
    within(MCO_NAMESPACE, "get", "", "pods/exec"),
    within(MCO_NAMESPACE, "create", "", "pods/exec"),
];

/// Narrows a permission of this family to the objects of the two plugins: only the old one's
/// namespace is ever deleted.
pub fn narrowed(permission: Permission, from: NetworkPlugin, to: NetworkPlugin) -> Vec<Permission> {
    let daemons = |plugin: NetworkPlugin| Permission {
        namespace: Some(plugin.namespace()),
        ..permission.named(plugin.daemons())
    };
    match (permission.verb, permission.resource, permission.name) {
        ("delete", "namespaces", None) => vec![permission.named(from.namespace())],
        ("get", "namespaces", None) => vec![
            permission.named(from.namespace()),
            permission.named(to.namespace()),
        ],
        ("get", "daemonsets", None) => vec![daemons(from), daemons(to)],
        ("list", "namespaces", None) => vec![permission],
        // Kuryr has no egress objects to compare.
        _ if from == NetworkPlugin::Kuryr && LIST_EGRESS.contains(&permission) => Vec::new(),
        _ if from == NetworkPlugin::Kuryr && permission == FEATURE_GATES => Vec::new(),
        _ if from == NetworkPlugin::OvnKubernetes && CHECK_TO_OVN.contains(&permission) => {
            Vec::new()
        }
        _ if from != NetworkPlugin::OpenShiftSdn && CHECK_FROM_SDN.contains(&permission) => {
            Vec::new()
        }
        _ => vec![permission],
    }
}
