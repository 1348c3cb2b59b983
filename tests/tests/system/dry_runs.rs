//! A plan sends its writes as dry runs, and only a refusal that holds for the run blocks it.

use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use kube::client::Body;
use serde_json::{Value, json};
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::preflight::Check;
use windlass_cluster::{Cluster, Settings};
use windlass_engine::Json;
use windlass_sim::api::ResponseBody;
use windlass_sim::hosted::HostedShape;
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODEPOOLS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_workflows::Plan;
use windlass_workflows::plan::draft;

const DENIED: &str = r#"admission webhook "freeze.example.com" denied the request: not today"#;

/// The activities that change existing objects without a dry run, by the reason.
const WITHOUT_DRY_RUN: [(&str, &[&str]); 4] = [
    (
        "the step finds its objects, or their new values, when it runs",
        &[
            "hold-operator",
            "lift-deletion-pauses",
            "pause-hosted-objects-again",
            "pin-extension",
            "release-operator",
            "remove-kuryr-finalizers",
            "set-graph-data",
            "tear-down-hosted-cluster",
            "unpause-hosted-objects",
            "wake-olm",
            "withdraw-source-routes",
        ],
    ),
    (
        "the run itself creates the object",
        &[
            "create-velero-restore",
            "pin-images",
            "remove-pull-pods",
            "sweep-host-pods",
            "unpin-images",
        ],
    ),
    ("the object exists only while HyperShift repairs etcd", &["stop-etcd-repair"]),
    (
        "the object is in a cloud or in Alertmanager",
        &[
            "delete-cloud-object",
            "delete-ports",
            "detach-subnet",
            "remove-sub-ports",
            "silence-alerts",
        ],
    ),
];

/// A plan whose dry runs were all real requests. Call it on a cluster that refuses no write.
///
/// Catches: a dry run is skipped or invalid although its object exists, so that a policy which
/// refuses the write is first met in the middle of the run.
pub(crate) async fn checked_plan(cluster: &TestCluster, input: &Value) -> Plan {
    let planned = cluster.plan_and_described(input).await;
    let (plan, described) = planned.expect("there is a plan");
    let mut faults = Vec::new();
    for sent in cluster.sim.audit().dry_runs() {
        if !matches!(sent.code, 200..300 | 404) {
            let (path, body) = (sent.path, sent.body);
            faults.push(format!("{}: {} {path} {body}", sent.code, sent.verb));
        }
    }
    for write in described {
        let verb = write.request.split(' ').next().unwrap_or_default();
        let changes_object = ["ADD", "DELETE", "PATCH", "PUT", "SET"].contains(&verb)
            && !write.request.ends_with("(hosted API)");
        let mut excused = WITHOUT_DRY_RUN.iter().flat_map(|(_, names)| *names);
        if changes_object && !excused.any(|name| *name == write.activity) {
            faults.push(format!("not sent: {}: {}", write.activity, write.request));
        }
    }
    assert!(faults.is_empty(), "{}: {faults:#?}", plan.workflow);
    plan
}

/// What a plan has heard from the server.
struct PlanOutcome {
    blockers: String,
    warnings: String,
    summary: String,
}

async fn settled(workflow: &'static str, shape: ClusterShape) -> TestCluster {
    let cluster = TestCluster::new(workflow, shape, Scenario::default());
    tokio::time::sleep(Duration::from_secs(120)).await;
    cluster
}

/// Plans an EUS update on a server that refuses the dry runs whose path has `part`.
async fn eus_plan(part: &'static str, code: u16, message: &str, settings: Value) -> PlanOutcome {
    let test_cluster = settled("eus-update", ClusterShape::default()).await;
    let input = eus_input(&settings);
    refused_plan(&test_cluster, "eus-update", &input, part, code, message).await
}

