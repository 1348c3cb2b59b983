//! Permissions that several network activities share.

use windlass_common::rbac::{CONFIG, OPERATOR_GROUP, Permission, on, within};

use crate::NetworkPlugin;

pub(crate) const READ_CONFIG: Permission = on("get", CONFIG, "networks").named("cluster");
pub(crate) const PATCH_CONFIG: Permission = on("patch", CONFIG, "networks").named("cluster");
pub(crate) const READ_OPERATOR: Permission = on("get", OPERATOR_GROUP, "networks").named("cluster");
pub(crate) const PATCH_OPERATOR: Permission =
    on("patch", OPERATOR_GROUP, "networks").named("cluster");
pub(crate) const HOST_POLICIES: &str = "nodenetworkconfigurationpolicies";
const SDN: &str = "network.openshift.io";
pub(crate) const OVN: &str = "k8s.ovn.org";
const POLICY: &str = "policy.networking.k8s.io";

pub(crate) const LIST_EGRESS: &[Permission] = &[
    on("list", SDN, "netnamespaces"),
    on("list", SDN, "hostsubnets"),
    on("list", SDN, "egressnetworkpolicies"),
    on("list", OVN, "egressips"),
    on("list", OVN, "egressfirewalls"),
    on("list", "", "namespaces"),
];

/// For finding the egress objects that stall the operator.
pub(crate) const FIND_STALL: [&[Permission]; 2] =
    [LIST_EGRESS, &[READ_OPERATOR, on("list", "", "nodes")]];

/// [`narrowed`] confines it to the old plugin's namespace.
pub(crate) const LIST_OLD_DAEMONS: Permission =
    within("<old-plugin>", "list", "apps", "daemonsets");

pub(crate) const FEATURE_GATES: Permission = on("list", CONFIG, "featuregates");

pub(crate) const CHECK_TO_OVN: &[Permission] = &[
    on("list", "k8s.cni.cncf.io", "network-attachment-definitions"),
    on("list", "sriovnetwork.openshift.io", "sriovnetworknodestates"),
    on("list", "ptp.openshift.io", "ptpconfigs"),
    on("list", "networking.k8s.io", "networkpolicies"),
];

pub(crate) const CHECK_FROM_SDN: &[Permission] =
    &[on("list", "rbac.authorization.k8s.io", "clusterroles")];

/// The kinds that the operator does not convert in a rollback.
pub(crate) const ONLY_ON_OVN: &[Permission] = &[
    on("list", POLICY, "adminnetworkpolicies"),
    on("list", POLICY, "baselineadminnetworkpolicies"),
    on("list", OVN, "adminpolicybasedexternalroutes"),
    on("list", OVN, "egressqoses"),
    on("list", OVN, "egressservices"),
];

/// Narrows a permission of this family to the objects of the two plugins: only the old one's
/// namespace is ever deleted.
pub fn narrowed(permission: Permission, from: NetworkPlugin, to: NetworkPlugin) -> Vec<Permission> {
    match (permission.verb, permission.resource, permission.name) {
        ("delete", "namespaces", None) => vec![permission.named(from.namespace())],
        ("get", "namespaces", None) => {
            vec![permission.named(from.namespace()), permission.named(to.namespace())]
        }
        // Not in a Role: one namespace appears only at the switch, and the other is deleted.
        ("get", "daemonsets", None) => {
            vec![permission.named(from.daemons()), permission.named(to.daemons())]
        }
        ("list", "namespaces", None) => vec![permission],
        // Kuryr has no egress objects to compare.
        _ if from == NetworkPlugin::Kuryr && LIST_EGRESS.contains(&permission) => Vec::new(),
        _ if from == NetworkPlugin::Kuryr
            && [FEATURE_GATES, LIST_OLD_DAEMONS].contains(&permission) =>
        {
            Vec::new()
        }
        _ if permission == LIST_OLD_DAEMONS => {
            vec![Permission { namespace: Some(from.namespace()), ..permission }]
        }
        _ if from == NetworkPlugin::OvnKubernetes && CHECK_TO_OVN.contains(&permission) => {
            Vec::new()
        }
        _ if from != NetworkPlugin::OpenShiftSdn && CHECK_FROM_SDN.contains(&permission) => {
            Vec::new()
        }
        _ if from != NetworkPlugin::OvnKubernetes && ONLY_ON_OVN.contains(&permission) => {
            Vec::new()
        }
        _ => vec![permission],
    }
}

/// The same permission without its Role, if that is deleted with the old plugin's namespace. An
/// adoption repeats the step. Only a permission on one named object is widened.
pub fn beyond_old_namespace(permission: Permission, from: NetworkPlugin) -> Option<Permission> {
    let is_lost = permission.namespace == Some(from.namespace()) && permission.name.is_some();
    is_lost.then_some(Permission { namespace: None, ..permission })
}
