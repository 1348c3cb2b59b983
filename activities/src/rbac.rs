//! The permissions that activities need, so that they can be asked for before a run and named when one is missing.

mod review;
mod roles;

use std::fmt;

pub use review::lacking;
pub use roles::{Grantee, bindings, roles_granting};
use windlass_cluster::lease;
use windlass_engine::{Activity, ActivityName};

/// One permission.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Permission {
    /// The verb.
    pub verb: &'static str,
    /// The API group; empty for the core group.
    pub group: &'static str,
    /// The resource, plural.
    pub resource: &'static str,
    /// The namespace; none for cluster-wide permissions.
    pub namespace: Option<&'static str>,
    /// The one object that it is for; none for all.
    pub name: Option<&'static str>,
}

impl Permission {
    /// For one object only.
    #[must_use]
    pub const fn named(self, name: &'static str) -> Self {
        Self { name: Some(name), ..self }
    }

    /// Whether it allows everything that the other does.
    pub fn covers(&self, other: &Self) -> bool {
        (self.verb, self.group, self.resource) == (other.verb, other.group, other.resource)
            && (self.namespace.is_none() || self.namespace == other.namespace)
            && (self.name.is_none() || self.name == other.name)
    }

    /// Whether it gives access to Secrets. RBAC can't limit that to their metadata, so no activity depends on one.
    pub fn is_on_secrets(&self) -> bool {
        self.resource == "secrets"
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group.is_empty() { "" } else { "." };
        write!(f, "{} {}{dot}{}", self.verb, self.resource, self.group)?;
        self.namespace.iter().try_for_each(|namespace| write!(f, " in namespace {namespace}"))
    }
}

/// A permission in the whole cluster.
pub const fn on(verb: &'static str, group: &'static str, resource: &'static str) -> Permission {
    Permission { verb, group, resource, namespace: None, name: None }
}

pub(crate) const fn within(
    namespace: &'static str,
    verb: &'static str,
    group: &'static str,
    resource: &'static str,
) -> Permission {
    Permission { verb, group, resource, namespace: Some(namespace), name: None }
}

pub(crate) const CONFIG: &str = "config.openshift.io";
pub(crate) const MACHINE_CONFIG: &str = "machineconfiguration.openshift.io";
const MACHINE: &str = "machine.openshift.io";
const MACHINES: &str = "openshift-machine-api";

const READ_VERSION: Permission = on("get", CONFIG, "clusterversions").named("version");
const PATCH_VERSION: Permission = on("patch", CONFIG, "clusterversions").named("version");
const READ_POOL: Permission = on("get", MACHINE_CONFIG, "machineconfigpools");
const LIST_POOLS: Permission = on("list", MACHINE_CONFIG, "machineconfigpools");
/// Most clusters have none of these, and an older role does not name them.
pub(crate) const LIST_OS_CONFIGS: Permission = on("list", MACHINE_CONFIG, "machineosconfigs");
const PATCH_POOL: Permission = on("patch", MACHINE_CONFIG, "machineconfigpools");
const LIST_HEALTH_CHECKS: Permission = within(MACHINES, "list", MACHINE, "machinehealthchecks");
const READ_GATES: [Permission; 2] = [
    within("openshift-config-managed", "get", "", "configmaps").named("admin-gates"),
    within("openshift-config", "get", "", "configmaps").named("admin-acks"),
];

/// What the shared watches need, and a look at a drain that does not end and at machines that are being deleted.
pub(crate) const WAIT: [Permission; 12] = [
    READ_VERSION,
    on("list", CONFIG, "clusterversions"),
    on("watch", CONFIG, "clusterversions"),
    on("list", CONFIG, "clusteroperators"),
    on("watch", CONFIG, "clusteroperators"),
    LIST_POOLS,
    on("watch", MACHINE_CONFIG, "machineconfigpools"),
    on("list", "", "nodes"),
    on("watch", "", "nodes"),
    on("list", "", "pods"),
    on("list", "policy", "poddisruptionbudgets"),
    within(MACHINES, "list", MACHINE, "machines"),
];

const CHECK_DRAINS: [Permission; 4] =
    [LIST_POOLS, on("list", "", "nodes"), on("list", "", "pods"), on("list", "policy", "poddisruptionbudgets")];

