//! In-place updates that don't do what their pool says.

use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::NODES;

use super::pools::until_at;
use super::support::{hosted, inside, managing, only, pass, pool, request, state, until};
use crate::support::patch;

async fn allow_evictions(sim: &Sim, pods: usize) {
    let budget =
        "/hosted/clusters/shop/apis/policy/v1/namespaces/store/poddisruptionbudgets/checkout";
    patch(sim, budget, json!({ "spec": { "maxUnavailable": pods } })).await;
}

/// The values of a machine config annotation, on the nodes that have it.
fn noted(sim: &Sim, key: &str) -> Vec<String> {
    let key = format!("machineconfiguration.openshift.io/{key}");
    let nodes = inside(sim, "shop").list(&NODES);
    let values = nodes.iter().filter_map(|node| node["metadata"]["annotations"][&key].as_str());
    values.map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn going_back_changes_no_node_and_a_chosen_one_reboots_into_what_was_withdrawn() {
    let sim = only("shop");
    request(&sim, "nodepools/shop-a", "4.16.25").await;
    until(&sim, "a node is drained", || noted(&sim, "lastAppliedDrain").len() == 1).await;
    allow_evictions(&sim, 0).await;
    pass(&sim, 10).await;
    let withdrawn = noted(&sim, "desiredConfig");
    request(&sim, "nodepools/shop-a", "4.16.21").await;
    pass(&sim, 10).await;
    assert_eq!(hosted(&sim).rolls("shop").len(), 1);

    allow_evictions(&sim, 1).await;
    pass(&sim, 10).await;
    assert_eq!(hosted(&sim).rolls("shop").len(), 2);
    assert_eq!(noted(&sim, "currentConfig"), withdrawn);
    assert_eq!(state(&pool(&sim, "shop-a"), "UpdatingVersion"), "False AsExpected");

    request(&sim, "nodepools/shop-a", "4.16.23").await;
    until_at(&sim, "shop-a", "4.16.23").await;
    assert_eq!(hosted(&sim).rolls("shop").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn the_upgrader_may_take_a_node_too_many() {
    for (overshoots, taken) in [(false, 1), (true, 2)] {
        let mut shape = HostedShape::only("shop");
        shape.cluster_mut("shop").pools[0].overshoots = overshoots;
        let sim = managing(shape);
        request(&sim, "nodepools/shop-a", "4.16.25").await;
        until(&sim, "a node is taken", || !noted(&sim, "state").is_empty()).await;
        assert_eq!(noted(&sim, "state"), vec!["Working"; taken]);
        until_at(&sim, "shop-a", "4.16.25").await;
    }
}
