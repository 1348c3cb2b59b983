//! The printed roles and the requests of whole runs, compared both ways: nothing is missing, and
//! nothing is granted without a use.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_activities::preflight::{CHECKS, Listing};
use windlass_sim::audit::AuditedAccess;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_sim::store::resources::every;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::command::expect_exit;
use windlass_tests::migration::{by_openstack, to_ovn};
use windlass_tests::served::Served;
use windlass_tests::{Fixture, TestCluster};

use crate::impact::assert_listed;
use crate::shapes::{lean, quick, short_timing};

/// Grants that these runs don't use, by description prefix, and when each is needed.
const NEEDED_ELSEWHERE: &[(&str, &str)] = &[
    ("get daemonsets.apps */", "a switch without a status"),
    ("get namespaces */openshift-", "a migration's retry"),
    ("list admin", "a rollback; not simulated"),
    ("list baselineadmin", "a rollback; not simulated"),
    ("list egressqoses", "a rollback; not simulated"),
    ("list egressservices", "a rollback; not simulated"),
    ("list jobs", "a Job that runs on a node"),
    ("create pods/eviction", "a canary wave that fails"),
    ("create configmaps openshift-config/", "a cluster without admin-acks"),
    ("patch configmaps openshift-config/admin-acks", "a release that needs an acknowledgement"),
    ("get configmaps openshift-config-managed/default-ingress-cert", "a private update service"),
    ("get configmaps openshift-config-managed/trusted-ca-bundle", "a private update service"),
    ("get proxies", "an update service behind the cluster's proxy"),
    ("get secrets kube-system/", "the root credentials of the other clouds"),
    ("list clusterimagepolicies", "a cluster that limits registries"),
    ("list imagepolicies", "a cluster that limits registries"),
    ("list catalogsources", "a cluster with subscriptions"),
    ("list clustercatalogs", "a cluster with subscriptions"),
    ("list installplans", "a cluster with subscriptions"),
    ("list packagemanifests", "a cluster with subscriptions"),
    ("list subscriptions", "the plan's look for operators"),
    ("list clusterextensions", "the plan's look for operators"),
    ("patch clustercatalogs", "a custom catalog of OLM v1"),
    ("list nodenetworkconfigurationpolicies", "a cluster with NMState"),
    ("list multiclusterhubs", "a cluster with that product"),
    ("list multiclusterengines", "a cluster with that product"),
    ("list certificatesigningrequests", "a node that is late"),
    ("create serviceaccounts/token", "a cluster with our service accounts"),
    ("list credentialsrequests", "manual cloud credentials"),
    ("patch cloudcredentials", "manual cloud credentials"),
    ("get nodehealthchecks", "a cluster with NodeHealthChecks"),
    ("patch nodehealthchecks", "a cluster with NodeHealthChecks"),
    (
        "list clusterserviceversions",
        "a cluster with NodeHealthChecks, for the version of their operator",
    ),
    ("list machineosbuilds", "a pool with an image, before 4.21"),
    ("list machineosconfigs", "a pool that is still paused when the run ends"),
    ("list mutatingwebhook", "every preflight; the simulated server has no such type"),
    ("list replicationcontrollers", "every comparison; not simulated"),
    ("list virtualmachineinstances", "a VM that is paused"),
    ("list namespaces", "a webhook with a namespace selector"),
    ("list services", "a webhook that runs in pods"),
    ("list pods */", "a webhook that runs in pods"),
    ("list featuregates", "the check of a migration; the simulated server has no such type"),
    (
        "list network-attachment-definitions",
        "the check of a migration; the simulated server has no such type",
    ),
    (
        "list sriovnetworknodestates",
        "the check of a migration; the simulated server has no such type",
    ),
    ("list ptpconfigs", "the check of a migration; the simulated server has no such type"),
    ("list clusterroles", "the check of a migration; the simulated server has no such type"),
    ("get nodenetworkconfigurationpolicies", "a host policy that manages the default route"),
    ("delete nodenetworkconfigurationpolicies", "a host policy that manages the default route"),
];