async fn refused_plan(
    test_cluster: &TestCluster,
    workflow: &'static str,
    input: &Value,
    part: &'static str,
    code: u16,
    message: &str,
) -> PlanOutcome {
    let service = test_cluster.sim.service();
    let status = json!({"kind": "Status", "code": code, "message": message}).to_string();
    let server = tower::service_fn(move |request: Request<Body>| {
        let mut service = service.clone();
        let status = status.clone();
        async move {
            let uri = request.uri().to_string();
            if uri.contains("dryRun=All") && uri.contains(part) {
                let refusal = Response::builder().status(code);
                return Ok(refusal.body(ResponseBody::whole(status)).unwrap());
            }
            tower::Service::call(&mut service, request).await
        }
    });
    let clock = test_cluster.clock();
    let client = kube::Client::new(server, "default");
    let cluster = Cluster::from_client(client, Settings::simulated(clock.clone())).await;
    let cluster = Arc::new(cluster.unwrap());
    let input = Json::of(input).unwrap();
    let estimates = Estimates::default();
    let draft = draft(&cluster, clock, workflow, &input, &estimates).await;
    let mut draft = draft.unwrap();
    draft.ask_server(&cluster).await;
    let ours = |checks: &mut dyn Iterator<Item = &Check>| {
        let lines = checks.filter(|check| check.id == "dry-run").map(Check::line);
        lines.collect::<Vec<_>>().join("\n")
    };
    let blockers = ours(&mut draft.preflight.blockers());
    let warnings = ours(&mut draft.preflight.warnings());
    PlanOutcome { blockers, warnings, summary: draft.server_answer.unwrap() }
}

fn eus_input(settings: &Value) -> Value {
    json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": settings})
}

#[tokio::test(start_paused = true)]
async fn a_webhook_that_denies_the_pause_of_a_pool_blocks_unless_it_is_accepted() {
    let heard = eus_plan("machineconfigpools/worker", 403, DENIED, json!({})).await;
    let expected = format!("dry-run: the server refuses to pause pool worker: {DENIED}; ");
    assert!(heard.blockers.starts_with(&expected), "{}", heard.blockers);
    assert_eq!(heard.blockers.lines().count(), 1);

    let accepted = json!({"accepted_checks": [{"check": "dry-run", "reason": "r", "by": "ana"}]});
    let heard = eus_plan("machineconfigpools/worker", 403, DENIED, accepted).await;
    assert_eq!(heard.blockers, "");
    assert!(heard.warnings.starts_with("dry-run: accepted by ana"));
}

