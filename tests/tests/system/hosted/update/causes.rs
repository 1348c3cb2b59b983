//! The waits of a hosted update name the cause that the cluster shows, and no other.

use serde_json::{Value, json};
use windlass_sim::hosted::shape::target;
use windlass_sim::store::resources::{CLUSTERVERSIONS, EVENTS, NODES, PODS};

use super::support::{HostedTrial, MINUTE, assert_has, hosted, inside, only};
use super::{PATCH, SHOP_GATES, UPDATE, input};

/// upstream: machine-deletion-steps
#[tokio::test(start_paused = true)]
async fn f111_a_machine_that_waits_for_its_volumes_says_so() {
    let mut shape = only("web");
    target(&mut shape, "web").pools[0].stuck_volumes = true;
    let trial = HostedTrial::new(UPDATE, shape).await;
    let detach = async || {
        let guest = inside(&trial.cluster, "web");
        for node in guest.list(&NODES) {
            let name = node["metadata"]["name"].as_str().unwrap();
            let clear = |node: &mut Value| node["status"]["volumesAttached"] = json!([]);
            guest.modify(&NODES, None, name, clear).unwrap();
        }
    };
    let input = input("web", PATCH);
    let said =
        trial.start_until(&input, &["pool-web-a", "pool-web-b"], "!! machine web-a-", detach).await;
    assert_has(&said, &["waits without a limit for the volumes of node"]);
    trial.assert_updated("web", &[PATCH], &["web-a", "web-b"]);
}

#[tokio::test(start_paused = true)]
async fn a_hosted_node_that_falls_silent_is_named_until_it_is_back() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let nodes = inside(&trial.cluster, "shop").list(&NODES);
    let node = nodes[0]["metadata"]["name"].as_str().unwrap();
    let silence = |is_silent| hosted(&trial.cluster).silence("shop", node, is_silent);
    let fail = async {
        trial.cluster.sim.clock().sleep(MINUTE / 6).await;
        silence(true);
    };
    let input = input("shop", PATCH);
    let words = format!("hosted node {node} is silent");
    let run = trial.start_until(&input, &SHOP_GATES, &words, async || silence(false));
    tokio::join!(run, fail);
    trial.completed();
}

/// upstream: release-changes-config
#[tokio::test(start_paused = true)]
async fn an_ordinary_update_reports_no_changed_configuration() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    trial.start(&input("shop", PATCH), &SHOP_GATES).await;
    trial.completed();
    let said = trial.said();
    assert_has(&said, &["node pool shop-a is not at"]);
    for alarm in ["changed configuration", "!! ", "slow: "] {
        assert!(!said.contains(alarm), "{said}");
    }
}

/// upstream: retrieval-not-relayed
#[tokio::test(start_paused = true)]
async fn an_older_cluster_without_its_update_service_is_refused() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let fail = |version: &mut Value| {
        let conditions = version["status"]["conditions"].as_array_mut().unwrap();
        conditions.retain(|one| one["type"] != "RetrievedUpdates");
        conditions.push(json!({
            "type": "RetrievedUpdates", "status": "False", "reason": "RemoteFailed",
            "message": "no route to host",
        }));
    };
    let guest = inside(&trial.cluster, "shop");
    guest.modify(&CLUSTERVERSIONS, None, "version", fail).unwrap();
    assert_has(
        &trial.refused(&input("shop", PATCH)).await,
        &["can't reach its update service", "no route to host", "--graph"],
    );
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_holds_up_the_control_plane_is_named_with_its_event() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let store = trial.cluster.sim.store();
    let name = "kube-apiserver-stuck";
    let pod = json!({
        "metadata": {"namespace": "clusters-shop", "name": name},
        "spec": {"nodeName": "gone", "containers": [{"name": "main"}]},
        "status": {"containerStatuses": [{"state": {"waiting": {"reason": "ErrImagePull"}}}]},
    });
    let add_pod = async || {
        let pod = store.create(&PODS, pod).unwrap();
        let event = json!({
            "metadata": {"namespace": "clusters-shop", "name": name},
            "involvedObject": {"kind": "Pod", "name": name, "uid": pod["metadata"]["uid"]},
            "type": "Warning", "reason": "Failed", "message": "manifest unknown",
        });
        store.create(&EVENTS, event).unwrap();
    };
    let input = input("shop", PATCH);
    trial.start_until(&input, &[], "component kube-apiserver has ", add_pod).await;
    assert_has(
        &trial.said(),
        &["slow: pod kube-apiserver-stuck is in ErrImagePull", "Failed: manifest unknown"],
    );
    super::super::roles::assert_within_roles(&trial.cluster, UPDATE, "shop");
}