pub(super) fn roles(args: &str) -> Vec<Value> {
    let output = Served::new()
        .command(&["rbac", "-o", "json"])
        .args(args.split(' '))
        .output()
        .expect("the command runs");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Each verb on each object in the printed roles. An absent namespace or name means all.
pub(super) fn granted(args: &str) -> BTreeSet<AuditedAccess> {
    granted_by(roles(args))
}

/// The name endings of the roles for safeguards, which are printed without an option.
const SAFEGUARDS: [&str; 4] = ["mirror", "enforce-pause", "alerts", "disconnected"];

/// Leaves out the roles of the safeguards that neither `args` nor `safeguards` names, since the
/// run had them off.
fn granted_for_run(args: &str, safeguards: &[&str]) -> BTreeSet<AuditedAccess> {
    let mut roles = roles(args);
    for unused in SAFEGUARDS.iter().filter(|it| !args.contains(**it) && !safeguards.contains(it)) {
        roles.retain(|role| !text(&role["metadata"]["name"]).contains(unused));
    }
    granted_by(roles)
}

fn granted_by(roles: Vec<Value>) -> BTreeSet<AuditedAccess> {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let owned = |value: &Value| value.as_str().map(str::to_owned);
    let mut all = BTreeSet::new();
    for role in roles {
        for rule in items(&role["rules"]) {
            for name in items(rule.get("resourceNames").unwrap_or(&json!([null]))) {
                all.extend(items(&rule["verbs"]).iter().map(|verb| AuditedAccess {
                    verb: text(verb).to_owned(),
                    resource: qualified(text(&rule["apiGroups"][0]), text(&rule["resources"][0])),
                    namespace: owned(&role["metadata"]["namespace"]),
                    name: owned(&name),
                }));
            }
        }
    }
    all
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn qualified(group: &str, resource: &str) -> String {
    let (plural, part) = resource
        .split_once('/')
        .map_or((resource, String::new()), |(p, part)| (p, format!("/{part}")));
    if group.is_empty() { resource.to_owned() } else { format!("{plural}.{group}{part}") }
}

/// upstream: resource-names
fn allows(grant: &AuditedAccess, request: &AuditedAccess) -> bool {
    (&grant.verb, &grant.resource) == (&request.verb, &request.resource)
        && (grant.namespace.is_none() || grant.namespace == request.namespace)
        && (grant.name.is_none() || grant.name == request.name)
}

fn describe(access: &AuditedAccess) -> String {
    let [namespace, name] =
        [&access.namespace, &access.name].map(|part| part.as_deref().unwrap_or("*"));
    format!("{} {} {namespace}/{name}", access.verb, access.resource)
}

/// Kinds whose object names are known in advance.
const WELL_KNOWN: [&str; 6] =
    ["secrets", "configmaps", "namespaces", "leases", "clusterversions", "networks"];

pub(super) fn assert_granted(args: &str, used: &BTreeSet<AuditedAccess>) {
    let granted = granted(args);
    for request in used {
        let is_allowed = granted.iter().any(|grant| allows(grant, request));
        assert!(is_allowed, "missing: {}", describe(request));
    }
}

/// Whether a check lists this kind, and the simulated server does not know it. That server answers
/// 404 before it notes the access.
fn is_unsimulated_list(grant: &AuditedAccess) -> bool {
    let listings = CHECKS.iter().flat_map(|row| row.lists.iter().flatten());
    let mut lists = listings.map(Listing::permission);
    lists.any(|it| grant.verb == it.verb && grant.resource == qualified(it.group, it.resource))
        && every().all(|it| grant.resource != qualified(it.group, it.plural))
}

fn compare(args: &str, used: &BTreeSet<AuditedAccess>) {
    compare_with(args, &[], used);
}

fn compare_with(args: &str, safeguards: &[&str], used: &BTreeSet<AuditedAccess>) {
    assert_listed(args.split(' ').next().unwrap_or_default(), used);
    let granted = granted_for_run(args, safeguards);
    let missing = used.iter().filter(|request| !granted.iter().any(|grant| allows(grant, request)));
    let mut faults: Vec<String> =
        missing.map(|request| format!("missing: {}", describe(request))).collect();
    for grant in &granted {
        let described = describe(grant);
        let is_excused =
            NEEDED_ELSEWHERE.iter().any(|(beginning, _)| described.starts_with(beginning));
        // A migration reads a single node only if that may be silent, or its watch is behind.
        let is_migration = ["sdn-to-ovn", "ovn-to-sdn", "kuryr-to-ovn"]
            .iter()
            .any(|workflow| args.starts_with(workflow));
        let is_excused = is_excused || is_migration && described.starts_with("get nodes ");
        // The in-process fixture takes no lease; the real CLI run below does.
        if !is_excused
            && !is_unsimulated_list(grant)
            && !grant.resource.starts_with("leases")
            && !used.iter().any(|request| allows(grant, request))
        {
            faults.push(format!("unused: {described}"));
        }
        let is_well_known =
            WELL_KNOWN.iter().any(|kind| grant.resource.split('.').next() == Some(kind));
        if is_well_known
            && grant.name.is_none()
            && ["get", "patch", "delete"].contains(&grant.verb.as_str())
        {
            faults.push(format!("without a name: {described}"));
        }
    }
    assert!(faults.is_empty(), "windlass rbac {args}\n{}", faults.join("\n"));
}

/// The accesses made by a complete run.
async fn used(
    shape: ClusterShape,
    workflow: &'static str,
    input: Value,
    approvals: &[&str],
) -> BTreeSet<AuditedAccess> {
    let shape = ClusterShape { timing: short_timing(), ..shape };
    let cluster = TestCluster::new(workflow, shape, Scenario::calm());
    used_on(&cluster, &input, approvals).await
}

async fn used_on(
    cluster: &TestCluster,
    input: &Value,
    approvals: &[&str],
) -> BTreeSet<AuditedAccess> {
    let approvals: Vec<String> = approvals.iter().map(|gate| (*gate).to_owned()).collect();
    cluster.run(input, &approvals).await;
    cluster.assert_completed();
    let mut used = cluster.sim.audit().accesses();
    // The simulated server picks the verb by what a command does; a real one may require either.
    for command in used.clone().iter().filter(|access| access.resource == "pods/exec") {
        used.extend(
            ["get", "create"]
                .map(|verb| AuditedAccess { verb: verb.to_owned(), ..command.clone() }),
        );
    }
    used
}

/// Without the admission policies and the alerts, whose roles have their own comparisons.
fn settings() -> Value {
    json!({
        "no_enforce_pause": true,
        "extras": {"alerts": {"mode": "off"}},
        "windows": {
            "zone": "UTC",
            "slots": [{
                "days": ["mon", "tue", "wed", "thu", "fri", "sat", "sun"],
                "from": "00:00",
                "until": "24:00",
            }],
        },
        "canary": {
            "pool": "worker",
            "waves": [{"name": "first", "select": {"percent": 20}}],
            "soak_minutes": 30,
        },
    })
}

#[tokio::test(start_paused = true)]
async fn update_roles_match_usage() {
    let eus =
        json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings()});
    let patch = json!({"wanted": "newest", "pause_days": 14, "terms": settings()});
    let gates = [
        "ack-hop-1",
        "ack-hop-2",
        "release-pool-infra",
        "release-pool-worker",
        "release-pool-workerpool-first",
    ];
    let shape = || lean().with_pools("worker=5,infra=2").expect("a shape");
    for (workflow, mut input) in [("eus-update", eus), ("cluster-update", patch)] {
        compare(
            &format!("{workflow} --with canary,secrets"),
            &used(shape(), workflow, input.clone(), &gates).await,
        );
        input["terms"]["canary"] = Value::Null;
        compare(
            &format!("{workflow} --with secrets"),
            &used(shape(), workflow, input, &gates).await,
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_role_for_an_enforced_pause_matches_usage() {
    let mut eus =
        json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings()});
    eus["terms"]["canary"] = Value::Null;
    eus["terms"]["no_enforce_pause"] = json!(false);
    eus["terms"]["enforce_pause"] = json!(true);
    let gates = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];
    // As in a plan of an earlier release, and as in a new one.
    let earlier = TestCluster::new("eus-update", quick(), Scenario::calm()).without_defaults();
    let mut both = used_on(&earlier, &eus, &gates).await;
    both.extend(used(lean(), "eus-update", eus, &gates).await);
    compare_with("eus-update --with secrets", &["enforce-pause"], &both);
}

