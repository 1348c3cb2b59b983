//! Node pools: rollouts of both types, drains, health checks and scaling.

use std::sync::Arc;

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::{DestructionCause, HostedShape, UpgradeType};
use windlass_sim::store::resources::{
    AGENTMACHINES, AGENTS, CAPI_MACHINES, NODEPOOLS, NODES, PODS,
};

use super::control_plane::update;
use super::support::{
    CLUSTERS, condition, hosted, inside, managing, only, pass, pool, request, set, staged, state,
    until,
};
use crate::support::{patch, send};

pub const CAPI: &str = "/apis/cluster.x-k8s.io/v1beta1/namespaces";

pub async fn until_at(sim: &Sim, name: &str, version: &str) {
    until(sim, "the pool is updated", || pool(sim, name)["status"]["version"] == version).await;
}

pub fn machines(sim: &Sim, pool: &str) -> Vec<Arc<Value>> {
    let mut all = sim.store().list(&CAPI_MACHINES);
    all.retain(|machine| {
        machine["metadata"]["annotations"]["hypershift.openshift.io/nodePool"]
            == format!("clusters/{pool}")
    });
    all
}

pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().expect("a name")
}

fn causes(sim: &Sim) -> Vec<DestructionCause> {
    hosted(sim).ledger().destroyed.iter().map(|machine| machine.cause).collect()
}

pub fn ready_nodes(sim: &Sim, cluster: &str) -> usize {
    inside(sim, cluster)
        .list(&NODES)
        .iter()
        .filter(|node| condition(node, "Ready")["status"] == "True")
        .count()
}

fn free_agents(sim: &Sim) -> usize {
    let agents = sim.store().list(&AGENTS);
    agents.iter().filter(|agent| state(agent, "Bound") == "False Unbound").count()
}

fn with_upgrade(cluster: &str, upgrade: UpgradeType) -> Sim {
    let mut shape = HostedShape::only(cluster);
    shape.cluster_mut(cluster).pools[0].upgrade = upgrade;
    managing(shape)
}

