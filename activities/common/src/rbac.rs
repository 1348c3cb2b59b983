//! The permissions that activities need, for checking before a run and reporting missing ones.

mod review;
mod roles;

use std::fmt;

pub use review::lacking;
pub use roles::{Grantee, bindings, roles_granting};
use windlass_cluster::lease;

/// The command that prints the roles, for the messages of checks. A check does not know which
/// workflow runs it, so a plan fills that in with [`name_workflow`].
pub const RBAC_COMMAND: &str = "windlass rbac WORKFLOW";

/// Puts the workflow's name into each [`RBAC_COMMAND`] in a message.
pub fn name_workflow(message: &str, workflow: &str) -> String {
    message.replace(RBAC_COMMAND, &format!("windlass rbac {workflow}"))
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Permission {
    pub verb: &'static str,
    /// The API group; empty for the core group.
    pub group: &'static str,
    /// The resource, plural.
    pub resource: &'static str,
    /// The namespace; none for cluster-wide permissions.
    pub namespace: Option<&'static str>,
    /// Restricts it to one object; `None` means all.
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

    /// Whether it only reads. A `get` on a subresource such as `pods/exec` can do anything.
    pub fn is_read(&self) -> bool {
        matches!(self.verb, "get" | "list" | "watch") && !self.resource.contains('/')
    }

    /// Whether it gives access to Secrets. RBAC can't limit that to their metadata, so no activity
    /// depends on one.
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

/// A cluster-wide permission.
pub const fn on(verb: &'static str, group: &'static str, resource: &'static str) -> Permission {
    Permission { verb, group, resource, namespace: None, name: None }
}

pub const fn within(
    namespace: &'static str,
    verb: &'static str,
    group: &'static str,
    resource: &'static str,
) -> Permission {
    Permission { verb, group, resource, namespace: Some(namespace), name: None }
}

/// For holding the lease. The namespace is created with the roles.
pub const LEASE: [Permission; 3] = [
    within(lease::NAMESPACE, "get", "coordination.k8s.io", "leases").named(lease::NAME),
    within(lease::NAMESPACE, "create", "coordination.k8s.io", "leases"),
    within(lease::NAMESPACE, "patch", "coordination.k8s.io", "leases").named(lease::NAME),
];

/// For writing an in-cluster replica, or adopting from it.
pub const MIRROR: [Permission; 4] = [
    within(lease::NAMESPACE, "create", "", "secrets"),
    within(lease::NAMESPACE, "delete", "", "secrets"),
    within(lease::NAMESPACE, "list", "", "secrets"),
    within(lease::NAMESPACE, "patch", "", "secrets"),
];

pub const CONFIG: &str = "config.openshift.io";
pub const MACHINE_CONFIG: &str = "machineconfiguration.openshift.io";
pub const MACHINE: &str = "machine.openshift.io";
pub const MACHINES: &str = "openshift-machine-api";
pub const READ_VERSION: Permission = on("get", CONFIG, "clusterversions").named("version");
pub const PATCH_VERSION: Permission = on("patch", CONFIG, "clusterversions").named("version");
pub const LIST_MACHINES: Permission = within(MACHINES, "list", MACHINE, "machines");
pub const LIST_POOLS: Permission = on("list", MACHINE_CONFIG, "machineconfigpools");
pub const READ_POOL: Permission = on("get", MACHINE_CONFIG, "machineconfigpools");
pub const PATCH_POOL: Permission = on("patch", MACHINE_CONFIG, "machineconfigpools");

pub const LIST_OS_BUILDS: Permission = on("list", MACHINE_CONFIG, "machineosbuilds");
pub const LIST_OS_CONFIGS: Permission = on("list", MACHINE_CONFIG, "machineosconfigs");

pub const LIST_HEALTH_CHECKS: Permission = within(MACHINES, "list", MACHINE, "machinehealthchecks");

pub const READ_GATES: &[Permission] = &[
    within("openshift-config-managed", "get", "", "configmaps").named("admin-gates"),
    within("openshift-config", "get", "", "configmaps").named("admin-acks"),
];

pub const LIST_SIGNING_REQUESTS: Permission =
    on("list", "certificates.k8s.io", "certificatesigningrequests");

/// For the shared watches, and for the objects that explain a delay.
pub const WAIT: &[Permission] = &[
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
    LIST_MACHINES,
    LIST_SIGNING_REQUESTS,
];

/// The update service may be behind the cluster's proxy, with a certificate that only the cluster
/// trusts.
pub const READ_GRAPH: &[Permission] = &[
    READ_VERSION,
    on("list", "", "nodes"),
    on("get", CONFIG, "proxies").named("cluster"),
    READ_AUTHORITIES[0],
    READ_AUTHORITIES[1],
];

/// The CAs that the cluster trusts, and that of its ingress.
pub const READ_AUTHORITIES: [Permission; 2] = [
    within("openshift-config-managed", "get", "", "configmaps").named("trusted-ca-bundle"),
    within("openshift-config-managed", "get", "", "configmaps").named("default-ingress-cert"),
];

pub const OPERATOR_GROUP: &str = "operator.openshift.io";
pub const LIST_CREDENTIALS_REQUESTS: Permission =
    on("list", "cloudcredential.openshift.io", "credentialsrequests");
pub const READ_WAVES: &[Permission] = &[
    on("list", MACHINE_CONFIG, "machineconfigpools"),
    on("list", "", "nodes"),
    on("list", "", "pods"),
    LIST_OS_CONFIGS,
];
pub const EDIT_NODE: &[Permission] = &[on("get", "", "nodes"), on("patch", "", "nodes")];