#[tokio::test(start_paused = true)]
async fn the_roles_for_backups_and_pulls_match_usage() {
    let mut eus =
        json!({"channel": "eus-4.22", "target": "4.22", "pause_days": 60, "terms": settings()});
    eus["terms"]["canary"] = Value::Null;
    eus["terms"]["windows"]["slots"][0]["until"] = json!("05:00");
    eus["terms"]["etcd_backup"] = json!({});
    eus["terms"]["prepull"] = json!(true);
    let gates = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];
    let shape = ClusterShape { timing: short_timing(), ..lean().with_version("4.20.8") };
    let cluster = TestCluster::new("eus-update", shape, Scenario::calm());
    crate::update::prepull::run_release_image_on_worker(&cluster);
    let used = used_on(&cluster, &eus, &gates).await;
    compare("eus-update --with etcd-backup,prepull,secrets", &used);
}

#[tokio::test(start_paused = true)]
async fn the_role_for_rhel_nodes_matches_usage() {
    let mut eus =
        json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60, "terms": settings()});
    eus["terms"]["canary"] = Value::Null;
    eus["terms"]["rhel"] = json!({"inventory": "/hosts"});
    let gates = ["ack-hop-1", "ack-hop-2", "release-pool-infra", "release-pool-worker"];
    let used = used(lean().with_rhel(), "eus-update", eus, &gates).await;
    compare("eus-update --with rhel,secrets", &used);
}