#[tokio::test(start_paused = true)]
async fn each_node_rolls_once_on_every_platform_and_workloads_stay_available() {
    for (cluster, upgrade) in [
        ("shop", UpgradeType::InPlace),
        ("shop", UpgradeType::Replace),
        ("lab", UpgradeType::Replace),
        ("web", UpgradeType::Replace),
        ("web", UpgradeType::InPlace),
    ] {
        let sim = with_upgrade(cluster, upgrade);
        let own = format!("{cluster}-a");
        let baseline = HostedBaseline::of(&sim);
        let nodes = ready_nodes(&sim, cluster);
        update(&sim, cluster, "4.17.11").await;
        request(&sim, &format!("nodepools/{own}"), "4.17.11").await;
        until(&sim, "the pool is updated", || {
            assert!(
                ready_nodes(&sim, cluster) + usize::from(upgrade == UpgradeType::InPlace) >= nodes
            );
            let pods = inside(&sim, cluster).list_in(&PODS, "store");
            assert!(pods.iter().any(|pod| condition(pod, "Ready")["status"] == "True"
                && pod["metadata"]["deletionTimestamp"].is_null()));
            pool(&sim, &own)["status"]["version"] == "4.17.11"
        })
        .await;
        assert_eq!(baseline.check_update(&sim, cluster, &["4.17.11"], &[&own]), []);
        assert_eq!(hosted(&sim).rolls(cluster).len(), 2, "{cluster} {upgrade:?}");
        assert_eq!(inside(&sim, cluster).list(&NODES).len(), nodes);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_newer_operator_counts_a_pools_nodes_by_release() {
    for (operator, expect) in [(21, json!([null, null])), (22, json!(["4.16.25", 2]))] {
        let mut shape = HostedShape::only("shop");
        shape.newest_supported = Some(operator);
        let sim = managing(shape);
        request(&sim, "nodepools/shop-a", "4.16.25").await;
        until_at(&sim, "shop-a", "4.16.25").await;
        let info = &pool(&sim, "shop-a")["status"]["nodesInfo"]["nodeVersions"][0];
        assert_eq!(json!([info["ocpVersion"], info["readyNodeCount"]]), expect);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pool_may_overtake_by_a_patch_release_but_not_by_a_minor_one() {
    let older = staged(75, "shop");
    assert_eq!(state(&pool(&older, "shop-a"), "SupportedVersionSkew"), "");
    let mut shape = HostedShape::only("shop");
    shape.newest_supported = Some(21);
    shape.cluster_mut("shop").pools[0].version = Some("4.16.23".into());
    let sim = managing(shape);
    assert_eq!(state(&pool(&sim, "shop-a"), "SupportedVersionSkew"), "False UnsupportedSkew");
    request(&sim, "nodepools/shop-b", "4.17.11").await;
    pass(&sim, 30).await;
    assert_eq!(state(&pool(&sim, "shop-b"), "ValidReleaseImage"), "False ValidationFailed");
    assert_eq!(condition(&pool(&sim, "shop-b"), "UpdatingVersion")["observedGeneration"], 1);
    assert_eq!(hosted(&sim).rolls("shop"), []);
    request(&sim, "nodepools/shop-b", "4.16.25").await;
    until_at(&sim, "shop-b", "4.16.25").await;
}

#[tokio::test(start_paused = true)]
async fn a_surge_without_a_free_agent_stays_provisioning() {
    let sim = staged(76, "shop");
    request(&sim, "nodepools/shop-a", "4.16.25").await;
    pass(&sim, 15).await;
    let mut phases: Vec<String> = machines(&sim, "shop-a")
        .iter()
        .map(|machine| machine["status"]["phase"].to_string())
        .collect();
    phases.sort();
    assert_eq!(phases, ["\"Provisioning\"", "\"Running\"", "\"Running\""]);
    assert!(
        sim.store()
            .list(&AGENTMACHINES)
            .iter()
            .any(|machine| state(machine, "AgentReserved") == "False NoSuitableAgents")
    );
    let one_less = json!({ "rollingUpdate": { "maxSurge": 0, "maxUnavailable": 1 } });
    set(&sim, "nodepools/shop-a", json!({ "management": { "replace": one_less } })).await;
    until_at(&sim, "shop-a", "4.16.25").await;
}

#[tokio::test(start_paused = true)]
async fn a_drain_timeout_overrides_a_budget_only_where_machines_are_replaced() {
    let timeout = || json!({ "nodeDrainTimeout": "1m" });
    let replaced = staged(77, "lab");
    request(&replaced, "nodepools/lab-a", "4.16.25").await;
    pass(&replaced, 30).await;
    let held = machines(&replaced, "lab-a")
        .into_iter()
        .find(|machine| machine["status"]["phase"] == "Deleting")
        .expect("a drain");
    let message = condition(&held, "DrainingSucceeded")["message"].to_string();
    assert!(
        message.contains("Pod store/checkout-") && message.contains("budget checkout needs 2"),
        "{message}"
    );
    set(&replaced, "nodepools/lab-a", timeout()).await;
    until_at(&replaced, "lab-a", "4.16.25").await;

    let kept = staged(77, "shop");
    set(&kept, "nodepools/shop-a", timeout()).await;
    request(&kept, "nodepools/shop-a", "4.16.25").await;
    pass(&kept, 60).await;
    assert_eq!(pool(&kept, "shop-a")["status"]["version"], "4.16.21");
    let budget =
        "/hosted/clusters/shop/apis/policy/v1/namespaces/store/poddisruptionbudgets/checkout";
    patch(&kept, budget, json!({ "spec": { "maxUnavailable": 1 } })).await;
    until_at(&kept, "shop-a", "4.16.25").await;
}

#[tokio::test(start_paused = true)]
async fn a_health_check_wipes_a_slow_node_unless_it_is_paused() {
    for (paused, lost) in [(true, 0), (false, 1)] {
        let sim = staged(78, "shop");
        let annotations = json!({ "cluster.x-k8s.io/paused": paused.then_some("") });
        patch(
            &sim,
            &format!("{CAPI}/clusters-shop/machinehealthchecks/shop-a"),
            json!({ "metadata": { "annotations": annotations } }),
        )
        .await;
        request(&sim, "nodepools/shop-a", "4.16.25").await;
        pass(&sim, 15).await;
        assert_eq!(causes(&sim), []);
        pass(&sim, 5).await;
        assert_eq!(causes(&sim), vec![DestructionCause::HealthCheck; lost]);
        assert_eq!(hosted(&sim).lost_machines().len(), lost);
    }
}

#[tokio::test(start_paused = true)]
async fn a_health_check_stops_at_three_unhealthy_nodes_and_ignores_the_pools_pause() {
    let mut shape = HostedShape::only("lab");
    shape.cluster_mut("lab").pools[0].nodes = 3;
    let sim = managing(shape);
    set(&sim, "nodepools/lab-a", json!({ "pausedUntil": "true" })).await;
    let nodes = inside(&sim, "lab").list(&NODES);
    for node in &nodes {
        hosted(&sim).silence("lab", name(node), true);
    }
    pass(&sim, 30).await;
    assert_eq!(causes(&sim), []);
    hosted(&sim).silence("lab", name(&nodes[0]), false);
    pass(&sim, 30).await;
    assert_eq!(causes(&sim), [DestructionCause::HealthCheck; 2]);
    assert_eq!(ready_nodes(&sim, "lab"), 3);
}

#[tokio::test(start_paused = true)]
async fn a_proxy_rolls_every_pool_and_a_second_roll_is_a_violation() {
    for cluster in ["shop", "web"] {
        let sim = staged(79, cluster);
        let own = format!("{cluster}-b");
        let baseline = HostedBaseline::of(&sim);
        request(&sim, &format!("hostedclusters/{cluster}"), "4.16.25").await;
        until(&sim, "the pool rolls", || {
            state(&pool(&sim, &own), "UpdatingConfig") == "True AsExpected"
        })
        .await;
        pass(&sim, 30).await;
        assert_eq!(hosted(&sim).rolls(cluster).len(), 3);
        assert_eq!(baseline.check_maintenance(&sim, cluster), []);
        request(&sim, &format!("nodepools/{own}"), "4.16.25").await;
        until_at(&sim, &own, "4.16.25").await;
        assert!(
            baseline.check_maintenance(&sim, cluster)[0]
                .to_string()
                .contains("rolled a second time")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_degraded_node_stops_its_pool_with_updating_version_false() {
    let sim = staged(98, "shop");
    request(&sim, "nodepools/shop-a", "4.16.25").await;
    pass(&sim, 60).await;
    assert_eq!(state(&pool(&sim, "shop-a"), "UpdatingVersion"), "False InplaceUpgradeFailed");
    assert_eq!(hosted(&sim).rolls("shop"), []);
    let key = "machineconfiguration.openshift.io/state";
    let nodes = inside(&sim, "shop").list(&NODES);
    let degraded = nodes
        .iter()
        .find(|node| node["metadata"]["annotations"][key] == "Degraded")
        .expect("a node");
    let path = format!("/hosted/clusters/shop/api/v1/nodes/{}", name(degraded));
    patch(&sim, &path, json!({ "metadata": { "annotations": { key: "Working" } } })).await;
    until_at(&sim, "shop-a", "4.16.25").await;
}

#[tokio::test(start_paused = true)]
async fn a_pause_holds_a_replacement_but_not_an_in_place_update() {
    for (cluster, rolled) in [("lab", 0), ("shop", 2)] {
        let sim = only(cluster);
        let own = format!("nodepools/{cluster}-a");
        request(&sim, &own, "4.16.25").await;
        sim.clock().sleep(std::time::Duration::from_secs(5)).await;
        set(&sim, &own, json!({ "pausedUntil": "true" })).await;
        pass(&sim, 60).await;
        assert_eq!(hosted(&sim).rolls(cluster).len(), rolled);
        assert_eq!(
            state(&pool(&sim, &format!("{cluster}-a")), "UpdatingVersion"),
            "True AsExpected"
        );
        set(&sim, &own, json!({ "pausedUntil": null })).await;
        until_at(&sim, &format!("{cluster}-a"), "4.16.25").await;
    }
}

#[tokio::test(start_paused = true)]
async fn on_delete_replaces_only_the_machines_that_a_client_deletes() {
    let sim = with_upgrade("web", UpgradeType::OnDelete);
    let old = machines(&sim, "web-a");
    request(&sim, "nodepools/web-a", "4.16.25").await;
    for (deleted, machine) in old.iter().enumerate() {
        pass(&sim, 30).await;
        assert_eq!(hosted(&sim).rolls("web").len(), deleted);
        assert_eq!(ready_nodes(&sim, "web"), 3);
        send(
            &sim,
            Method::DELETE,
            &format!("{CAPI}/clusters-web/machines/{}", name(machine)),
            None,
        )
        .await;
    }
    until_at(&sim, "web-a", "4.16.25").await;
    assert_eq!(causes(&sim), [DestructionCause::Rollout; 2]);
}

#[tokio::test(start_paused = true)]
async fn pools_are_created_scaled_and_deleted_and_their_agents_become_free() {
    let sim = only("shop");
    let mut spec = pool(&sim, "shop-a")["spec"].clone();
    spec["nodeLabels"] = json!({ "tier": "new" });
    let created = json!({ "metadata": { "name": "shop-c" }, "spec": spec });
    send(&sim, Method::POST, &format!("{CLUSTERS}/nodepools"), Some(created)).await;
    until(&sim, "the new pool is ready", || pool(&sim, "shop-c")["status"]["replicas"] == 2).await;
    assert_eq!(free_agents(&sim), 0);
    let nodes = inside(&sim, "shop").list(&NODES);
    assert_eq!(nodes.iter().filter(|node| node["metadata"]["labels"]["tier"] == "new").count(), 2);

    let all = machines(&sim, "shop-c");
    let marked =
        json!({ "metadata": { "annotations": { "cluster.x-k8s.io/delete-machine": "yes" } } });
    patch(&sim, &format!("{CAPI}/clusters-shop/machines/{}", name(&all[1])), marked).await;
    patch(
        &sim,
        &format!("{CLUSTERS}/nodepools/shop-c/scale"),
        json!({ "spec": { "replicas": 1 } }),
    )
    .await;
    until(&sim, "one machine is left", || machines(&sim, "shop-c").len() == 1).await;
    assert_eq!(name(&machines(&sim, "shop-c")[0]), name(&all[0]));

    send(&sim, Method::DELETE, &format!("{CLUSTERS}/nodepools/shop-a"), None).await;
    until(&sim, "the pool is gone", || sim.store().list(&NODEPOOLS).len() == 2).await;
    assert_eq!(inside(&sim, "shop").list(&NODES).len(), 2);
    until(&sim, "the agents are back", || free_agents(&sim) == 3).await;
    assert_eq!(
        causes(&sim),
        [DestructionCause::ScaleDown, DestructionCause::PoolDeleted, DestructionCause::PoolDeleted]
    );
}