const PREFLIGHT: [Permission; 10] = [
    READ_VERSION,
    on("list", CONFIG, "clusteroperators"),
    LIST_POOLS,
    on("list", "", "nodes"),
    on("list", "", "pods"),
    on("list", "policy", "poddisruptionbudgets"),
    on("list", "certificates.k8s.io", "certificatesigningrequests"),
    on("list", "apiserver.openshift.io", "apirequestcounts"),
    LIST_HEALTH_CHECKS,
    READ_GATES[0],
];

/// What the preflight reads if it may; a check without its read says so and asks for the permission.
pub(crate) const PREFLIGHT_OPTIONAL: [Permission; 25] = [
    READ_MIRRORS[1],
    READ_MIRRORS[2],
    LIST_OS_CONFIGS,
    on("get", CONFIG, "infrastructures").named("cluster"),
    on("get", CONFIG, "networks").named("cluster"),
    on("get", CONFIG, "proxies").named("cluster"),
    on("get", "operator.openshift.io", "etcds").named("cluster"),
    on("get", MACHINE_CONFIG, "machineconfigs"),
    on("list", "", "persistentvolumes"),
    on("list", "", "services"),
    on("list", "admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    on("list", "admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    on("list", "ceph.rook.io", "cephclusters"),
    on("list", "kubevirt.io", "virtualmachineinstances"),
    on("list", "metal3.io", "baremetalhosts"),
    on("list", "operators.coreos.com", "clusterserviceversions"),
    on("list", "remediation.medik8s.io", "nodehealthchecks"),
    within("openshift-etcd", "get", "", "configmaps").named("etcd-endpoints"),
    within("openshift-image-registry", "list", "apps", "deployments"),
    within("openshift-ingress", "list", "apps", "deployments"),
    within("openshift-monitoring", "list", "apps", "deployments"),
    within("openshift-monitoring", "list", "apps", "statefulsets"),
    within("openshift-image-registry", "list", "apps", "statefulsets"),
    within("openshift-ingress", "list", "apps", "statefulsets"),
    LEASE[0],
];

/// What a worker needs to drive a cluster alone; the namespace itself comes with the roles.
pub const LEASE: [Permission; 3] = [
    within(lease::NAMESPACE, "get", "coordination.k8s.io", "leases").named(lease::NAME),
    within(lease::NAMESPACE, "create", "coordination.k8s.io", "leases"),
    within(lease::NAMESPACE, "patch", "coordination.k8s.io", "leases").named(lease::NAME),
];

/// What a mirror in the cluster needs, and whoever adopts from it.
pub const MIRROR: [Permission; 4] = [
    within(lease::NAMESPACE, "create", "", "secrets"),
    within(lease::NAMESPACE, "delete", "", "secrets"),
    within(lease::NAMESPACE, "list", "", "secrets"),
    within(lease::NAMESPACE, "patch", "", "secrets"),
];

/// The activities of an update, for a preflight that is not told which.
pub(crate) const UPDATE_ACTIVITIES: [ActivityName; 21] = [
    crate::preflight::Preflight::NAME,
    crate::update::release::ResolvePath::NAME,
    crate::update::release::ResolveHop::NAME,
    crate::update::channel::SetChannel::NAME,
    crate::update::channel::AwaitUpdatesRetrieved::NAME,
    crate::update::machine_health::ListHealthChecks::NAME,
    crate::update::machine_health::PauseHealthCheck::NAME,
    crate::update::machine_health::ResumeHealthCheck::NAME,
    crate::update::pool::ListPools::NAME,
    crate::update::pool::PausePool::NAME,
    crate::update::pool::ReleasePool::NAME,
    crate::update::pool::ReturnPool::NAME,
    crate::update::pool::AwaitPool::NAME,
    crate::drain::CheckDrains::NAME,
    crate::update::control_plane::ReadUpdateState::NAME,
    crate::update::control_plane::RequestUpdate::NAME,
    crate::update::control_plane::AwaitControlPlane::NAME,
    crate::update::admin_ack::ReadGates::NAME,
    crate::update::admin_ack::AcknowledgeGate::NAME,
    crate::update::verify::CheckHealth::NAME,
    crate::update::verify::FinalVerification::NAME,
];

/// The permissions that an activity needs; none is known for names that are not activities on clusters.
pub fn needed_by(activity: &str) -> Option<Vec<Permission>> {
    let secret = |namespace, name| within(namespace, "get", "", "secrets").named(name);
    let signers = crate::update::deadline::SIGNERS.map(|(namespace, name, _)| secret(namespace, name));
    let roots = crate::update::credentials::ROOT.map(|(_, name)| secret("kube-system", name));
    let table: &[(ActivityName, &[&[Permission]])] = &[
        (crate::preflight::Preflight::NAME, &[&PREFLIGHT, &PREFLIGHT_OPTIONAL, &READ_GATES, &signers]),
        (crate::update::release::ResolvePath::NAME, &[&READ_GRAPH]),
        (crate::update::release::ResolveHop::NAME, &[&[READ_VERSION]]),
        (crate::update::channel::SetChannel::NAME, &[&[READ_VERSION, PATCH_VERSION]]),
        (crate::update::channel::AwaitUpdatesRetrieved::NAME, &[&WAIT]),
        (crate::update::machine_health::ListHealthChecks::NAME, &[&[LIST_HEALTH_CHECKS]]),
        (crate::update::machine_health::PauseHealthCheck::NAME, &[&HOLD_HEALTH_CHECK]),
        (crate::update::machine_health::ResumeHealthCheck::NAME, &[&HOLD_HEALTH_CHECK]),
        (crate::update::pool::ListPools::NAME, &[&[LIST_POOLS]]),
        (crate::update::pool::PausePool::NAME, &[&[READ_POOL, PATCH_POOL]]),
        (crate::update::pool::ReleasePool::NAME, &[&[READ_POOL, PATCH_POOL]]),
        (
            crate::update::pool::ReturnPool::NAME,
            &[&[READ_POOL, LIST_POOLS, PATCH_POOL, LIST_OS_CONFIGS, on("list", "", "nodes")]],
        ),
        (crate::update::pool::AwaitPool::NAME, &[&WAIT]),
        (crate::drain::CheckDrains::NAME, &[&CHECK_DRAINS]),
        (crate::update::control_plane::ReadUpdateState::NAME, &[&[READ_VERSION]]),
        (crate::update::control_plane::RequestUpdate::NAME, &[&[READ_VERSION, PATCH_VERSION]]),
        (crate::update::control_plane::AwaitControlPlane::NAME, &[&WAIT]),
        (crate::update::admin_ack::ReadGates::NAME, &[&[READ_VERSION], &READ_GATES]),
        (crate::update::admin_ack::AcknowledgeGate::NAME, &[&READ_GATES, &ANSWER_GATES]),
        (crate::update::target::ResolveTarget::NAME, &[&READ_GRAPH, &[LIST_POOLS]]),
        (crate::update::target::SetUpstream::NAME, &[&[READ_VERSION, PATCH_VERSION]]),
        (crate::update::target::CheckRisks::NAME, &[&[READ_VERSION]]),
        (crate::update::target::CheckDisconnected::NAME, &[&READ_MIRRORS]),
        (crate::update::credentials::ReadCredentials::NAME, &[&READ_CREDENTIALS, &roots]),
        (crate::update::credentials::CheckCredentialFiles::NAME, &[&[LIST_CREDENTIALS_REQUESTS]]),
        (crate::update::credentials::ExtractRequests::NAME, &[]),
        (crate::update::credentials::RunCcoctl::NAME, &[]),
        (crate::update::credentials::SetUpgradeableTo::NAME, &[&[READ_VERSION], &HOLD_CREDENTIALS]),
        (crate::update::credentials::AwaitCredentialsUpgradeable::NAME, &[&WAIT]),
        (crate::windows::FindWindow::NAME, &[]),
        // Asks Prometheus, addresses and commands of the user, with their own logins.
        (crate::update::health::ProbeHealth::NAME, &[]),
        (crate::update::inventory::ReadInventory::NAME, &[&READ_INVENTORY]),
        (crate::update::estimate::ReadEstimates::NAME, &[&[READ_VERSION, on("get", CONFIG, "infrastructures").named("cluster")]]),
        (crate::update::deadline::ReadDeadlines::NAME, &[&[READ_VERSION, LIST_POOLS], &signers]),
        (crate::update::verify::CheckHealth::NAME, &[&WAIT]),
        (crate::update::verify::FinalVerification::NAME, &[&WAIT, &[LIST_HEALTH_CHECKS]]),
        (crate::ovn::check::CheckCentral::NAME, &[&LOOK_AT_CENTRAL]),
        (crate::ovn::kick::KickServer::NAME, &[&LOOK_AT_CENTRAL]),
        (crate::ovn::members::AwaitMembers::NAME, &[&LOOK_AT_CENTRAL]),
    ];
    let own = table.iter().find(|(name, _)| name.as_str() == activity).map(|(_, permissions)| permissions.concat());
    own.or_else(|| crate::update::canary::needed_by(activity))
        .or_else(|| crate::kuryr::needed_by(activity))
        .or_else(|| crate::network::needed_by(activity))
        .or_else(|| crate::update::node_health::needed_by(activity))
        .or_else(|| crate::ovn::needed_by(activity))
}

/// The update service may be behind the cluster's proxy, with a certificate that only the cluster trusts.
const READ_GRAPH: [Permission; 5] = [
    READ_VERSION,
    on("list", "", "nodes"),
    on("get", CONFIG, "proxies").named("cluster"),
    within("openshift-config-managed", "get", "", "configmaps").named("trusted-ca-bundle"),
    within("openshift-config-managed", "get", "", "configmaps").named("default-ingress-cert"),
];
const READ_INVENTORY: [Permission; 4] =
    [READ_VERSION, LIST_POOLS, on("list", "", "nodes"), on("list", "operators.coreos.com", "clusterserviceversions")];
pub(crate) const OPERATOR: &str = "operator.openshift.io";
const LIST_CREDENTIALS_REQUESTS: Permission = on("list", "cloudcredential.openshift.io", "credentialsrequests");
/// The secrets that operators ask for are looked up where the login may; a role over all secrets would be too much for that.
const READ_CREDENTIALS: [Permission; 6] = [
    READ_VERSION,
    on("get", CONFIG, "infrastructures").named("cluster"),
    on("get", CONFIG, "authentications").named("cluster"),
    on("get", CONFIG, "clusteroperators").named(crate::update::credentials::OPERATOR),
    on("get", OPERATOR, "cloudcredentials").named("cluster"),
    LIST_CREDENTIALS_REQUESTS,
];
const HOLD_CREDENTIALS: [Permission; 2] =
    [on("get", OPERATOR, "cloudcredentials").named("cluster"), on("patch", OPERATOR, "cloudcredentials").named("cluster")];
/// The ConfigMap with a release's signature is named after its digest.
const READ_MIRRORS: [Permission; 3] = [
    within("openshift-config-managed", "get", "", "configmaps"),
    on("list", CONFIG, "imagedigestmirrorsets"),
    on("list", OPERATOR, "imagecontentsourcepolicies"),
];
/// A command in a container is asked for with GET where it goes over a WebSocket, and with POST elsewhere.
pub(crate) const LOOK_AT_CENTRAL: [Permission; 5] = [
    on("list", "", "nodes"),
    within(crate::ovn::NAMESPACE, "get", "apps", "deployments").named("ovn-central"),
    within(crate::ovn::NAMESPACE, "list", "", "pods"),
    within(crate::ovn::NAMESPACE, "get", "", "pods/exec"),
    within(crate::ovn::NAMESPACE, "create", "", "pods/exec"),
];
const HOLD_HEALTH_CHECK: [Permission; 2] =
    [within(MACHINES, "get", MACHINE, "machinehealthchecks"), within(MACHINES, "patch", MACHINE, "machinehealthchecks")];
const ANSWER_GATES: [Permission; 2] = [
    within("openshift-config", "patch", "", "configmaps").named("admin-acks"),
    within("openshift-config", "create", "", "configmaps"),
];

/// What the named activities need.
pub fn needed_for<'a>(activities: impl IntoIterator<Item = &'a str>) -> impl Iterator<Item = Permission> {
    activities.into_iter().filter_map(needed_by).flatten()
}
