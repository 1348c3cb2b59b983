//! The admission policies `windlass-tickets` and `windlass-version`.

use std::time::Duration;

use chrono::TimeDelta;
use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};
use windlass_sim::clock::rfc3339;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{CLUSTERVERSIONS, NODES};
use windlass_sim::store::{Edit, Scope};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, advance_minutes, condition_status, node, patch, pause_health_check, pool, rolled_out,
    send, small, start, until,
};

const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
const BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
const WORKERS: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
const DESIRED: &str = "machineconfiguration.openshift.io/desiredConfig";
const MERGE: &str = "application/merge-patch+json";

/// The positions of the policy's variables.
const RELEASED: usize = 0;
const TICKETS: usize = 1;

fn shape() -> ClusterShape {
    small().with_version("4.20.8")
}

async fn enforce(sim: &Sim, name: &str, spec: Value) {
    let policy = json!({ "metadata": { "name": name }, "spec": spec });
    send(sim, Method::POST, POLICIES, Some(policy)).await;
    let binding = json!({ "metadata": { "name": name }, "spec": { "policyName": name } });
    send(sim, Method::POST, BINDINGS, Some(binding)).await;
}

/// A cluster whose policy has no tickets.
async fn guarded() -> Sim {
    let sim = start(shape(), vec![]);
    pause_health_check(&sim, true).await;
    let variables = json!([
        { "name": "released", "expression": "[]" },
        { "name": "tickets", "expression": "{}" },
    ]);
    enforce(&sim, "windlass-tickets", json!({ "variables": variables })).await;
    sim
}

/// A guarded cluster in which this pool is open and has a new config.
async fn retargeted(pool: &str) -> Sim {
    let sim = guarded().await;
    sim.disturb(WorldFault::MachineConfigAdded { when: When::default(), pool: pool.into() });
    advance_minutes(&sim, 5).await;
    sim
}

async fn try_patch(sim: &Sim, path: &str, media: &str, body: &Value) -> (u16, Value) {
    let request = Request::patch(path)
        .header("content-type", media)
        .header("user-agent", "windlass")
        .body(Full::from(body.to_string()));
    let reply = sim.service().handle(request.unwrap()).await.unwrap();
    let code = reply.status().as_u16();
    let bytes = reply.into_body().collect().await.unwrap().to_bytes();
    (code, serde_json::from_slice(&bytes).unwrap())
}

async fn set_variable(sim: &Sim, index: usize, value: &Value) {
    let path = format!("{POLICIES}/windlass-tickets");
    let policy = send(sim, Method::GET, &path, None).await;
    let revision = &policy["metadata"]["resourceVersion"];
    let expression = format!("/spec/variables/{index}/expression");
    let operations = json!([
        { "op": "test", "path": "/metadata/resourceVersion", "value": revision },
        { "op": "replace", "path": expression, "value": value.to_string() },
    ]);
    for expected in [200, 422] {
        let (code, body) = try_patch(sim, &path, "application/json-patch+json", &operations).await;
        assert_eq!(code, expected, "{body}");
    }
}

/// Writes a ticket, and then to the pool.
async fn ticket(sim: &Sim, config: &str, seconds: i64) {
    let expiry = rfc3339(sim.clock().now() + TimeDelta::seconds(seconds));
    set_variable(sim, TICKETS, &json!({ config: expiry })).await;
    let note = json!({ "metadata": { "annotations": { "ticket": expiry } } });
    patch(sim, WORKERS, note).await;
}

fn target(sim: &Sim, name: &str) -> String {
    let pool = pool(sim, name);
    let target = pool["spec"]["configuration"]["name"].as_str();
    target.unwrap().to_owned()
}

fn chosen(sim: &Sim, pool: &str) -> usize {
    let target = target(sim, pool);
    let nodes = sim.store().list(&NODES).into_iter();
    nodes.filter(|node| node["metadata"]["annotations"][DESIRED] == target).count()
}

#[tokio::test(start_paused = true)]
async fn without_a_ticket_an_open_pool_waits_and_is_not_degraded() {
    let sim = retargeted("worker").await;
    advance_minutes(&sim, 3 * 24 * 60).await;
    assert_eq!((chosen(&sim, "worker"), sim.reboots().len()), (0, 0));
    let pool = pool(&sim, "worker");
    assert_eq!(condition_status(&pool, "Updating"), "True");
    assert_eq!(condition_status(&pool, "Degraded"), "False");
    let taints = &node(&sim, "worker-0")["spec"]["taints"];
    assert_eq!(taints[0]["key"], "UpdateInProgress");
}