#[tokio::test(start_paused = true)]
async fn a_denial_that_earlier_steps_may_lift_only_warns() {
    let heard = eus_plan("clusterversions", 403, DENIED, json!({})).await;
    // Setting the channel needs no earlier step; the update does.
    assert!(heard.blockers.contains("channel"), "{}", heard.blockers);
    assert_eq!(heard.blockers.lines().count(), 1);
    assert!(heard.warnings.contains("4.17"), "{}", heard.warnings);
    assert!(!heard.warnings.contains("4.18"), "{}", heard.warnings);
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_is_no_refusal_does_not_block() {
    let rbac = r#"x is forbidden: User "ana" cannot patch resource "x""#;
    let effects = r#"admission webhook "a" does not support dry run"#;
    let down = r#"Internal error occurred: failed calling webhook "a": no endpoints"#;
    let ours = "ValidatingAdmissionPolicy 'a' denied request: windlass.dev/held-by";
    for (code, message, counted) in [
        (403, rbac, "without permission"),
        (400, effects, "can't be tried now"),
        (403, ours, "can't be tried now"),
        (404, "not found", "can't be tried now"),
        (503, "unavailable", "without an answer"),
        (500, down, "without an answer"),
    ] {
        let heard = eus_plan("/", code, message, json!({})).await;
        assert_eq!(heard.blockers, "", "{message}");
        assert_eq!(heard.warnings.is_empty(), message != down, "{message}");
        assert!(heard.summary.starts_with("0 passed, 0 failed, "));
        assert!(heard.summary.contains(counted), "{}", heard.summary);
    }
}

#[tokio::test(start_paused = true)]
async fn one_node_stands_for_all_and_nothing_is_stored() {
    let cluster = settled("eus-update", ClusterShape::default()).await;
    let waves = json!([{"name": "first", "select": {"percent": 50}}]);
    let canary = json!({"canary": {"pool": "worker", "waves": waves, "soak_minutes": 30}});
    let pools = cluster.sim.store().list(&MACHINECONFIGPOOLS);
    let plan = cluster.plan(&eus_input(&canary)).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    let sent = cluster.sim.audit().dry_runs();
    let of_nodes = sent.iter().filter(|it| it.path.contains("/nodes/"));
    assert_eq!(of_nodes.count(), 3, "two labels and a round: {sent:?}");
    assert!(sent.iter().any(|it| it.verb == "create" && it.code == 201));
    assert_eq!(cluster.effects(), [""; 0]);
    assert_eq!(cluster.sim.store().list(&MACHINECONFIGPOOLS), pools);
}

#[tokio::test(start_paused = true)]
async fn a_node_pool_that_its_schema_refuses_blocks_the_plan() {
    let shape = ClusterShape::management(HostedShape::only("lab"));
    let cluster = settled("hosted-pool-replace", shape).await;
    let input = |changes: Value| {
        json!({"terms": {"cluster": "clusters/lab"}, "pool": "lab-a", "name": "new",
            "changes": changes, "wave_size": 1})
    };
    let pools = cluster.sim.store().list(&NODEPOOLS);
    let healthy = input(json!({"nodeDrainTimeout": "7m0s"}));
    assert_eq!(cluster.blockers(&healthy).await.unwrap(), [""; 0]);
    let sent = cluster.sim.audit().dry_runs();
    assert!(sent.iter().any(|it| it.verb == "delete" && it.code == 200));
    assert_eq!(cluster.sim.store().list(&NODEPOOLS), pools);

    let blockers = cluster.blockers(&input(json!({"arch": "arm64"}))).await;
    let blockers = blockers.unwrap().join("\n");
    let expected = "dry-run: the server refuses to create node pool new: ";
    assert!(blockers.starts_with(expected), "{blockers}");
    assert!(blockers.contains("arm64"), "{blockers}");
}

/// upstream: strict-validation
#[tokio::test(start_paused = true)]
async fn an_unknown_field_is_refused_for_good_and_the_error_does_not_quote_the_object() {
    use windlass_cluster::views::ClusterVersion;
    use windlass_cluster::{DryRunVerdict, DryRunWrite, Patch, retry_on_conflict};

    let scene = settled("eus-update", ClusterShape::default()).await;
    let client = kube::Client::new(scene.sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::simulated(scene.clock().clone()));
    let cluster = cluster.await.unwrap();
    let body = json!({"spec": {"chanel": "private"}});
    let named = r#"strict decoding error: unknown field "spec.chanel""#;

    let line = format!("PATCH /apis/config.openshift.io/v1/clusterversions/version merge {body}");
    let verdict = cluster.dry_run(&DryRunWrite::parse(&line).unwrap()).await;
    assert_eq!(verdict, DryRunVerdict::UnknownField(named.to_owned()));

    let patch = Patch::Merge(body);
    let refused = cluster.patch::<ClusterVersion>(None, "version", &patch).await;
    let error = retry_on_conflict(refused.unwrap_err());
    assert_eq!(error.code, "invalid");
    assert!(error.message.ends_with(&format!("answered 422: {named}")), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_pod_for_a_disk_that_would_be_refused_after_the_kicks_blocks() {
    let workflow = "ovn-central-replace";
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    let cluster = settled(workflow, shape).await;
    let input = json!({"node": "control-plane-2", "with": "worker-0", "terms": {}});
    let said = r#"pods "a" is forbidden: violates PodSecurity "baseline:latest": hostPath"#;
    let heard = refused_plan(&cluster, workflow, &input, "/pods?", 403, said).await;
    assert!(heard.blockers.contains(said), "{}", heard.blockers);
}

/// Catches: the patch is sent as the plan shows it, with names for the indexes, and does not apply.
#[tokio::test(start_paused = true)]
async fn the_workloads_of_kube_ovn_get_their_real_patches_and_a_denial_blocks() {
    let workflow = "ovn-central-replace";
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    let cluster = settled(workflow, shape).await;
    let input = json!({"node": "control-plane-2", "with": "worker-0", "terms": {}});
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
    let sent = cluster.sim.audit().dry_runs();
    for object in [
        "/deployments/ovn-central",
        "/daemonsets/ovs-ovn",
        "/deployments/kube-ovn-controller",
        "/pods/ovn-central-",
    ] {
        let mut tries = sent.iter().filter(|it| it.path.contains(object));
        assert_eq!(tries.next().map(|it| it.code), Some(200), "{object}");
    }
    let heard = refused_plan(&cluster, workflow, &input, "/daemonsets/", 422, DENIED).await;
    assert!(heard.blockers.contains(DENIED), "{}", heard.blockers);
}
