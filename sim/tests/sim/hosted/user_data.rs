//! Paused pools whose new machines can't boot.

use http::Method;
use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::hosted::{HostedShape, UpgradeType};

use super::pools::{CAPI, machines, name, ready_nodes};
use super::support::{managing, pass, pool, request, set};
use crate::support::{patch, send};

const POOL: &str = "nodepools/web-a";

/// An `OnDelete` pool that is paused with a new release.
async fn held() -> Sim {
    let mut shape = HostedShape::only("web");
    let pool = &mut shape.cluster_mut("web").pools[0];
    pool.upgrade = UpgradeType::OnDelete;
    pool.auto_repair = false;
    let sim = managing(shape);
    set(&sim, POOL, json!({ "pausedUntil": "true" })).await;
    request(&sim, POOL, "4.16.25").await;
    pass(&sim, 1).await;
    sim
}

/// Deletes a machine in this phase, and leaves time for its successor.
async fn delete_one(sim: &Sim, phase: &str) {
    let all = machines(sim, "web-a");
    let machine = all.iter().find(|one| one["status"]["phase"] == phase).expect("a machine");
    let path = format!("{CAPI}/clusters-web/machines/{}", name(machine));
    send(sim, Method::DELETE, &path, None).await;
    pass(sim, 10).await;
}

async fn unpause(sim: &Sim) {
    set(sim, POOL, json!({ "pausedUntil": null })).await;
    pass(sim, 10).await;
}

/// upstream: paused-pool-loses-user-data
#[tokio::test(start_paused = true)]
async fn after_a_night_a_lost_machine_stays_lost_and_the_pool_still_counts_it() {
    let sim = held().await;
    delete_one(&sim, "Running").await;
    assert_eq!(ready_nodes(&sim, "web"), 3);

    pass(&sim, 330).await;
    delete_one(&sim, "Running").await;
    assert_eq!(ready_nodes(&sim, "web"), 2);
    assert_eq!(pool(&sim, "web-a")["status"]["replicas"], 2);

    unpause(&sim).await;
    assert_eq!(pool(&sim, "web-a")["status"]["replicas"], 1);
    delete_one(&sim, "Provisioning").await;
    assert_eq!(ready_nodes(&sim, "web"), 3);
}

#[tokio::test(start_paused = true)]
async fn a_new_operator_deletes_the_user_data_and_only_an_unpaused_pool_gets_it_back() {
    let sim = held().await;
    let operator = "/apis/apps/v1/namespaces/hypershift/deployments/operator";
    for replicas in [0, 2] {
        patch(&sim, operator, json!({ "spec": { "replicas": replicas } })).await;
        pass(&sim, 2).await;
    }
    request(&sim, POOL, "4.16.21").await;
    delete_one(&sim, "Running").await;
    assert_eq!(ready_nodes(&sim, "web"), 2);
    unpause(&sim).await;
    assert_eq!(ready_nodes(&sim, "web"), 3);
}
