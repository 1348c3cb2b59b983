//! A check belongs to a hazard, not to a workflow. The table of checks against workflows comes from
//! their plans, and `tests/coverage.yaml` gives the reason for each empty cell.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};
use windlass_activities::hosted::checks::HOSTED_CHECKS;
use windlass_activities::preflight::{CHECKS, Check, CheckScope, CheckVerdict};
use windlass_sim::api::Verb;
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::hosted::HostedShape;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::shape::MirrorShape;
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{DEPLOYMENTS, HOSTEDCLUSTERS, PDBS, WEBHOOKS};
use windlass_sim::{ClusterShape, FaultScript, Scenario};
use windlass_tests::migration::{from_kuryr, to_ovn, to_sdn};
use windlass_tests::{RunOutcome, TestCluster};
use windlass_workflows::CATALOGUE;

fn management(name: &str) -> ClusterShape {
    let mut hosted = HostedShape::only(name);
    hosted.backup.nightly = true;
    hosted.second_management = true;
    ClusterShape::management(hosted)
}

/// A healthy cluster, and an input for the workflow.
fn shape_and_input(workflow: &str) -> (ClusterShape, Value) {
    let hosted = |mut options: Value| {
        options["terms"] = json!({"cluster": "clusters/shop"});
        (management("shop"), options)
    };
    let central = |input: Value| {
        let shape =
            ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
        (shape, input)
    };
    let update = |mut input: Value| {
        input["pause_days"] = json!(14);
        input["terms"] = json!({"enforce_pause": true});
        let mut shape = management("shop");
        shape.mirrors.push(MirrorShape {
            source: "quay.io/openshift-release-dev".to_owned(),
            mirrors: vec!["mirror.example.com/ocp".to_owned()],
            policy: false,
        });
        (shape, input)
    };
    let migration = |proof: windlass_tests::Proof| (proof.shape, proof.input);
    match workflow {
        "cluster-update" => update(json!({"wanted": "newest"})),
        "eus-update" => update(json!({"channel": "eus-4.18", "target": "4.18"})),
        "hosted-backup" => hosted(json!({"keep_seconds": 3600})),
        "hosted-config" => hosted(json!({"changes": {"spec": {"imageContentSources": [
            {"source": "quay.io/a", "mirrors": ["mirror.example.com/a"]},
        ]}}})),
        "hosted-etcd-replace" => hosted(json!({"member": "etcd-2"})),
        "hosted-etcd-restore" | "hosted-restart" => hosted(json!({})),
        "hosted-move" => hosted(json!({"to_context": "target"})),
        "hosted-pool-replace" => hosted(json!({
            "pool": "shop-a",
            "name": "new",
            "changes": {"management.upgradeType": "Replace"},
            "wave_size": 1,
        })),
        "hosted-restore" => hosted(json!({"from": "nightly"})),
        "hosted-update" => hosted(json!({"to": "4.17.11"})),
        "kuryr-to-ovn" => migration(from_kuryr()),
        "ovn-central-add" => central(json!({"node": "worker-0"})),
        "ovn-central-remove" => central(json!({"node": "control-plane-2"})),
        "ovn-central-replace" => central(json!({"node": "control-plane-2", "with": "worker-0"})),
        "ovn-to-sdn" => migration(to_sdn()),
        "release-mirror" => (crate::mirror::release::shape(""), crate::mirror::release::input("")),
        "sdn-to-ovn" => migration(to_ovn()),
        "vsphere-hardware" => {
            let goal = json!({"version": 19, "vcenters": [windlass_sim::vsphere::SERVER]});
            let input = json!({"terms": {}, "goal": goal});
            (ClusterShape::default().with_vsphere(), input)
        }
        other => panic!("give {other} a scene"),
    }
}

fn stage(workflow: &'static str) -> (TestCluster, Value) {
    let (shape, input) = shape_and_input(workflow);
    (TestCluster::new(workflow, shape, Scenario::calm()), input)
}