#[tokio::test(start_paused = true)]
async fn the_role_for_operators_matches_usage() {
    use windlass_sim::shape::OlmOperator::{Gantry, Lantern, Odf, Sriov, Virtualization};
    let shape = crate::operators::shape(&[Gantry, Lantern, Odf, Sriov, Virtualization]);
    let shape = shape.with_olm_trouble(windlass_sim::shape::OlmTrouble::StalePlan);
    let mut eus =
        json!({"channel": "eus-4.20", "target": "4.20", "pause_days": 60, "terms": settings()});
    eus["terms"]["canary"] = Value::Null;
    eus["terms"]["operators"] = crate::operators::settings();
    let gates = [
        "ack-hop-1",
        "ack-hop-2",
        "operators-before",
        "operators-hop-1",
        "operators-hop-2",
        "release-pool-worker",
    ];
    let used = used(shape.with_version("4.18.21"), "eus-update", eus, &gates).await;
    compare("eus-update --with operators,secrets", &used);
}

#[tokio::test(start_paused = true)]
async fn membership_change_roles_match_usage() {
    for (workflow, input) in [
        ("ovn-central-replace", json!({"node": "control-plane-2", "with": "worker-0"})),
        ("ovn-central-remove", json!({"node": "control-plane-2"})),
        ("ovn-central-add", json!({"node": "worker-0"})),
    ] {
        let mut all = BTreeSet::new();
        for version in ["1.11.0", "1.13.2"] {
            let kube_ovn = KubeOvnShape { version: version.to_owned(), ..KubeOvnShape::default() };
            let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..lean() };
            all.extend(used(shape, workflow, input.clone(), &["kick-control-plane-2"]).await);
        }
        compare(workflow, &all);
    }
}

#[tokio::test(start_paused = true)]
async fn the_roles_follow_kube_ovn_into_its_namespace() {
    let kube_ovn = KubeOvnShape { namespace: "fabric".to_owned(), ..KubeOvnShape::default() };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..lean() };
    let mut all = used(
        shape,
        "ovn-central-remove",
        json!({"node": "control-plane-2"}),
        &["kick-control-plane-2"],
    )
    .await;
    // The default namespace is tried first, and may be forbidden.
    all.retain(|access| describe(access) != "get deployments.apps kube-system/ovn-central");
    // RBAC takes the name of a list from its field selector; the audit only has names in paths.
    let search = AuditedAccess {
        verb: "list".to_owned(),
        resource: "deployments.apps".to_owned(),
        namespace: None,
        name: None,
    };
    assert!(all.remove(&search));
    all.insert(AuditedAccess { name: Some("ovn-central".to_owned()), ..search });
    compare("ovn-central-remove --kube-ovn-namespace fabric", &all);
}

const MIGRATION_GATES: [&str; 5] =
    ["adopt", "etcd-backup", "prepare-nodes", "switch-network", "clean-up-kuryr"];

