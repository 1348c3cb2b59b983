//! Compares the requests of a run with the roles that `windlass rbac --cluster` prints.

use windlass_activities::ovn::OvnNamespace;
use windlass_activities::rbac::Permission;
use windlass_cluster::HostedName;
use windlass_sim::audit::AuditedAccess;
use windlass_tests::TestCluster;
use windlass_workflows::roles;

/// Panics unless the roles allow every request so far, on both management clusters.
pub(super) fn assert_within_roles(cluster: &TestCluster, workflow: &str, hosted: &str) {
    let hosted = HostedName::new("clusters", hosted);
    let roles = roles::of(workflow, &OvnNamespace::default(), Some(&hosted)).unwrap();
    let granted: Vec<&Permission> = roles.values().flatten().collect();
    let audit = cluster.sim.audit();
    let mut used = audit.accesses();
    used.extend(audit.accesses_under("/management/target"));
    assert!(!used.is_empty(), "the run made no request");
    used.retain(|request| !granted.iter().any(|grant| allows(grant, request)));
    assert!(used.is_empty(), "{workflow} is not granted {used:#?}");
}

fn allows(grant: &Permission, request: &AuditedAccess) -> bool {
    let resource = match (grant.group, grant.resource.split_once('/')) {
        ("", _) => grant.resource.to_owned(),
        (group, None) => format!("{}.{group}", grant.resource),
        (group, Some((plural, part))) => format!("{plural}.{group}/{part}"),
    };
    (grant.verb, &resource) == (&request.verb, &request.resource)
        && (grant.namespace.is_none() || grant.namespace == request.namespace.as_deref())
        && (grant.name.is_none() || grant.name == request.name.as_deref())
}
