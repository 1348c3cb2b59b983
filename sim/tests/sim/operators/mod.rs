//! OLM, as an administrator sees it through the API.

mod catalogs;
mod edges;
mod hazards;
mod products;

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::shape::{OlmOperator, OlmTrouble, PoolShape};
use windlass_sim::store::resources::{
    CLUSTEROPERATORS, CLUSTERSERVICEVERSIONS, INSTALLPLANS, SUBSCRIPTIONS,
};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{advance_minutes, get, patch, send, start};

const ANCHOR: &str = "anchor-system";
const SHARED: &str = "openshift-operators";
const STORAGE: &str = "openshift-storage";
const MARKETPLACE: &str = "openshift-marketplace";

fn shape(operators: &[OlmOperator]) -> ClusterShape {
    let small = ClusterShape {
        pools: vec![PoolShape::new("worker", 2), PoolShape::new("infra", 1)],
        workloads_per_node: 0,
        ..ClusterShape::default()
    };
    small.with_operators(operators.iter().copied())
}

/// A cluster whose controllers have started.
async fn running(shape: ClusterShape) -> Sim {
    let sim = start(shape, vec![]);
    seconds(&sim, 5).await;
    sim
}

async fn troubled(operator: OlmOperator, trouble: OlmTrouble) -> Sim {
    running(shape(&[operator]).with_olm_trouble(trouble)).await
}

async fn seconds(sim: &Sim, seconds: u64) {
    sim.clock().sleep(Duration::from_secs(seconds)).await;
}

fn report_release(sim: &Sim, operator: &str, version: &str) {
    let versions = json!([{ "name": "operator", "version": version }]);
    let report = |object: &mut Value| object["status"]["versions"] = versions;
    let store = sim.store();
    store.modify(&CLUSTEROPERATORS, None, operator, report).expect("a cluster operator");
}

/// Does to the default catalog what a hop does, and waits for the first plans.
async fn retag(sim: &Sim, version: &str) {
    report_release(sim, "marketplace", version);
    advance_minutes(sim, 2).await;
}

fn path(ns: &str, plural: &str, name: &str) -> String {
    format!("/apis/operators.coreos.com/v1alpha1/namespaces/{ns}/{plural}/{name}")
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().expect("a name")
}

fn subscription(sim: &Sim, ns: &str, package: &str) -> Value {
    get(sim, &SUBSCRIPTIONS, Some(ns), package)
}

async fn set_spec(sim: &Sim, ns: &str, package: &str, spec: Value) {
    patch(sim, &path(ns, "subscriptions", package), json!({ "spec": spec })).await;
}

/// The plans that can be approved, oldest first.
fn waiting(sim: &Sim, ns: &str) -> Vec<Arc<Value>> {
    let mut plans = sim.store().list_in(&INSTALLPLANS, ns);
    plans.retain(|plan| plan["status"]["phase"] == "RequiresApproval");
    plans.sort_by_key(|plan| plan["spec"]["generation"].as_i64());
    plans
}

/// The CSVs of each plan that can be approved.
fn offered(sim: &Sim, ns: &str) -> Vec<String> {
    let sorted = |plan: &Arc<Value>| {
        let names = plan["spec"]["clusterServiceVersionNames"].clone();
        let mut names: Vec<String> = serde_json::from_value(names).expect("names");
        names.sort();
        names.join(" ")
    };
    waiting(sim, ns).iter().map(sorted).collect()
}

/// Approves the newest plan, and returns its name.
async fn approve(sim: &Sim, ns: &str) -> String {
    let plan = waiting(sim, ns).pop().expect("a plan that waits");
    let approval = json!({ "spec": { "approved": true } });
    patch(sim, &path(ns, "installplans", name(&plan)), approval).await;
    name(&plan).to_owned()
}

async fn delete_plan(sim: &Sim, ns: &str) {
    let plan = waiting(sim, ns).pop().expect("a plan that waits");
    send(sim, Method::DELETE, &path(ns, "installplans", name(&plan)), None).await;
}

/// Changes an annotation, and leaves time to unpack a bundle.
async fn wake(sim: &Sim, ns: &str, package: &str) {
    let now = sim.clock().now().to_rfc3339();
    let change = json!({ "metadata": { "annotations": { "example.com/wake": now } } });
    patch(sim, &path(ns, "subscriptions", package), change).await;
    seconds(sim, 30).await;
}

/// The version, phase and reason of each CSV.
fn csvs(sim: &Sim, ns: &str) -> Vec<String> {
    let all = sim.store().list_in(&CLUSTERSERVICEVERSIONS, ns);
    let show = |csv: &Arc<Value>| {
        let fields = ["/spec/version", "/status/phase", "/status/reason"];
        let fields = fields.map(|at| csv.pointer(at).and_then(Value::as_str).unwrap_or("-"));
        fields.join(" ")
    };
    all.iter().map(show).collect()
}

fn versions(sim: &Sim) -> Vec<String> {
    sim.operator_versions().into_values().collect()
}

/// Why each operator was updated, or its workloads.
fn causes(sim: &Sim) -> Vec<Cause> {
    let mut all = sim.disruptions();
    all.retain(|one| matches!(one.kind, Kind::OperatorUpdate(_) | Kind::WorkloadUpdate));
    all.into_iter().map(|one| one.cause).collect()
}