#[tokio::test(start_paused = true)]
async fn migration_roles_match_usage() {
    let on = |network| ClusterShape { network, egress: true, ..lean() };
    // Egress IPs that are left behind allow rounds.
    let in_rounds = json!({"features": {"egress_ip": false}});
    let mut all =
        used(on(NetworkPlugin::Sdn), "sdn-to-ovn", in_rounds.clone(), &MIGRATION_GATES).await;
    compare("sdn-to-ovn", &all);
    // An already finished migration, inspected for adoption.
    all.extend(used(lean(), "sdn-to-ovn", json!({"adopt": true}), &MIGRATION_GATES).await);
    compare("sdn-to-ovn --with adopt-procedure", &all);
    compare(
        "ovn-to-sdn",
        &used(on(NetworkPlugin::Ovn), "ovn-to-sdn", json!({}), &MIGRATION_GATES).await,
    );
    let live = used(
        on(NetworkPlugin::Sdn),
        "sdn-to-ovn",
        json!({"live": true}),
        &["etcd-backup", "start-live-migration"],
    )
    .await;
    let granted = granted("sdn-to-ovn --with live");
    assert_eq!(
        live.iter().find(|request| !granted.iter().any(|grant| allows(grant, request))),
        None
    );
    assert!(
        granted.iter().all(|grant| grant.resource != "pods/exec"),
        "a live migration needs no root on the nodes"
    );
    let mut proof = by_openstack(to_ovn());
    proof.input["features"] = in_rounds["features"].clone();
    compare(
        "sdn-to-ovn --with openstack",
        &used(proof.shape, "sdn-to-ovn", proof.input, &MIGRATION_GATES).await,
    );
    let by_ssh = json!({"reboot_by": {"ssh": {"user": "core"}}, "features": in_rounds["features"]});
    compare(
        "sdn-to-ovn --with ssh",
        &used(on(NetworkPlugin::Sdn), "sdn-to-ovn", by_ssh, &MIGRATION_GATES).await,
    );
}

#[tokio::test(start_paused = true)]
async fn kuryr_migration_roles_match_usage() {
    let mut shape = ClusterShape::default();
    shape.use_kuryr();
    compare(
        "kuryr-to-ovn",
        &used(
            shape,
            "kuryr-to-ovn",
            json!({"cloud": "openstack", "migration": {"max_unavailable": {"worker": "2"}}}),
            &MIGRATION_GATES,
        )
        .await,
    );
}

