use std::collections::BTreeSet;

use windlass_engine::Activity as _;

use super::backup::BackUpDatabase;
use super::central::{AwaitCentralRollout, RemoveCentralPod, SetCentralMembers};
use super::clients::{AwaitClient, ListClients, ListStalePods, RestartOvsPod, SetDatabaseAddresses};
use super::directory::{LookAtDirectory, MoveDirectoryAside, SweepHostPods};
use super::label::LabelNode;
use super::monitor::MoveMonitor;
use super::{NAMESPACE, OvnNamespace};
use crate::rbac::{LOOK_AT_CENTRAL, Permission, on, within};

const LABEL: [Permission; 2] = [on("get", "", "nodes"), on("patch", "", "nodes")];
const READ_DEPLOYMENT: Permission = within(NAMESPACE, "get", "apps", "deployments");
const PATCH_DEPLOYMENT: Permission = within(NAMESPACE, "patch", "apps", "deployments");
const PATCH_SET: Permission = within(NAMESPACE, "patch", "apps", "daemonsets");
const READ_SET: Permission = within(NAMESPACE, "get", "apps", "daemonsets");
const LIST_CLIENTS: [Permission; 2] =
    [within(NAMESPACE, "list", "apps", "deployments"), within(NAMESPACE, "list", "apps", "daemonsets")];
const LIST_PODS: Permission = within(NAMESPACE, "list", "", "pods");
const LOOK_AT_CLIENT: [Permission; 4] = [READ_DEPLOYMENT, READ_SET, LIST_PODS, on("list", "", "nodes")];
const REMOVE_POD: [Permission; 2] = [within(NAMESPACE, "get", "", "pods"), within(NAMESPACE, "delete", "", "pods")];
/// The pod that reaches a node's disk; commands in it need no more than the look at ovn-central does.
const REACH_DISK: [Permission; 4] =
    [on("get", "", "nodes"), within(NAMESPACE, "create", "", "pods"), REMOVE_POD[0], REMOVE_POD[1]];

/// The permissions that an activity of this family needs, on a cluster's objects.
pub(crate) fn needed_by(activity: &str) -> Option<Vec<Permission>> {
    let table: [(_, &[&[Permission]]); 14] = [
        (BackUpDatabase::NAME, &[&LOOK_AT_CENTRAL]),
        (LookAtDirectory::NAME, &[&LOOK_AT_CENTRAL, &REACH_DISK]),
        (MoveDirectoryAside::NAME, &[&LOOK_AT_CENTRAL, &REACH_DISK]),
        (SweepHostPods::NAME, &[&[LIST_PODS, REMOVE_POD[1]]]),
        (LabelNode::NAME, &[&LABEL]),
        (SetCentralMembers::NAME, &[&LOOK_AT_CENTRAL, &[PATCH_DEPLOYMENT]]),
        (AwaitCentralRollout::NAME, &[&[READ_DEPLOYMENT, LIST_PODS]]),
        (RemoveCentralPod::NAME, &[&LOOK_AT_CENTRAL, &[REMOVE_POD[1]]]),
        (MoveMonitor::NAME, &[&[READ_DEPLOYMENT, PATCH_DEPLOYMENT, LIST_PODS, REMOVE_POD[1], on("list", "", "nodes")]]),
        (ListClients::NAME, &[&LIST_CLIENTS]),
        (SetDatabaseAddresses::NAME, &[&[READ_DEPLOYMENT, PATCH_DEPLOYMENT, READ_SET, PATCH_SET]]),
        (AwaitClient::NAME, &[&LOOK_AT_CLIENT]),
        (ListStalePods::NAME, &[&LOOK_AT_CLIENT]),
        (RestartOvsPod::NAME, &[&LOOK_AT_CLIENT, &[REMOVE_POD[1]]]),
    ];
    let (_, permissions) = table.into_iter().find(|(name, _)| name.as_str() == activity)?;
    Some(permissions.concat())
}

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
