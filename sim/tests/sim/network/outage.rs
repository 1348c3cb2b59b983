//! Multus and admission webhooks, from the switch to the reboots.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::shape::NetworkPlugin::Sdn;
use windlass_sim::shape::PoolShape;
use windlass_sim::store::resources::{DAEMONSETS, SERVICES, WEBHOOKS};

use crate::network::{arm, prepare, small, switch};
use crate::support::{advance_minutes, call, exec_on_host, get, start};

async fn prepared(version: &str) -> Sim {
    let mut shape = small(Sdn, version);
    shape.pools.push(PoolShape::new("infra", 0));
    shape.workloads_per_node = 0;
    let sim = start(shape, vec![]);
    prepare(&sim).await;
    sim
}

/// upstream: multus-only-restarts
#[tokio::test(start_paused = true)]
async fn from_4_14_multus_restarts_and_does_not_roll() {
    for (version, generation) in [("4.13.21", 2), ("4.14.21", 1)] {
        let sim = prepared(version).await;
        let multus = || get(&sim, &DAEMONSETS, Some("openshift-multus"), "multus");
        switch(&sim).await;
        sim.clock().sleep(std::time::Duration::from_secs(5)).await;
        assert_eq!(multus()["metadata"]["generation"], generation);
        assert_ne!(multus()["status"]["numberAvailable"], 5);
        advance_minutes(&sim, 10).await;
        assert_eq!(multus()["status"]["numberAvailable"], 5);
    }
}

/// Serves a webhook with these fields from the routers' pods, in place of any earlier one.
fn guard(sim: &Sim, mut hook: Value) {
    hook["name"] = json!("policy.example.com");
    hook["clientConfig"] =
        json!({ "service": { "namespace": "openshift-ingress", "name": "policy" } });
    let change = |configuration: &mut Value| configuration["webhooks"] = json!([hook]);
    let changed = sim.store().modify(&WEBHOOKS, None, "policy", change);
    changed.expect("the configuration is there");
}

fn rule(operation: &str, resource: &str) -> Value {
    json!([{
        "operations": [operation],
        "apiGroups": ["*"],
        "apiVersions": ["*"],
        "resources": [resource],
    }])
}

/// Whether a webhook fails an `exec`, and the creation of a Lease.
async fn failures(sim: &Sim) -> (bool, bool) {
    let path = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": { "generateName": "lease-" },
    });
    let answer = call(sim, Method::POST, path, "", &lease).await;
    let (code, body) = answer.expect("an answer");
    let failure = "failed calling webhook \"policy.example.com\"";
    let message = body["message"].as_str().unwrap_or_default();
    assert!(code == 201 || message.contains(failure), "{body}");
    (exec_on_host(sim, "master-0").await != "Success", code != 201)
}

/// upstream: webhook-in-the-outage
#[tokio::test(start_paused = true)]
async fn a_webhook_in_pods_fails_until_their_nodes_have_rebooted() {
    let sim = prepared("4.16.21").await;
    let service = json!({
        "metadata": { "namespace": "openshift-ingress", "name": "policy" },
        "spec": { "selector": { "app": "router-default" } },
    });
    sim.store().create(&SERVICES, service).expect("a Service");
    let empty = json!({ "metadata": { "name": "policy" } });
    sim.store().create(&WEBHOOKS, empty).expect("a webhook");
    let all = || rule("*", "*/*");
    guard(&sim, json!({ "rules": all() }));
    assert_eq!(failures(&sim).await, (false, false));
    switch(&sim).await;
    let default = json!({ "matchLabels": { "kubernetes.io/metadata.name": "default" } });
    for (hook, expected) in [
        (json!({ "rules": rule("CONNECT", "pods/exec") }), (true, false)),
        (json!({ "rules": rule("CREATE", "pods/exec") }), (false, false)),
        (json!({ "rules": rule("*", "*") }), (false, true)),
        (json!({ "rules": all(), "failurePolicy": "Ignore" }), (false, false)),
        (json!({ "rules": all(), "namespaceSelector": default }), (false, true)),
        (json!({ "rules": all(), "objectSelector": default }), (false, false)),
        (json!({ "rules": all() }), (true, true)),
    ] {
        guard(&sim, hook.clone());
        assert_eq!(failures(&sim).await, expected, "{hook}");
    }
    for node in ["worker-0", "worker-1"] {
        arm(&sim, node, 1).await;
    }
    advance_minutes(&sim, 20).await;
    assert_eq!(failures(&sim).await, (false, false));
}
