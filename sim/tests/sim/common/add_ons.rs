//! Cluster add-ons and their behavior during a drain.

use serde_json::{Value, json};
use windlass_sim::shape::AddOns;
use windlass_sim::store::resources::{
    MACHINEOSCONFIGS, PDBS, PODS, POSTGRESQLCLUSTERS, VIRTUALMACHINEINSTANCEMIGRATIONS,
    VIRTUALMACHINEINSTANCES,
};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    advance_minutes, condition, condition_status, get, node, patch, pool, rolled_out, send, start,
    until,
};

fn with(names: &str) -> Sim {
    start(ClusterShape::default().with_add_ons(names).expect("known names"), vec![])
}

fn annotation(object: &Value, key: &str) -> Value {
    object["metadata"]["annotations"][format!("machineconfiguration.openshift.io/{key}")].clone()
}

/// Adds a machine config, so that every worker drains and reboots.
async fn change_workers(sim: &Sim) {
    let config = json!({
        "metadata": {
            "name": "99-worker-more",
            "labels": { "machineconfiguration.openshift.io/role": "worker" },
        },
        "spec": {
            "config": {
                "ignition": { "version": "3.4.0" },
                "storage": { "files": [{ "path": "/etc/more" }] },
            },
        },
    });
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigs";
    send(sim, http::Method::POST, path, Some(config)).await;
    advance_minutes(sim, 2).await;
}

/// upstream: windows-nodes-unmanaged
#[tokio::test(start_paused = true)]
async fn windows_nodes_are_in_no_pool() {
    let sim = with("windows");
    change_workers(&sim).await;
    until(&sim, 24 * 60, "the workers", |sim| rolled_out(sim, "worker")).await;
    let windows = node(&sim, "win-0");
    assert_eq!(
        (condition_status(&windows, "Ready"), annotation(&windows, "state")),
        ("True".to_owned(), Value::Null)
    );
    assert_eq!(pool(&sim, "worker")["status"]["machineCount"], 4);
    assert_eq!(sim.reboot_counts()["win-0"], 0);
}

/// upstream: image-mode-by-pool-name
#[tokio::test(start_paused = true)]
async fn a_node_that_leaves_its_pool_loses_the_pools_image_by_a_reboot() {
    let sim = with("image-mode");
    advance_minutes(&sim, 30).await;
    assert!(sim.reboots().is_empty(), "nothing to do at the start");
    let image = annotation(&node(&sim, "worker-0"), "currentImage");
    assert!(image.as_str().is_some_and(|image| image.contains("@sha256:")), "{image}");
    let selector = json!({
        "matchExpressions": [{
            "key": "machineconfiguration.openshift.io/role",
            "operator": "In",
            "values": ["worker"],
        }],
    });
    let wave = json!({ "metadata": { "name": "wave" }, "spec": { "machineConfigSelector": selector,
        "nodeSelector": { "matchLabels": { "node-role.kubernetes.io/wave": "" } } } });
    send(
        &sim,
        http::Method::POST,
        "/apis/machineconfiguration.openshift.io/v1/machineconfigpools",
        Some(wave),
    )
    .await;
    advance_minutes(&sim, 2).await;
    patch(
        &sim,
        "/api/v1/nodes/worker-0",
        json!({ "metadata": { "labels": { "node-role.kubernetes.io/wave": "" } } }),
    )
    .await;
    until(&sim, 120, "the plain image", |sim| {
        let node = node(sim, "worker-0");
        annotation(&node, "currentImage").is_null() && annotation(&node, "state") == "Done"
    })
    .await;
    assert_eq!(sim.reboot_counts()["worker-0"], 1);
}

