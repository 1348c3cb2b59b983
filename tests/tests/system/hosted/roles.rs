//! Compares the requests of a run with the roles that `windlass rbac --cluster` prints.

use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::rbac::Permission;
use windlass_cluster::HostedName;
use windlass_sim::api::Verb;
use windlass_sim::audit::AuditedAccess;
use windlass_sim::faults::Match;
use windlass_tests::TestCluster;
use windlass_workflows::roles;

/// Panics unless the roles allow every request so far, on both management clusters.
pub(crate) fn assert_within_roles(cluster: &TestCluster, workflow: &str, hosted: &str) {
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

/// Lets the rights that those roles give only in the control plane's namespace end with it.
pub(super) fn bind_roles(cluster: &TestCluster, workflow: &str, hosted: &str) {
    let name = HostedName::new("clusters", hosted);
    let plane = name.control_plane_namespace();
    let roles = roles::of(workflow, &OvnNamespace::default(), Some(&name)).unwrap();
    let granted: Vec<&Permission> = roles.values().flatten().collect();
    let is_local = |one: &&&Permission| {
        let covers = |other: &&Permission| other.namespace.is_none() && other.covers(one);
        one.namespace == Some(&plane) && !granted.iter().any(covers)
    };
    let right = |one: &&Permission| Match {
        verbs: vec![serde_json::from_value(one.verb.into()).unwrap()],
        resource: Some(resource(one)),
        ..Match::default()
    };
    let rights = granted.iter().filter(is_local).map(right);
    cluster.sim.hosted().unwrap().grant_in_namespace(hosted, rights);
}

/// As for a login whose right to list claims comes from a Role in the control plane's namespace.
pub(super) fn bind_narrow_role(cluster: &TestCluster, hosted: &str) {
    let right = Match {
        verbs: vec![Verb::List],
        resource: Some("persistentvolumeclaims".to_owned()),
        ..Match::default()
    };
    cluster.sim.hosted().unwrap().grant_in_namespace(hosted, [right]);
}

fn resource(grant: &Permission) -> String {
    match (grant.group, grant.resource.split_once('/')) {
        ("", _) => grant.resource.to_owned(),
        (group, None) => format!("{}.{group}", grant.resource),
        (group, Some((plural, part))) => format!("{plural}.{group}/{part}"),
    }
}

fn allows(grant: &Permission, request: &AuditedAccess) -> bool {
    (grant.verb, &resource(grant)) == (&request.verb, &request.resource)
        && (grant.namespace.is_none() || grant.namespace == request.namespace.as_deref())
        && (grant.name.is_none() || grant.name == request.name.as_deref())
}