/// The real CLI's accesses to a served cluster, including its plan and lease.
async fn used_by_command(args: &str) -> BTreeSet<AuditedAccess> {
    let served = Fixture::default().beginning_now().speed(1500.0).served().await;
    let mut command = served.command(&served.path("journal"));
    expect_exit(command.args(args.split(' ')), 0).await;
    let mut used = served.sim.audit().accesses();
    assert_listed(args.split(' ').nth(1).unwrap_or_default(), &used);
    // The namespace of the lease comes with the roles.
    used.retain(|access| describe(access) != "create namespaces */*");
    used
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_roles_match_usage() {
    compare("snapshot --with secrets", &used_by_command("snapshot").await);
    assert!(granted("snapshot").iter().all(|one| one.verb == "get" || one.verb == "list"));
    let used = used_by_command("start cluster-update --to latest --yes --replica none").await;
    compare("cluster-update --with alerts,secrets", &used);
    assert!(
        granted("cluster-update")
            .iter()
            .filter(|one| one.resource.starts_with("leases"))
            .all(|one| used.contains(one))
    );
}

/// Catches: applying one workflow's roles revokes another's permissions; the cluster's own Secrets
/// are granted by default.
#[test]
fn workflows_share_no_role_and_secrets_have_their_own() {
    let mut names = BTreeSet::new();
    for workflow in windlass_workflows::CATALOGUE.iter().map(|known| known.name).chain(["snapshot"])
    {
        let secrets = granted(workflow).into_iter();
        let secrets = secrets.filter(|one| one.resource == "secrets");
        let of_replica =
            ["create", "delete", "list", "patch"].map(|verb| format!("{verb} secrets windlass/*"));
        assert_eq!(
            secrets.map(|one| describe(&one)).collect::<Vec<_>>(),
            of_replica[..if workflow == "snapshot" { 0 } else { 4 }],
            "{workflow}"
        );
        for role in roles(&format!("{workflow} --with canary,secrets"))
            .iter()
            .filter(|object| object["rules"].is_array())
        {
            let name = text(&role["metadata"]["name"]);
            assert!(names.insert(format!("{}/{name}", role["metadata"]["namespace"])), "{role}");
            assert_eq!(
                role["rules"].to_string().contains("\"secrets\""),
                name.ends_with("-secrets") || name == format!("windlass-{workflow}-mirror"),
                "{role}"
            );
        }
    }
}

#[test]
fn the_default_roles_allow_the_default_safeguards() {
    for workflow in ["eus-update", "cluster-update"] {
        assert_eq!(roles(workflow), roles(&format!("{workflow} --with alerts")));
    }
    let granted: Vec<String> = granted("eus-update").iter().map(describe).collect();
    for right in [
        "create validatingadmissionpolicies.admissionregistration.k8s.io */*",
        "create serviceaccounts/token windlass/windlass-alerts",
        "list configmaps openshift-config-managed/*",
    ] {
        assert!(granted.iter().any(|it| it == right), "{right}");
    }
    assert_ne!(roles("ovn-central-add"), roles("ovn-central-add --with alerts"));
}

/// Catches: a role is left without its binding, or the output without bindings changes.
#[test]
fn every_role_is_bound_to_its_subject() {
    let print = |args: &[&str]| {
        let output = Served::new()
            .command(&["rbac", "eus-update", "-o", "json"])
            .args(args)
            .output()
            .expect("the command runs");
        let objects: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap_or_default();
        (objects, String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let (roles, hint) = print(&[]);
    assert!(hint.contains("--to-user"), "{hint}");
    let (bound, hint) =
        print(&["--to-user", "ana", "--to-group", "sre", "--to-serviceaccount", "ops:windlass"]);
    assert_eq!((&bound[..roles.len()], hint.contains("--to-user")), (&roles[..], false));
    let subjects = json!([
        {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "ana"},
        {"apiGroup": "rbac.authorization.k8s.io", "kind": "Group", "name": "sre"},
        {"kind": "ServiceAccount", "name": "windlass", "namespace": "ops"},
    ]);
    let mut bindings = bound[roles.len()..].iter();
    for role in roles.iter().filter(|it| text(&it["kind"]).ends_with("Role")) {
        for subject in subjects.as_array().unwrap() {
            let binding = bindings.next().unwrap();
            assert_eq!(binding["kind"], format!("{}Binding", text(&role["kind"])));
            assert_eq!(binding["metadata"]["namespace"], role["metadata"]["namespace"]);
            assert_eq!(binding["roleRef"]["kind"], role["kind"]);
            assert_eq!(binding["roleRef"]["name"], role["metadata"]["name"]);
            assert_eq!(binding["subjects"], json!([subject]));
        }
    }
    assert_eq!(bindings.next(), None);
    assert!(print(&["--to-serviceaccount", "windlass"]).1.contains("NAMESPACE:NAME"));
}

/// Catches: `oc apply` replaces an object of the same name, and takes rights from its first holder.
#[test]
fn roles_for_another_person_or_cluster_replace_nothing() {
    let mut applied = std::collections::BTreeMap::new();
    for args in [
        "cluster-update --to-user ana",
        "cluster-update --to-user bob --to-group ana --with alerts",
        "cluster-update --to-user https://id.example.com/a%b --to-serviceaccount ci:ana",
        "hosted-update --with secrets --to-user ana",
        "hosted-update --with secrets --to-user ana --cluster clusters/one",
        "hosted-update --with secrets --to-user ana --cluster clusters/two",
        "ovn-central-add --to-user ana",
        "ovn-central-add --to-user ana --kube-ovn-namespace ovn",
    ] {
        for object in roles(args) {
            let name = text(&object["metadata"]["name"]);
            assert!(!name.contains(['/', '%']), "{name}");
            let place = format!("{} {} {name}", object["kind"], object["metadata"]["namespace"]);
            let first = applied.entry(place).or_insert_with(|| object.clone());
            assert_eq!(*first, object, "{args}");
        }
    }
}

#[test]
fn the_read_only_role_admits_to_the_pull_secret_and_can_do_without() {
    let narrow = "watch --no-pull-secret";
    let left_out = &granted("watch") - &granted(narrow);
    assert_eq!(
        left_out.iter().map(describe).collect::<Vec<_>>(),
        ["get machineconfigs.machineconfiguration.openshift.io */*"]
    );
    let [full, narrow] = ["watch", narrow].map(|args| roles(args)[0]["metadata"].clone());
    assert!(full["annotations"].to_string().contains("pull secret"));
    assert_ne!(full["name"], narrow["name"]);
}

#[test]
fn the_role_for_blocking_pods_reaches_only_their_namespaces() {
    let added = &granted("eus-update --delete-blocking-pods shop,mail") - &granted("eus-update");
    assert_eq!(
        added.iter().map(describe).collect::<Vec<_>>(),
        ["delete pods mail/*", "delete pods shop/*"]
    );
}