/// Makes Argo CD the owner of a field of the spec.
fn own(
    cluster: &TestCluster,
    kind: &ResourceType,
    namespace: Option<&str>,
    name: &str,
    field: &str,
) {
    let mark = |object: &mut Value| {
        let fields = json!({"f:spec": {format!("f:{field}"): {}}});
        object["metadata"]["managedFields"] =
            json!([{"manager": "argocd-controller", "operation": "Update", "fieldsV1": fields}]);
    };
    let store = cluster.sim.store();
    store.modify(kind, namespace, name, mark).unwrap();
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reasons {
    groups: BTreeMap<String, Vec<String>>,
    reasons: Vec<EmptyCells>,
    hazards: Vec<UncheckedHazard>,
}

/// A warning or prerequisite of the vendor that no check looks for.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UncheckedHazard {
    chapter: String,
    hazard: String,
    /// Workflows, or groups of them.
    workflows: Vec<String>,
    because: String,
}

fn read_reasons() -> Reasons {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/coverage.yaml");
    serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn each_hazard_without_a_check_has_a_source_known_workflows_and_a_reason() {
    let Reasons { groups, hazards, .. } = read_reasons();
    for row in hazards {
        assert!(!row.chapter.is_empty() && !row.because.is_empty(), "{}", row.hazard);
        for name in &row.workflows {
            let is_known = groups.contains_key(name) || CATALOGUE.iter().any(|it| it.name == name);
            assert!(is_known, "{}: {name}", row.hazard);
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EmptyCells {
    #[serde(default)]
    checks: Vec<String>,
    /// Adds the checks of the updates that have one of these scopes, apart from `except`.
    #[serde(default)]
    scopes: Vec<CheckScope>,
    #[serde(default)]
    except: Vec<String>,
    /// Workflows, or groups of them.
    not_in: Vec<String>,
    because: String,
}

impl EmptyCells {
    fn ids(&self) -> Vec<String> {
        let mut ids = self.checks.clone();
        for row in CHECKS {
            if self.scopes.contains(&row.scope) && self.except.iter().all(|id| id != row.id) {
                ids.push(row.id.to_owned());
            }
        }
        ids
    }
}

/// The cells that have a reason, as (check, workflow).
fn explained() -> BTreeSet<(String, String)> {
    let Reasons { groups, reasons, .. } = read_reasons();
    let mut cells = BTreeSet::new();
    for row in &reasons {
        assert!(!row.because.is_empty(), "{:?}", row.ids());
        for name in &row.not_in {
            let workflows = groups.get(name).map_or(std::slice::from_ref(name), Vec::as_slice);
            for workflow in workflows {
                cells.extend(row.ids().into_iter().map(|id| (id, workflow.clone())));
            }
        }
    }
    cells
}

#[tokio::test(start_paused = true)]
async fn each_workflow_runs_each_check_or_has_a_reason() {
    let mut filled = BTreeSet::new();
    for workflow in CATALOGUE {
        let (cluster, input) = stage(workflow.name);
        let checks = cluster.checks(&input).await.unwrap();
        let ids = checks.into_iter().map(|check| check.id);
        filled.extend(ids.map(|id| (id, workflow.name.to_owned())));
    }
    let ids: BTreeSet<String> = CHECKS
        .iter()
        .chain(HOSTED_CHECKS)
        .map(|row| row.id.to_owned())
        .chain(filled.iter().map(|(id, _)| id.clone()))
        .collect();
    let row = |id: &String| {
        let id = id.clone();
        CATALOGUE.iter().map(move |one| (id.clone(), one.name.to_owned()))
    };
    let empty: BTreeSet<_> =
        ids.iter().flat_map(row).filter(|cell| !filled.contains(cell)).collect();
    let explained = explained();
    let mut faults: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for cell in empty.symmetric_difference(&explained) {
        let fault = if empty.contains(cell) {
            "does not run, and coverage.yaml gives no reason, in"
        } else {
            "has a reason in coverage.yaml that is out of date, for"
        };
        let fault = faults.entry(format!("{} {fault}", cell.0));
        fault.or_default().push(&cell.1);
    }
    let lines: Vec<String> = faults
        .iter()
        .map(|(fault, workflows)| format!("{fault} {}", workflows.join(", ")))
        .collect();
    assert!(lines.is_empty(), "{}", lines.join("\n"));
}

async fn check(cluster: &TestCluster, input: &Value, id: &str) -> Check {
    let checks = cluster.checks(input).await.unwrap();
    checks.into_iter().find(|check| check.id == id).unwrap()
}

/// The run fails with this check before any change.
async fn assert_refused(cluster: &TestCluster, input: &Value, id: &str) {
    cluster.run(input, &[]).await;
    let ending = cluster.ending();
    assert!(
        matches!(&ending, RunOutcome::Failed(error) if error.contains(&format!("{id}: "))),
        "{ending:?}"
    );
    assert_eq!(cluster.changes(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_dead_webhook_over_all_pods_stops_each_workflow_that_needs_new_pods() {
    let dead = json!({
        "metadata": {"name": "agent", "labels": {"olm.owner": "agent.v1"}},
        "webhooks": [{
            "name": "pods.example.com",
            "clientConfig": {"service": {"namespace": "openshift-operators", "name": "agent"}},
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "resources": ["pods"]}],
        }],
    });
    for workflow in [
        "eus-update",
        "sdn-to-ovn",
        "ovn-central-add",
        "hosted-etcd-replace",
        "hosted-restore",
        "hosted-update",
    ] {
        let (cluster, input) = stage(workflow);
        let healthy = check(&cluster, &input, "webhooks").await;
        assert_eq!(healthy.verdict, CheckVerdict::Pass, "{workflow}");
        cluster.sim.store().create(&WEBHOOKS, dead.clone()).unwrap();
        let found = check(&cluster, &input, "webhooks").await;
        assert!(found.evidence[0].contains("agent (operator agent.v1)"));
        assert_refused(&cluster, &input, "webhooks").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_reconciler_stops_each_workflow_whose_change_it_would_undo() {
    let shop = (Some("clusters"), "shop");
    let central = (Some("kube-system"), "ovn-central");
    for (workflow, kind, (namespace, name), field) in [
        ("hosted-update", &HOSTEDCLUSTERS, shop, "release"),
        ("hosted-config", &HOSTEDCLUSTERS, shop, "imageContentSources"),
        ("hosted-restore", &HOSTEDCLUSTERS, shop, "release"),
        ("hosted-move", &HOSTEDCLUSTERS, shop, "release"),
        ("hosted-backup", &HOSTEDCLUSTERS, shop, "pausedUntil"),
        ("ovn-central-add", &DEPLOYMENTS, central, "replicas"),
    ] {
        let (cluster, input) = stage(workflow);
        own(&cluster, kind, namespace, name, field);
        let found = check(&cluster, &input, "reconcilers").await;
        assert_eq!(found.verdict, CheckVerdict::Block, "{workflow}: {found}");
        // A run asks again before a deletion or a kick.
        if ["hosted-restore", "hosted-move", "ovn-central-add"].contains(&workflow) {
            assert_refused(&cluster, &input, "reconcilers").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_pdb_that_allows_nothing_stops_a_migration_but_not_its_rollback() {
    for (workflow, verdict) in
        [("sdn-to-ovn", CheckVerdict::Block), ("ovn-to-sdn", CheckVerdict::Warn)]
    {
        let (cluster, input) = stage(workflow);
        let store = cluster.sim.store();
        let first = store.list(&PDBS).remove(0);
        let place = |key: &str| first["metadata"][key].as_str().unwrap();
        let tighten = |budget: &mut Value| {
            let selector = budget["spec"]["selector"].take();
            budget["spec"] = json!({"minAvailable": 99, "selector": selector});
        };
        let changed = store.modify(&PDBS, Some(place("namespace")), place("name"), tighten);
        changed.unwrap();
        assert_eq!(check(&cluster, &input, "budgets").await.verdict, verdict);
    }
}

/// upstream: request-is-retried
#[tokio::test(start_paused = true)]
async fn a_migration_does_not_start_while_an_update_is_requested() {
    let (cluster, input) = stage("sdn-to-ovn");
    let fault = json!({"kind": "update-refused", "reason": "SignatureMissing"});
    cluster.sim.disturb(serde_json::from_value(fault).unwrap());
    let request = |version: &mut Value| {
        let offer = &version["status"]["availableUpdates"][0];
        version["spec"]["desiredUpdate"] =
            json!({"version": offer["version"], "image": offer["image"]});
    };
    let versions = &windlass_sim::store::resources::CLUSTERVERSIONS;
    let store = cluster.sim.store();
    store.modify(versions, None, "version", request).unwrap();
    let requested = check(&cluster, &input, "version").await;
    assert_eq!(requested.verdict, CheckVerdict::Block, "{requested}");
    tokio::time::sleep(std::time::Duration::from_secs(600)).await;
    let refused = check(&cluster, &input, "version").await;
    assert!(refused.to_string().contains("was rejected"), "{refused}");
    assert_refused(&cluster, &input, "version").await;
}

#[tokio::test(start_paused = true)]
async fn a_migration_of_a_management_cluster_judges_its_hosted_clusters() {
    let (shape, input) = shape_and_input("sdn-to-ovn");
    let shape = ClusterShape { network: shape.network, ..management("shop") };
    let cluster = TestCluster::new("sdn-to-ovn", shape, Scenario::calm());
    let found = check(&cluster, &input, "hosted-clusters").await;
    assert!(found.evidence[0].starts_with("1 hosted cluster"), "{found}");
}

fn forbid(cluster: &TestCluster, on: Match) {
    let api = vec![ApiFault { on, when: FaultTrigger::default(), effect: FaultEffect::Forbidden }];
    cluster.sim.faults().add(FaultScript { api });
}

#[tokio::test(start_paused = true)]
async fn a_login_that_may_not_read_webhooks_is_only_warned() {
    for workflow in ["sdn-to-ovn", "ovn-central-add", "hosted-restart"] {
        let (cluster, input) = stage(workflow);
        let resource = "validatingwebhookconfigurations.admissionregistration.k8s.io";
        let on = Match { resource: Some(resource.to_owned()), ..Match::default() };
        forbid(&cluster, on);
        let found = check(&cluster, &input, "webhooks").await;
        assert_eq!(found.verdict, CheckVerdict::NotChecked, "{workflow}");
        assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_the_login_may_not_make_blocks_the_plan() {
    for (workflow, resource) in
        [("sdn-to-ovn", "networks.config.openshift.io"), ("ovn-central-add", "deployments.apps")]
    {
        let (cluster, input) = stage(workflow);
        let on = Match {
            verbs: vec![Verb::Patch],
            resource: Some(resource.to_owned()),
            ..Match::default()
        };
        forbid(&cluster, on);
        let found = check(&cluster, &input, "access").await;
        assert_eq!(found.verdict, CheckVerdict::Block, "{workflow}");
        assert!(found.evidence[0].starts_with("may not patch"), "{found}");
    }
}

/// Catches: a refused list passes for a cluster without node health checks, so none is paused.
#[tokio::test(start_paused = true)]
async fn a_login_that_may_not_list_node_health_checks_gets_a_blocked_plan() {
    for workflow in ["eus-update", "sdn-to-ovn"] {
        let (cluster, input) = stage(workflow);
        let on = Match {
            resource: Some("nodehealthchecks.remediation.medik8s.io".to_owned()),
            ..Match::default()
        };
        forbid(&cluster, on);
        let found = check(&cluster, &input, "access").await;
        assert_eq!(found.verdict, CheckVerdict::Block, "{workflow}");
        assert!(found.to_string().contains("list nodehealthchecks"), "{found}");
        let found = check(&cluster, &input, "health-checks").await;
        assert_eq!(found.verdict, CheckVerdict::NotChecked, "{workflow}");
    }
}

/// Catches: the run fails for this right after the switch, when pods have no network.
#[tokio::test(start_paused = true)]
async fn a_login_that_may_not_read_daemon_sets_starts_no_migration() {
    for workflow in ["sdn-to-ovn", "ovn-to-sdn", "kuryr-to-ovn"] {
        let (cluster, input) = stage(workflow);
        let on = Match {
            verbs: vec![Verb::Get],
            resource: Some("daemonsets.apps".to_owned()),
            ..Match::default()
        };
        forbid(&cluster, on);
        let blockers = cluster.blockers(&input).await.unwrap().join("\n");
        assert!(blockers.contains("get daemonsets"), "{workflow}: {blockers}");
    }
}

/// upstream: os-image-overridden
#[tokio::test(start_paused = true)]
async fn the_machine_config_that_pins_a_pools_system_is_named() {
    let mut shape = ClusterShape::default();
    shape.add_ons.own_system_image = vec!["worker".to_owned()];
    let cluster = TestCluster::new("eus-update", shape, Scenario::calm());
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    let found = check(&cluster, &input, "os-images").await;
    assert!(found.to_string().contains("60-worker-own-system"), "{found}");
    assert_refused(&cluster, &input, "os-images").await;
}
