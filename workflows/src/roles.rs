//! The roles of each workflow: one for what every run needs, and one for each option that needs
//! more.

use std::collections::{BTreeMap, BTreeSet};

use windlass_activities::hosted::rbac::for_hosted;
use windlass_activities::network::narrowed;
use windlass_activities::ovn::{OvnNamespace, in_namespace};
use windlass_activities::rbac::{LEASE, MIRROR, Permission, lacking, on};
use windlass_cluster::{CallError, Cluster};

use crate::catalogue::CATALOGUE;
pub use crate::declaration::Purpose;
use crate::declaration::RoleScope;

/// Every command first identifies the cluster.
const CONNECT: Permission = on("get", "config.openshift.io", "clusterversions").named("version");

/// A non-OpenShift cluster is identified by its `kube-system` namespace.
const IDENTIFY: Permission = on("get", "", "namespaces").named("kube-system");

pub type Roles = BTreeMap<Purpose, BTreeSet<Permission>>;

/// All roles that a workflow may need; none if there is no such workflow.
pub fn of(workflow: &str, kube_ovn: &OvnNamespace) -> Option<Roles> {
    let workflow = CATALOGUE.iter().find(|known| known.name == workflow)?;
    let mut roles = Roles::new();
    for group in workflow.groups() {
        let permissions = group.cards().flat_map(|card| card.permissions()).collect();
        let purpose = group.purpose();
        roles.entry(purpose).or_default().extend(scoped(
            permissions,
            workflow.scope,
            purpose,
            kube_ovn,
        ));
    }
    let mut always = roles.remove(&Purpose::Always).unwrap_or_default();
    if matches!(workflow.scope, RoleScope::KubeOvn) {
        // The same activities reach a host through a privileged pod or over ssh.
        let (hosts, rest): (BTreeSet<_>, _) = always
            .into_iter()
            .partition(|one| (one.verb, one.resource) == ("create", "pods"));
        roles.entry(Purpose::Hosts).or_default().extend(hosts);
        always = rest;
        always.insert(IDENTIFY);
    }
    always.extend(LEASE);
    Some(complete(always, roles))
}

/// The roles of a command that needs these permissions and takes no lease.
pub fn of_command(permissions: BTreeSet<Permission>) -> Roles {
    complete(permissions, Roles::new())
}

fn scoped(
    permissions: BTreeSet<Permission>,
    scope: RoleScope,
    purpose: Purpose,
    kube_ovn: &OvnNamespace,
) -> BTreeSet<Permission> {
    match scope {
        RoleScope::Cluster => permissions,
        RoleScope::Hosted => for_hosted(permissions, None),
        RoleScope::KubeOvn => in_namespace(permissions, kube_ovn),
        RoleScope::Migration { from, to } => {
            // Only adopting a migration reads objects of the new plugin.
            let to = if purpose == Purpose::AdoptProcedure {
                to
            } else {
                from
            };
            permissions
                .into_iter()
                .flat_map(|one| narrowed(one, from, to))
                .collect()
        }
    }
}

/// Adds the main role and those for Secrets and the replica. The others keep only what the main
/// role does not grant.
fn complete(mut always: BTreeSet<Permission>, mut roles: Roles) -> Roles {
    always.insert(CONNECT);
    let (secrets, always): (_, BTreeSet<_>) =
        always.into_iter().partition(Permission::is_on_secrets);
    roles.extend([
        (Purpose::Secrets, secrets),
        (Purpose::Mirror, MIRROR.into()),
    ]);
    for more in roles.values_mut() {
        more.retain(|one| !always.iter().any(|given| given.covers(one)));
    }
    roles.retain(|_, more| !more.is_empty());
    roles.insert(Purpose::Always, always);
    roles
}

/// A blocker for missing permissions that an option needs. Otherwise the run would fail halfway.
pub async fn missing(
    cluster: &Cluster,
    workflow: &str,
    purpose: Purpose,
    kube_ovn: &OvnNamespace,
) -> Result<Option<String>, CallError> {
    let Some(needed) = of(workflow, kube_ovn).and_then(|mut roles| roles.remove(&purpose)) else {
        return Ok(None);
    };
    let lacking: Vec<String> = lacking(cluster, &needed)
        .await?
        .iter()
        .map(ToString::to_string)
        .collect();
    let with = if purpose == Purpose::Canary {
        " --with canary"
    } else {
        ""
    };
    let elsewhere = if *kube_ovn == OvnNamespace::default() {
        String::new()
    } else {
        format!(" --kube-ovn-namespace {kube_ovn}")
    };
    let blocker = format!(
        "permissions: this login may not {}; `windlass rbac {workflow}{with}{elsewhere}` prints \
         the roles",
        lacking.join(", ")
    );
    Ok((!lacking.is_empty()).then_some(blocker))
}
