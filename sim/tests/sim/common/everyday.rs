//! What happens to a cluster between two maintenance windows.

use chrono::TimeDelta;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::check::paused_checks;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::Extra;

use crate::support::{
    VERSION, advance_minutes, call, completed, node, patch, pool, request_update, rolled_out,
    small, start, until,
};

const CURRENT: &str = "/metadata/annotations/machineconfiguration.openshift.io~1currentConfig";

/// upstream: oauth-token-expiry
#[tokio::test(start_paused = true)]
async fn a_token_shows_its_lifetime_and_is_refused_after_it() {
    let sim = start(small(), vec![]);
    let get = async |path: &str, token: &str| {
        call(&sim, Method::GET, path, token, &Value::Null).await.unwrap()
    };
    let token = sim.service().log_in(TimeDelta::hours(1));
    let name = "sha256~9J-Asn5jTgur5BOtWMnkAKH_cKeHhCjAcXkeXGXsH-I";
    let path = format!("/apis/oauth.openshift.io/v1/useroauthaccesstokens/{name}");
    advance_minutes(&sim, 59).await;
    assert_eq!(get(&path, &token).await.1["expiresIn"], 3600);
    advance_minutes(&sim, 2).await;
    let renewed = sim.service().log_in(TimeDelta::hours(1));
    assert_eq!(get(VERSION, &token).await.0, 401);
    assert_eq!(get(VERSION, &renewed).await.0, 200);
}

/// upstream: credentials-without-drain
#[tokio::test(start_paused = true)]
async fn a_pull_secret_or_ssh_key_costs_no_drain_and_no_reboot() {
    let sim = start(small(), vec![]);
    let config = || node(&sim, "worker-1").pointer(CURRENT).cloned();
    let first = config();
    sim.disturb(WorldFault::PullSecretChanged { when: When::default() });
    advance_minutes(&sim, 5).await;
    let second = config();
    assert_ne!(second, first);
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigs/99-worker-ssh";
    let passwd = json!({"users": [{"name": "core", "sshAuthorizedKeys": ["ssh-ed25519 AAAA"]}]});
    patch(&sim, path, json!({"spec": {"config": {"passwd": passwd}}})).await;
    advance_minutes(&sim, 5).await;
    assert_ne!(config(), second);
    assert!(rolled_out(&sim, "worker") && rolled_out(&sim, "master"));
    assert_eq!(sim.disruptions(), []);
}

/// upstream: autoscaler-order, deleted-machine-drains
#[tokio::test(start_paused = true)]
async fn nodes_are_replaced_added_and_removed() {
    let sim = start(small(), vec![]);
    let uid = || node(&sim, "worker-0")["metadata"]["uid"].clone();
    let old = uid();
    sim.disturb(WorldFault::NodeReplaced { when: When::default(), node: "worker-0".to_owned() });
    advance_minutes(&sim, 10).await;
    assert_ne!(uid(), old);
    assert!(rolled_out(&sim, "worker"));

    let when = When::default();
    sim.disturb(WorldFault::ScaledUp { when, node: "worker-0".to_owned() });
    advance_minutes(&sim, 10).await;
    assert_eq!(pool(&sim, "worker")["status"]["machineCount"], 3);
    sim.disturb(WorldFault::ScaledDown { when, node: "worker-1".to_owned() });
    let spec = || node(&sim, "worker-1")["spec"].clone();
    until(&sim, 1, "the taint", |_| spec()["taints"][0]["key"] == "ToBeDeletedByClusterAutoscaler")
        .await;
    assert!(spec()["unschedulable"].is_null());
    until(&sim, 10, "the cordon", |_| spec()["unschedulable"] == true).await;
    advance_minutes(&sim, 15).await;
    assert!(sim.ledger().lost("worker-1"));
    assert_eq!(pool(&sim, "worker")["status"]["machineCount"], 2);
}

/// upstream: aro-health-check
#[tokio::test(start_paused = true)]
async fn aro_pauses_its_health_check_only_while_the_control_plane_updates() {
    let sim = start(small().with(Extra::AroHealthCheck), vec![]);
    let is_paused = || paused_checks(sim.store()).contains("aro-machinehealthcheck");
    let path = "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/\
                machinehealthchecks/aro-machinehealthcheck";
    let pause = json!({"metadata": {"annotations": {"cluster.x-k8s.io/paused": ""}}});
    patch(&sim, path, pause).await;
    advance_minutes(&sim, 1).await;
    assert!(!is_paused());
    request_update(&sim, "4.16.25").await;
    advance_minutes(&sim, 10).await;
    assert!(is_paused());
    until(&sim, 600, "the update", |sim| completed(sim, "4.16.25")).await;
    assert!(!is_paused());
}

/// upstream: owners-need-delete
#[tokio::test(start_paused = true)]
async fn a_change_of_owners_needs_more_than_the_right_to_patch() {
    let sim = start(small(), vec![]);
    let path = "/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    let rights = || -> Vec<String> {
        let all = sim.audit().accesses().into_iter();
        all.map(|it| format!("{} {}", it.verb, it.resource)).collect()
    };
    patch(&sim, path, json!({"data": {"a": "b"}})).await;
    assert_eq!(rights(), ["patch configmaps"]);
    let owner = json!({
        "apiVersion": "batch/v1", "kind": "Job", "name": "a", "uid": "1", "blockOwnerDeletion": true,
    });
    patch(&sim, path, json!({"metadata": {"ownerReferences": [owner]}})).await;
    assert_eq!(rights(), ["delete configmaps", "patch configmaps", "update jobs.batch/finalizers"]);
}