#[tokio::test(start_paused = true)]
async fn a_ticket_admits_only_its_config_and_only_until_it_expires() {
    let sim = retargeted("worker").await;
    let config = target(&sim, "worker");
    for (config, seconds) in [("rendered-worker-other", 3600), (&config, -1), (&config, 5)] {
        ticket(&sim, config, seconds).await;
        advance_minutes(&sim, 5).await;
        assert_eq!(chosen(&sim, "worker"), 0, "{config} for {seconds} s");
    }
    ticket(&sim, &config, 30).await;
    sim.clock().sleep(Duration::from_secs(6)).await;
    assert_eq!(chosen(&sim, "worker"), 1);
    advance_minutes(&sim, 120).await;
    assert_eq!((chosen(&sim, "worker"), sim.reboots().len()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn only_a_released_pool_rolls() {
    let sim = retargeted("worker").await;
    for (released, nodes) in [(json!(["work", "infra"]), 0), (json!(["worker"]), 1)] {
        set_variable(&sim, RELEASED, &released).await;
        sim.clock().sleep(Duration::from_secs(81)).await;
        assert_eq!(chosen(&sim, "worker"), nodes, "{released}");
    }
    until(&sim, 120, "the rest", |sim| rolled_out(sim, "worker")).await;
}

#[tokio::test(start_paused = true)]
async fn the_control_plane_needs_no_ticket() {
    let sim = retargeted("master").await;
    until(&sim, 240, "the masters", |sim| rolled_out(sim, "master")).await;
    assert_eq!(sim.reboots().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_move_to_a_pool_with_the_same_content_needs_no_ticket() {
    let sim = guarded().await;
    let canary = json!({ "metadata": { "name": "canary" }, "spec": {
        "machineConfigSelector": pool(&sim, "worker")["spec"]["machineConfigSelector"],
        "nodeSelector": { "matchLabels": { "node-role.kubernetes.io/canary": "" } },
    } });
    let pools = WORKERS.trim_end_matches("/worker");
    send(&sim, Method::POST, pools, Some(canary)).await;
    advance_minutes(&sim, 2).await;
    let role = json!({ "metadata": { "labels": { "node-role.kubernetes.io/canary": "" } } });
    patch(&sim, "/api/v1/nodes/worker-0", role).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(chosen(&sim, "canary"), 1);
}

#[tokio::test(start_paused = true)]
async fn deleting_the_policy_or_its_binding_lets_an_open_pool_roll() {
    for collection in [POLICIES, BINDINGS] {
        let sim = retargeted("worker").await;
        let path = format!("{collection}/windlass-tickets");
        send(&sim, Method::DELETE, &path, None).await;
        sim.clock().sleep(Duration::from_secs(81)).await;
        assert_eq!(chosen(&sim, "worker"), 1, "{collection}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_windlass_changes_the_requested_release() {
    let sim = start(shape(), vec![]);
    let spec = json!({ "validations": [{ "message": "a run is open" }] });
    enforce(&sim, "windlass-version", spec).await;
    let request = json!({ "spec": { "desiredUpdate": { "version": "4.20.8" } } });
    let removal = json!({ "spec": { "desiredUpdate": null } });
    let channel = json!({ "spec": { "channel": "fast-4.20" } });
    for (query, body, expected) in [
        ("", &request, 422),
        ("?fieldManager=argocd", &request, 422),
        ("?fieldManager=windlass", &request, 200),
        ("?fieldManager=argocd", &request, 200),
        ("?fieldManager=argocd", &channel, 200),
        ("?fieldManager=oc", &removal, 200),
    ] {
        let (code, reply) = try_patch(&sim, &format!("{VERSION}{query}"), MERGE, body).await;
        assert_eq!(code, expected, "{query} {body}: {reply}");
    }
    let how = Edit { scope: Scope::Main, dry_run: false };
    let store = sim.store();
    let direct = store.edit(&CLUSTERVERSIONS, None, "version", how, |old| {
        let mut new = old.unwrap().clone();
        new["spec"]["desiredUpdate"] = json!({ "version": "4.20.9" });
        Ok(new)
    });
    assert_eq!(
        direct.unwrap_err().message,
        "clusterversions.config.openshift.io \"version\" is forbidden: ValidatingAdmissionPolicy \
         'windlass-version' with binding 'windlass-version' denied request: a run is open"
    );
    let binding = format!("{BINDINGS}/windlass-version");
    send(&sim, Method::DELETE, &binding, None).await;
    patch(&sim, VERSION, request).await;
}
