//! A paused pool in image mode.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::disruption::Kind;
use windlass_sim::store::resources::{MACHINECONFIGS, MACHINEOSBUILDS, MACHINEOSCONFIGS};

use super::choices::{add_config, counts, shape};
use super::pools::target;
use crate::support::{
    advance_minutes, choose, condition_status, disturb, get, noted_on, patch, pause, pool,
    rolled_out, send, start, until,
};

const API: &str = "/apis/machineconfiguration.openshift.io/v1";
const NODE: &str = "worker-0";

async fn paused(version: &str) -> Sim {
    let shape = shape(version, "worker=1").with_add_ons("image-mode");
    let sim = start(shape.unwrap(), vec![]);
    pause(&sim, "worker", true).await;
    sim
}

fn image(sim: &Sim) -> Value {
    get(sim, &MACHINEOSCONFIGS, None, "worker")["status"]["currentImagePullSpec"].clone()
}

/// The build for the pool's target; null if there is none.
fn build(sim: &Sim) -> Value {
    let mut builds = sim.store().list(&MACHINEOSBUILDS).into_iter();
    let found = builds.find(|it| it["spec"]["machineConfig"]["name"] == target(sim, "worker"));
    found.map_or(Value::Null, |it| (*it).clone())
}

async fn retarget(sim: &Sim) {
    let old = target(sim, "worker");
    add_config(sim);
    until(sim, 2, "the target", |sim| target(sim, "worker") != old).await;
}

async fn rebuild(sim: &Sim) {
    let annotations = json!({"machineconfiguration.openshift.io/rebuild": ""});
    let body = json!({"metadata": {"annotations": annotations}});
    patch(sim, &format!("{API}/machineosconfigs/worker"), body).await;
}

fn drains(sim: &Sim) -> usize {
    let all = sim.disruptions().into_iter();
    all.filter(|it| it.kind == Kind::Drain).count()
}

/// upstream: image-lags-behind-target
#[tokio::test(start_paused = true)]
async fn a_node_that_is_chosen_before_the_build_needs_a_second_drain() {
    let sim = paused("4.22.9").await;
    disturb(&sim, json!({"kind": "builds-delayed", "minutes": 90}));
    let old = image(&sim);
    retarget(&sim).await;
    choose(&sim, NODE, "worker", image(&sim)).await;
    advance_minutes(&sim, 80).await;
    assert_eq!((build(&sim), &image(&sim)), (Value::Null, &old));
    assert_eq!(noted_on(&sim, NODE, "currentConfig"), target(&sim, "worker"));
    assert_eq!(noted_on(&sim, NODE, "currentImage"), old);
    assert_eq!(counts(&sim), [0, 0, 0]);
    advance_minutes(&sim, 40).await;
    let built = build(&sim);
    assert_eq!(condition_status(&built, "Succeeded"), "True");
    assert_eq!(built["spec"]["machineOSConfig"]["name"], "worker");
    assert_eq!(built["status"]["digestedImagePushSpec"], image(&sim));
    assert_eq!((counts(&sim), drains(&sim)), ([0, 0, 0], 1));
    choose(&sim, NODE, "worker", image(&sim)).await;
    until(&sim, 60, "the image", |sim| rolled_out(sim, "worker")).await;
    assert_eq!(drains(&sim), 2);
}

/// upstream: image-lags-behind-target
#[tokio::test(start_paused = true)]
async fn a_pool_that_goes_back_gets_its_old_image_without_a_build() {
    let sim = paused("4.20.8").await;
    let old = image(&sim);
    retarget(&sim).await;
    assert_eq!(build(&sim), Value::Null);
    until(&sim, 20, "the build", |sim| image(sim) != old).await;
    let configs = sim.store().list(&MACHINECONFIGS);
    let mut names = configs.iter().filter_map(|it| it["metadata"]["name"].as_str());
    let added = names.find(|name| name.contains("-added-")).unwrap();
    let path = format!("{API}/machineconfigs/{added}");
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 2).await;
    assert_eq!((image(&sim), counts(&sim)), (old, [1, 0, 0]));
}

#[tokio::test(start_paused = true)]
async fn a_rebuild_gives_the_same_target_another_image() {
    let sim = paused("4.20.8").await;
    for _ in 0..2 {
        let old = image(&sim);
        rebuild(&sim).await;
        until(&sim, 20, "the build", |sim| image(sim) != old).await;
    }
    assert_eq!(counts(&sim), [0, 0, 0]);
}

/// upstream: failed-build
#[tokio::test(start_paused = true)]
async fn a_failed_build_holds_even_an_open_pool_until_it_is_rebuilt() {
    for (version, degraded) in [("4.19.9", "False"), ("4.20.8", "True")] {
        let sim = paused(version).await;
        disturb(&sim, json!({"kind": "builds-fail", "minutes": 30}));
        let old = image(&sim);
        retarget(&sim).await;
        pause(&sim, "worker", false).await;
        advance_minutes(&sim, 120).await;
        assert_eq!(condition_status(&build(&sim), "Failed"), "True");
        assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), degraded);
        assert_eq!((image(&sim), drains(&sim)), (old, 0));
        rebuild(&sim).await;
        until(&sim, 90, "the image", |sim| rolled_out(sim, "worker")).await;
        assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), "False");
    }
}

/// upstream: daemon-obeys-annotations
#[tokio::test(start_paused = true)]
async fn a_node_leaves_image_mode_when_its_desired_image_is_removed() {
    let sim = paused("4.20.8").await;
    let path = format!("{API}/machineosconfigs/worker");
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 60).await;
    assert_eq!((build(&sim), counts(&sim)), (Value::Null, [0, 0, 0]));
    choose(&sim, NODE, "worker", Value::Null).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(noted_on(&sim, NODE, "currentImage"), "");
    assert_eq!((counts(&sim), sim.reboots().len()), ([1, 0, 0], 1));
}
