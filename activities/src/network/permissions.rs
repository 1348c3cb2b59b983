use windlass_engine::Activity as _;

use super::NetworkPlugin;
use super::backup::BackUpNetwork;
use super::check::{CheckMigration, PROBED_MTU};
use super::egress::AwaitEgress;
use super::infer::InferStep;
use super::live::{AwaitLivePhase, EndLiveMigration, StartLiveMigration};
use super::machines::INSTALL_CONFIG;
use super::operator::{AwaitNetworkOperator, ConfigurePlugin, EndMigration, PrepareMigration};
use super::policies::{BackUpHostPolicies, DeleteHostPolicy};
use super::prepared::CheckPrepared;
use super::reboot::{ArmReboot, AwaitReboots, CheckLogins, CheckServers, ReadBoots, ReadServers, RebootServer};
use super::remove::{AwaitNamespaceGone, ClearPluginSettings, DeleteNamespace};
use super::stranded::AwaitPods;
use super::switch::{AwaitMultus, SwitchPlugin};
use super::tunnels::CheckTunnels;
use crate::rbac::{CONFIG, MACHINE_CONFIG, OPERATOR, Permission, WAIT, on, within};

const READ_CONFIG: Permission = on("get", CONFIG, "networks").named("cluster");
const PATCH_CONFIG: Permission = on("patch", CONFIG, "networks").named("cluster");
const READ_OPERATOR: Permission = on("get", OPERATOR, "networks").named("cluster");
const PATCH_OPERATOR: Permission = on("patch", OPERATOR, "networks").named("cluster");
const POLICIES: &str = "nodenetworkconfigurationpolicies";
const READ_POLICY: Permission = on("get", "nmstate.io", POLICIES);
const DAEMONS: &str = "openshift-machine-config-operator";
const SDN: &str = "network.openshift.io";
const OVN: &str = "k8s.ovn.org";
const EGRESS: [Permission; 6] = [
    on("list", SDN, "netnamespaces"),
    on("list", SDN, "hostsubnets"),
    on("list", SDN, "egressnetworkpolicies"),
    on("list", OVN, "egressips"),
    on("list", OVN, "egressfirewalls"),
    on("list", "", "namespaces"),
];
const CHECK: [Permission; 11] = [
    on("get", CONFIG, "infrastructures").named("cluster"),
    READ_CONFIG,
    READ_OPERATOR,
    on("get", CONFIG, "clusterversions").named("version"),
    on("list", MACHINE_CONFIG, "machineconfigpools"),
    on("list", "", "nodes"),
    on("list", "nmstate.io", POLICIES),
    on("list", "nmstate.io", "nodenetworkstates"),
    within("kube-system", "get", "", "configmaps").named(INSTALL_CONFIG.1),
    on("get", "", "namespaces"),
    // Egress router pods, wherever they are.
    on("list", "", "pods"),
];
const FEATURE_GATES: Permission = on("list", CONFIG, "featuregates");
/// Without one of these, or of the next two lists, the check warns that it skipped the subject.
const CHECK_OPTIONAL: [Permission; 4] = [
    within(PROBED_MTU.0, "get", "", "configmaps").named(PROBED_MTU.1),
    on("list", "admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    on("list", "admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    FEATURE_GATES,
];
const CHECK_TO_OVN: [Permission; 4] = [
    on("list", "k8s.cni.cncf.io", "network-attachment-definitions"),
    on("list", "sriovnetwork.openshift.io", "sriovnetworknodestates"),
    on("list", "ptp.openshift.io", "ptpconfigs"),
    on("list", "networking.k8s.io", "networkpolicies"),
];
const CHECK_FROM_SDN: [Permission; 2] =
    [within("openshift-sdn", "list", "apps", "daemonsets"), on("list", "rbac.authorization.k8s.io", "clusterroles")];
const INFER: [Permission; 8] = [
    READ_CONFIG,
    READ_OPERATOR,
    on("list", CONFIG, "clusteroperators"),
    on("list", MACHINE_CONFIG, "machineconfigpools"),
    on("get", MACHINE_CONFIG, "machineconfigs"),
    on("list", "", "nodes"),
    on("get", "", "namespaces"),
    on("get", "apps", "daemonsets"),
];
/// A command in a container is asked for with GET where it goes over a WebSocket, and with POST elsewhere.
const ARM: [Permission; 5] = [
    on("get", "", "nodes"),
    on("list", "", "nodes"),
    within(DAEMONS, "list", "", "pods"),
    within(DAEMONS, "get", "", "pods/exec"),
    within(DAEMONS, "create", "", "pods/exec"),
];

/// The permissions that an activity of this family needs in the cluster; in the cloud under it servers are read and rebooted.
pub(crate) fn needed_by(activity: &str) -> Option<Vec<Permission>> {
    let table: [(_, &[&[Permission]]); _] = [
        (BackUpNetwork::NAME, &[&[READ_CONFIG, READ_OPERATOR], &EGRESS]),
        (CheckMigration::NAME, &[&CHECK, &EGRESS, &CHECK_OPTIONAL, &CHECK_TO_OVN, &CHECK_FROM_SDN]),
        (AwaitEgress::NAME, &[&EGRESS]),
        (InferStep::NAME, &[&INFER, &ARM]),
        (PrepareMigration::NAME, &[&[READ_OPERATOR, PATCH_OPERATOR, on("list", MACHINE_CONFIG, "machineconfigpools")]]),
        (ConfigurePlugin::NAME, &[&[READ_OPERATOR, PATCH_OPERATOR]]),
        (StartLiveMigration::NAME, &[&[READ_CONFIG, READ_OPERATOR, PATCH_CONFIG]]),
        (AwaitLivePhase::NAME, &[&[READ_CONFIG, on("get", CONFIG, "clusteroperators").named("network")], &WAIT]),
        (EndLiveMigration::NAME, &[&[READ_CONFIG, PATCH_CONFIG]]),
        (EndMigration::NAME, &[&[READ_CONFIG, READ_OPERATOR, PATCH_OPERATOR], &EGRESS]),
        (AwaitNetworkOperator::NAME, &[&[READ_CONFIG, on("get", CONFIG, "clusteroperators").named("network")]]),
        (BackUpHostPolicies::NAME, &[&[READ_POLICY]]),
        (DeleteHostPolicy::NAME, &[&[READ_POLICY, on("delete", "nmstate.io", POLICIES)]]),
        (CheckPrepared::NAME, &[&[READ_OPERATOR, on("list", "", "nodes"), on("get", MACHINE_CONFIG, "machineconfigs")]]),
        (SwitchPlugin::NAME, &[&[READ_CONFIG, PATCH_CONFIG]]),
        (AwaitMultus::NAME, &[&[within("openshift-multus", "get", "apps", "daemonsets").named("multus")]]),
        (ArmReboot::NAME, &[&ARM]),
        (AwaitReboots::NAME, &[&WAIT]),
        (CheckLogins::NAME, &[&[on("list", "", "nodes")]]),
        (CheckTunnels::NAME, &[&[on("list", "", "nodes")]]),
        (CheckServers::NAME, &[&[on("list", "", "nodes")]]),
        (AwaitPods::NAME, &[&[on("list", "", "pods")]]),
        (ReadBoots::NAME, &[&[on("list", "", "nodes")]]),
        (ReadServers::NAME, &[]),
        (RebootServer::NAME, &[&[on("get", "", "nodes")]]),
        (ClearPluginSettings::NAME, &[&[READ_OPERATOR, PATCH_OPERATOR]]),
        (DeleteNamespace::NAME, &[&[on("get", "", "namespaces"), on("delete", "", "namespaces")]]),
        (AwaitNamespaceGone::NAME, &[&[on("get", "", "namespaces")]]),
    ];
    let (_, permissions) = table.into_iter().find(|(name, _)| name.as_str() == activity)?;
    Some(permissions.concat())
}

/// Narrows a permission of this family to the objects of the two plugins: only the old one's namespace is ever deleted.
pub fn narrowed(permission: Permission, from: NetworkPlugin, to: NetworkPlugin) -> Vec<Permission> {
    let daemons =
        |plugin: NetworkPlugin| Permission { namespace: Some(plugin.namespace()), ..permission.named(plugin.daemons()) };
    match (permission.verb, permission.resource, permission.name) {
        ("delete", "namespaces", None) => vec![permission.named(from.namespace())],
        ("get", "namespaces", None) => vec![permission.named(from.namespace()), permission.named(to.namespace())],
        ("get", "daemonsets", None) => vec![daemons(from), daemons(to)],
        // Kuryr has no egress objects to compare.
        _ if from == NetworkPlugin::Kuryr && EGRESS.contains(&permission) => Vec::new(),
        _ if from == NetworkPlugin::Kuryr && permission == FEATURE_GATES => Vec::new(),
        _ if from == NetworkPlugin::OvnKubernetes && CHECK_TO_OVN.contains(&permission) => Vec::new(),
        _ if from != NetworkPlugin::OpenShiftSdn && CHECK_FROM_SDN.contains(&permission) => Vec::new(),
        _ => vec![permission],
    }
}
