//! A node that is off: its pods, commands on it, and its return.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use windlass_sim::store::resources::PODS;
use windlass_sim::{ClusterShape, Sim, hazards};

use crate::support::{
    advance_minutes, condition_status, exec_on_host, get, node, pause, send, small, start,
    switch_off, switch_on, with_hazard,
};

const NODE: &str = "worker-1";
const DEFAULT_PODS: &str = "/api/v1/namespaces/default/pods";

/// A cluster without a health check, with the pod `early` on [`NODE`].
async fn bare_metal() -> Sim {
    let shape = ClusterShape { health_check_minutes: None, ..small() };
    let sim = start(shape, vec![]);
    bind_pod(&sim, "early").await;
    advance_minutes(&sim, 1).await;
    sim
}

async fn bind_pod(sim: &Sim, name: &str) {
    let spec = json!({
        "nodeName": NODE,
        "restartPolicy": "Never",
        "containers": [{ "name": "main", "image": "main" }],
    });
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec });
    send(sim, Method::POST, DEFAULT_PODS, Some(pod)).await;
}

fn pod(sim: &Sim, name: &str) -> Value {
    get(sim, &PODS, Some("default"), name)
}

fn is_terminating(sim: &Sim, name: &str) -> bool {
    pod(sim, name)["metadata"]["deletionTimestamp"].is_string()
}

/// upstream: silent-node
#[tokio::test(start_paused = true)]
async fn its_pods_stay_terminating_until_a_person_acts() {
    for way_out in ["force", "delete the node", "switch on"] {
        let sim = bare_metal().await;
        switch_off(&sim, NODE);
        advance_minutes(&sim, 5).await;
        assert_eq!(condition_status(&node(&sim, NODE), "Ready"), "Unknown");
        assert_eq!(condition_status(&pod(&sim, "early"), "Ready"), "False");
        assert!(!is_terminating(&sim, "early"));
        advance_minutes(&sim, 1).await;
        assert!(is_terminating(&sim, "early"));
        bind_pod(&sim, "late").await;
        advance_minutes(&sim, 60).await;
        assert!(is_terminating(&sim, "early"));
        assert_eq!(pod(&sim, "late")["status"]["phase"], "Pending");
        if way_out == "switch on" {
            switch_on(&sim, NODE);
        } else {
            let path = match way_out {
                "force" => format!("{DEFAULT_PODS}/early?gracePeriodSeconds=0"),
                _ => format!("/api/v1/nodes/{NODE}"),
            };
            send(&sim, Method::DELETE, &path, None).await;
        }
        advance_minutes(&sim, 10).await;
        let left = sim.store().get(&PODS, Some("default"), "early");
        assert_eq!(left, None, "{way_out}");
    }
}

/// Catches: the pod ends, because its Node still says that it is ready.
#[tokio::test(start_paused = true)]
async fn a_pod_that_is_deleted_in_the_grace_period_stays_too() {
    let sim = bare_metal().await;
    switch_off(&sim, NODE);
    let path = format!("{DEFAULT_PODS}/early?gracePeriodSeconds=5");
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 10).await;
    assert!(is_terminating(&sim, "early"));
    assert_eq!(condition_status(&pod(&sim, "early"), "Ready"), "False");
}

/// upstream: exec-on-silent-node
#[tokio::test(start_paused = true)]
async fn a_command_hangs_at_first_and_later_fails_within_seconds() {
    let sim = bare_metal().await;
    assert_eq!(exec_on_host(&sim, NODE).await, "Success");
    switch_off(&sim, NODE);
    sim.clock().sleep(Duration::from_secs(1)).await;
    for (seconds, cause) in [(30, "i/o timeout"), (3, "connect: no route to host")] {
        let began = sim.clock().now();
        let outcome = exec_on_host(&sim, NODE).await;
        assert_eq!((sim.clock().now() - began).num_seconds(), seconds);
        let start = "Internal error occurred: error sending request: Post \"https://";
        assert!(outcome.starts_with(start), "{outcome}");
        assert!(outcome.ends_with(&format!(":10250: {cause}")), "{outcome}");
    }
}

#[tokio::test(start_paused = true)]
async fn it_comes_back_with_a_new_boot_that_has_ended_its_bare_pods() {
    let sim = bare_metal().await;
    let boot = || node(&sim, NODE)["status"]["nodeInfo"]["bootID"].clone();
    let before = boot();
    switch_off(&sim, NODE);
    switch_on(&sim, NODE);
    advance_minutes(&sim, 10).await;
    assert_eq!(condition_status(&node(&sim, NODE), "Ready"), "True");
    assert_ne!(boot(), before);
    assert!(matches!(&sim.reboots()[..], [only] if only.scripted));
    assert_eq!(pod(&sim, "early")["status"]["phase"], "Failed");
    assert_eq!(exec_on_host(&sim, NODE).await, "Success");
}

#[tokio::test(start_paused = true)]
async fn a_fault_can_wait_for_the_first_change_of_a_client() {
    let sim = with_hazard(small(), 139);
    let ready = || condition_status(&node(&sim, NODE), "Ready");
    bind_pod(&sim, "look").await;
    advance_minutes(&sim, 30).await;
    assert_eq!(ready(), "True");
    pause(&sim, "worker", true).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(ready(), "Unknown");
}

#[test]
fn each_hazard_names_a_node_of_its_cluster() {
    for hazard in hazards::NODE_OFF {
        let mut shape = ClusterShape::default();
        (hazard.apply)(&mut shape);
        let scenario = (hazard.scenario)().resolved(&shape);
        assert!(scenario.is_ok(), "F{}: {scenario:?}", hazard.number);
    }
}
