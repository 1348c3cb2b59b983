//! What rolls a pool besides its own spec, what holds a rollout, and what a pool may ask for.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{CAPI_MACHINES, NODES};

use super::control_plane::update;
use super::support::{
    CLUSTERS, attempt, condition, hosted, inside, managing, only, pass, pool, request, set, staged,
    state, until,
};

async fn until_updated(sim: &Sim, name: &str) {
    let is_updated = || pool(sim, name)["status"]["version"] == "4.16.25";
    until(sim, "the pool is updated", is_updated).await;
}

#[tokio::test(start_paused = true)]
async fn f103_behind_a_proxy_a_control_plane_update_rolls_each_pool_that_is_not_paused() {
    let sim = staged(103, "web");
    set(&sim, "nodepools/web-b", json!({ "pausedUntil": "true" })).await;
    update(&sim, "web", "4.16.25").await;
    pass(&sim, 30).await;
    let rolls = hosted(&sim).rolls("web");
    let pools: Vec<&str> = rolls.iter().map(|roll| &*roll.pool).collect();
    assert_eq!(pools, ["web-a", "web-a"]);

    request(&sim, "nodepools/web-b", "4.16.25").await;
    set(&sim, "nodepools/web-b", json!({ "pausedUntil": null })).await;
    until_updated(&sim, "web-b").await;
    pass(&sim, 10).await;
    assert_eq!(hosted(&sim).rolls("web").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_refused_request_rolls_the_pools_behind_a_proxy_too() {
    let mut shape = HostedShape::only("lab");
    shape.newest_supported = Some(16);
    shape.cluster_mut("lab").proxy = true;
    let sim = managing(shape);
    request(&sim, "hostedclusters/lab", "4.17.11").await;
    pass(&sim, 30).await;
    assert_eq!(hosted(&sim).rolls("lab").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn nodes_that_bypass_the_proxy_stay_through_a_control_plane_update() {
    for (private, except) in [(true, ""), (false, "a.example.com,172.31.0.0/16")] {
        let mut shape = HostedShape::only("web");
        shape.cluster_mut("web").proxy = true;
        shape.cluster_mut("web").private = private;
        let sim = managing(shape);
        let proxy = json!({ "configuration": { "proxy": { "noProxy": except } } });
        set(&sim, "hostedclusters/web", proxy).await;
        pass(&sim, 30).await;
        let before = hosted(&sim).instances("web");
        update(&sim, "web", "4.16.25").await;
        pass(&sim, 30).await;
        assert_eq!(hosted(&sim).instances("web"), before, "private {private}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_from_4_17_the_operator_exempts_the_host_of_the_api_from_the_proxy() {
    for (operator, rolls) in [(16, true), (17, false)] {
        let mut shape = HostedShape::only("lab");
        shape.newest_supported = Some(operator);
        let sim = managing(shape);
        let proxy = json!({
            "httpsProxy": "http://proxy.example.com:3128",
            "noProxy": "api.lab.example.com",
        });
        set(&sim, "hostedclusters/lab", json!({ "configuration": { "proxy": proxy } })).await;
        pass(&sim, 30).await;
        let before = hosted(&sim).instances("lab");
        update(&sim, "lab", "4.16.25").await;
        pass(&sim, 30).await;
        assert_eq!(hosted(&sim).instances("lab") != before, rolls);
    }
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_update_of_a_pool_changes_its_configuration() {
    for (sim, changes) in [(only("lab"), true), (staged(103, "lab"), false)] {
        update(&sim, "lab", "4.16.25").await;
        pass(&sim, 30).await;
        request(&sim, "nodepools/lab-a", "4.16.25").await;
        let is_true = |kind| state(&pool(&sim, "lab-a"), kind) == "True AsExpected";
        until(&sim, "the pool rolls", || is_true("UpdatingVersion")).await;
        assert_eq!(is_true("UpdatingConfig"), changes);
    }
}

#[tokio::test(start_paused = true)]
async fn f111_a_drained_machine_waits_for_its_volumes() {
    for by_timeout in [true, false] {
        let sim = staged(111, "web");
        request(&sim, "nodepools/web-a", "4.16.25").await;
        pass(&sim, 120).await;
        let machines = sim.store().list(&CAPI_MACHINES);
        let old = machines
            .iter()
            .find(|machine| machine["status"]["phase"] == "Deleting")
            .expect("a machine that is being deleted");
        assert_eq!(condition(old, "DrainingSucceeded")["status"], "True");
        assert_eq!(state(old, "VolumeDetachSucceeded"), "False WaitingForVolumeDetach");
        assert_eq!(hosted(&sim).rolls("web"), []);
        if by_timeout {
            let timeout = json!({ "nodeVolumeDetachTimeout": "5m0s" });
            set(&sim, "nodepools/web-a", timeout).await;
        } else {
            let guest = inside(&sim, "web");
            for node in guest.list(&NODES) {
                let name = node["metadata"]["name"].as_str().expect("a name");
                let detach = |node: &mut Value| node["status"]["volumesAttached"] = json!([]);
                guest.modify(&NODES, None, name, detach).expect("a node");
            }
        }
        until_updated(&sim, "web-a").await;
    }
}

#[tokio::test(start_paused = true)]
async fn kubevirt_has_no_arm64_pools_even_in_a_dry_run() {
    for (cluster, query, code) in
        [("lab", "", 422), ("lab", "?dryRun=All", 422), ("web", "?dryRun=All", 201)]
    {
        let sim = only(cluster);
        let mut new = (*pool(&sim, &format!("{cluster}-a"))).clone();
        new["metadata"] = json!({ "name": "arm" });
        new["spec"]["arch"] = json!("arm64");
        let path = format!("{CLUSTERS}/nodepools{query}");
        let reply = attempt(&sim, Method::POST, &path, new).await;
        let (status, body) = reply.expect("a reply");
        assert_eq!(status, code, "{body:#}");
        let names_rule = body["message"].to_string().contains("Arch to arm64");
        assert_eq!(names_rule, code == 422);
    }
}