/// upstream: image-mode-by-pool-name
/// upstream: image-mode-build-under-way
#[tokio::test(start_paused = true)]
async fn a_changed_image_is_built_while_its_pool_is_paused_and_rolls_out_later() {
    // A new machine would boot once more, into the image.
    let shape = ClusterShape { health_check_minutes: None, ..ClusterShape::default() };
    let sim = start(shape.with_add_ons("image-mode").expect("a known name"), vec![]);
    let before =
        get(&sim, &MACHINEOSCONFIGS, None, "worker")["status"]["currentImagePullSpec"].clone();
    let worker = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
    patch(&sim, worker, json!({ "spec": { "paused": true } })).await;
    let file = json!({
        "spec": {
            "containerFile": [{ "content": "FROM configs AS final\nRUN dnf install -y htop\n" }],
        },
    });
    patch(&sim, "/apis/machineconfiguration.openshift.io/v1/machineosconfigs/worker", file).await;
    let status = || get(&sim, &MACHINEOSCONFIGS, None, "worker")["status"].clone();
    advance_minutes(&sim, 2).await;
    assert_eq!(status()["observedGeneration"], 1);
    advance_minutes(&sim, 28).await;
    assert_eq!(status()["observedGeneration"], 2);
    assert!(status()["machineOSBuild"].is_null(), "only from 4.21");
    let after = status()["currentImagePullSpec"].clone();
    assert!(after != before && sim.reboots().is_empty());
    patch(&sim, worker, json!({ "spec": { "paused": false } })).await;
    until(&sim, 24 * 60, "the new image", |sim| {
        (0..4).all(|i| annotation(&node(sim, &format!("worker-{i}")), "currentImage") == after)
    })
    .await;
    let nodes: Vec<String> = sim.reboots().into_iter().map(|reboot| reboot.node).collect();
    assert_eq!(
        nodes.len(),
        4,
        "the rendered config is the same, and every node reboots once: {nodes:?}"
    );
}

/// upstream: migratable-vm-budget
#[tokio::test(start_paused = true)]
async fn a_drain_moves_virtual_machines() {
    let sim = with("virtual-machines");
    advance_minutes(&sim, 2).await;
    let budget = sim
        .store()
        .list(&PDBS)
        .into_iter()
        .find(|b| b["metadata"]["namespace"] == "machines")
        .expect("a budget");
    assert_eq!(budget["status"]["disruptionsAllowed"], 0);
    let home = |sim: &Sim| {
        get(sim, &VIRTUALMACHINEINSTANCES, Some("machines"), "vm-0")["status"]["nodeName"].clone()
    };
    let before = home(&sim);
    change_workers(&sim).await;
    until(&sim, 24 * 60, "the workers", |sim| rolled_out(sim, "worker")).await;
    assert!(home(&sim) != before || sim.store().list(&VIRTUALMACHINEINSTANCEMIGRATIONS).len() > 2);
    assert_eq!(
        sim.store().list(&PODS).iter().filter(|p| p["metadata"]["namespace"] == "machines").count(),
        2
    );
}

/// upstream: database-operator-budget
#[tokio::test(start_paused = true)]
async fn a_drain_makes_another_instance_the_primary() {
    let sim = with("databases");
    change_workers(&sim).await;
    let primary = |sim: &Sim| {
        get(sim, &POSTGRESQLCLUSTERS, Some("databases"), "orders-0")["status"]["currentPrimary"]
            .clone()
    };
    until(&sim, 24 * 60, "another primary", |sim| primary(sim) != "orders-0-1").await;
    until(&sim, 24 * 60, "the workers", |sim| rolled_out(sim, "worker")).await;
    advance_minutes(&sim, 2).await;
    assert_eq!(
        sim.store()
            .list(&PODS)
            .iter()
            .filter(|p| p["metadata"]["namespace"] == "databases")
            .count(),
        3
    );
}

/// upstream: pdb-sync-failed
#[tokio::test(start_paused = true)]
async fn a_budget_whose_pods_cannot_be_counted_allows_no_eviction() {
    let sim = start(
        ClusterShape {
            add_ons: AddOns { unsynced_budgets: 1, ..AddOns::default() },
            ..ClusterShape::default()
        },
        vec![],
    );
    advance_minutes(&sim, 2).await;
    let budget = get(&sim, &PDBS, Some("reports"), "nightly-0");
    let (status, reason, message) = condition(&budget, "DisruptionAllowed");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "SyncFailed"), "{message}");
    assert_eq!(budget["status"]["disruptionsAllowed"], 0);
}

/// upstream: node-health-check-pause
#[tokio::test(start_paused = true)]
async fn newer_node_health_checks_spare_nodes_that_are_updated() {
    for (version, spares) in [("0.9.0", false), ("0.10.0", true)] {
        let stuck = serde_json::from_value(
            json!({ "kind": "node-stuck", "node": "worker/0", "minutes": 25 }),
        )
        .expect("a fault");
        let sim = start(ClusterShape::default().with_node_health_checks(version), vec![stuck]);
        change_workers(&sim).await;
        until(&sim, 24 * 60, "the workers", |sim| rolled_out(sim, "worker")).await;
        assert_eq!(sim.ledger().remediations.is_empty(), spares, "{version}");
    }
}
