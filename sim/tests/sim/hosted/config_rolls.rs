//! Which changes of configuration roll a pool, and what its conditions say.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{CONFIGMAPS, DEPLOYMENTS, SECRETS};

use super::support::{
    cluster, condition, hosted, managing, object, only, pass, pool, request, set, state, until,
};

const CHRONY: &str = "apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata: {name: chrony}
spec: {config: {ignition: {version: 3.2.0}}}
";
const KUBELET: &str = "apiVersion: machineconfiguration.openshift.io/v1
kind: KubeletConfig
spec: {kubeletConfig: {maxPods: 300}}
";

/// Creates or edits a ConfigMap beside the pools.
fn write(sim: &Sim, name: &str, key: &str, text: &str) {
    let data = json!({ key: text });
    let edit = |map: &mut Value| map["data"] = data.clone();
    if sim.store().modify(&CONFIGMAPS, Some("clusters"), name, edit).is_err() {
        let map = json!({ "metadata": { "name": name, "namespace": "clusters" }, "data": data });
        sim.store().create(&CONFIGMAPS, map).expect("a ConfigMap");
    }
}

async fn refer(sim: &Sim, pool: &str, field: &str, map: &str) {
    let spec = json!({ field: [{ "name": map }] });
    set(sim, &format!("nodepools/{pool}"), spec).await;
}

async fn pause(sim: &Sim, what: &str, paused: bool) {
    set(sim, what, json!({ "pausedUntil": paused.then_some("true") })).await;
}

/// The number of nodes that have rolled, after enough time for more.
async fn rolled(sim: &Sim, cluster: &str) -> usize {
    pass(sim, 30).await;
    hosted(sim).rolls(cluster).len()
}

#[tokio::test(start_paused = true)]
async fn the_content_of_a_config_map_rolls_its_pools_and_its_name_does_not() {
    for (cluster, name) in [("web", "web-a"), ("shop", "shop-a")] {
        let sim = only(cluster);
        write(&sim, "one", "config", CHRONY);
        refer(&sim, name, "config", "one").await;
        let is_updating = || state(&pool(&sim, name), "UpdatingConfig") == "True AsExpected";
        until(&sim, "the pool rolls", is_updating).await;
        assert_eq!(rolled(&sim, cluster).await, 2);
        write(&sim, "two", "config", &format!("# The same.\n---\n{CHRONY}"));
        refer(&sim, name, "config", "two").await;
        assert_eq!(rolled(&sim, cluster).await, 2);
        write(&sim, "two", "config", KUBELET);
        assert_eq!(rolled(&sim, cluster).await, 4);
        let causes = sim.disruptions().into_iter();
        let targets: BTreeSet<_> = causes.map(|one| format!("{:?}", one.cause)).collect();
        assert_eq!(targets.len(), 2, "{targets:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn fields_of_the_cluster_roll_each_pool_that_is_not_paused() {
    let global = |part: &str, value: Value| json!({ "configuration": { part: value } });
    let mirrors = json!([{ "source": "a.example.com", "mirrors": ["b.example.com"] }]);
    let blocked = json!({ "registrySources": { "blockedRegistries": ["c.example.com"] } });
    let sim = only("web");
    write(&sim, "bundle", "ca-bundle.crt", "one");
    let metadata = json!({ "name": "other", "namespace": "clusters" });
    let secret = json!({ "metadata": metadata, "data": { "id_rsa.pub": "a2V5" } });
    sim.store().create(&SECRETS, secret).unwrap();
    pause(&sim, "nodepools/web-a", true).await;
    let changes = [
        (global("image", blocked), false),
        (global("proxy", json!({ "httpProxy": "http://p" })), false),
        (global("proxy", json!({ "httpsProxy": "http://p" })), true),
        (global("proxy", json!({ "httpsProxy": "http://q" })), true),
        (json!({ "imageContentSources": mirrors }), true),
        (json!({ "pullSecret": { "name": "other" } }), true),
        (json!({ "sshKey": { "name": "other" } }), true),
        (json!({ "additionalTrustBundle": { "name": "bundle" } }), true),
    ];
    for (before, (change, is_shown)) in changes.into_iter().enumerate() {
        set(&sim, "hostedclusters/web", change.clone()).await;
        let mut was_shown = false;
        until(&sim, "the node rolls", || {
            was_shown |= state(&pool(&sim, "web-b"), "UpdatingConfig") == "True AsExpected";
            hosted(&sim).rolls("web").len() > before
        })
        .await;
        assert_eq!(was_shown, is_shown, "{change}");
        assert_eq!(rolled(&sim, "web").await, before + 1, "{change}");
    }
    write(&sim, "bundle", "ca-bundle.crt", "two");
    assert_eq!(rolled(&sim, "web").await, 8);

    let paused = pool(&sim, "web-a");
    assert_eq!(state(&paused, "ValidGeneratedPayload"), "False NotFound");
    request(&sim, "nodepools/web-a", "4.16.25").await;
    pause(&sim, "nodepools/web-a", false).await;
    assert_eq!(rolled(&sim, "web").await, 10);
    assert_eq!(pool(&sim, "web-a")["status"]["version"], "4.16.25");
}

#[tokio::test(start_paused = true)]
async fn bad_content_stops_the_pool_until_it_is_taken_back() {
    let sim = only("lab");
    write(&sim, "yaml", "config", "a: [");
    write(&sim, "kind", "config", "{apiVersion: v1, kind: Pod}");
    write(&sim, "twice", "config", &format!("{KUBELET}---\n{KUBELET}"));
    write(&sim, "no-key", "other", CHRONY);
    for map in ["missing", "yaml", "kind", "twice"] {
        refer(&sim, "lab-a", "config", map).await;
        pass(&sim, 1).await;
        let pool = pool(&sim, "lab-a");
        let is_current =
            |kind| condition(&pool, kind)["observedGeneration"] == pool["metadata"]["generation"];
        assert_eq!(state(&pool, "ValidMachineConfig"), "False ValidationFailed");
        assert!(is_current("ValidMachineConfig") && !is_current("UpdatingConfig"));
    }
    refer(&sim, "lab-a", "config", "no-key").await;
    assert_eq!(rolled(&sim, "lab").await, 0);
    let valid = state(&pool(&sim, "lab-a"), "ValidMachineConfig");
    assert_eq!(valid, "True AsExpected");
}

#[tokio::test(start_paused = true)]
async fn a_bad_ignition_passes_validation_and_touches_no_node() {
    for (cluster, name) in [("lab", "lab-a"), ("shop", "shop-a")] {
        let sim = only(cluster);
        write(&sim, "bad", "config", &CHRONY.replace("3.2.0", "9.0.0"));
        refer(&sim, name, "config", "bad").await;
        assert_eq!(rolled(&sim, cluster).await, 0);
        let states = ["ValidMachineConfig", "ValidGeneratedPayload"]
            .map(|kind| state(&pool(&sim, name), kind));
        assert_eq!(states, ["True AsExpected", "InvalidConfig"]);
        set(&sim, &format!("nodepools/{name}"), json!({ "config": null })).await;
        assert_eq!(rolled(&sim, cluster).await, 0);
        assert_eq!(hosted(&sim).instances(cluster).len(), 2 + usize::from(cluster == "shop"));
        assert_eq!(sim.disruptions(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn tuning_rolls_only_for_kernel_arguments() {
    let tuned = |data: &str| {
        let profile = json!([{ "name": "own", "data": data }]);
        let spec = json!({ "profile": profile, "recommend": [{ "profile": "own" }] });
        json!({ "apiVersion": "tuned.openshift.io/v1", "kind": "Tuned", "spec": spec }).to_string()
    };
    let sim = only("lab");
    write(&sim, "tuned", "config", &tuned(""));
    refer(&sim, "lab-a", "tuningConfig", "tuned").await;
    pass(&sim, 1).await;
    let valid = state(&pool(&sim, "lab-a"), "ValidTuningConfig");
    assert_eq!(valid, "False ValidationFailed");
    write(&sim, "tuned", "tuning", &tuned("[sysctl]\nvm.swappiness=1"));
    assert_eq!(rolled(&sim, "lab").await, 0);
    let huge_pages = tuned("[bootloader]\ncmdline_pages=hugepages=50");
    write(&sim, "tuned", "tuning", &huge_pages);
    assert_eq!(rolled(&sim, "lab").await, 2);
}

#[tokio::test(start_paused = true)]
async fn only_from_4_18_the_operator_tunes_a_paused_pool() {
    let profile = "{apiVersion: performance.openshift.io/v2, kind: PerformanceProfile}";
    for (operator, updating) in [(17, "False AsExpected"), (18, "True AsExpected")] {
        let mut shape = HostedShape::only("lab");
        shape.newest_supported = Some(operator);
        let sim = managing(shape);
        write(&sim, "fast", "tuning", profile);
        pause(&sim, "nodepools/lab-a", true).await;
        refer(&sim, "lab-a", "tuningConfig", "fast").await;
        pass(&sim, 5).await;
        assert_eq!(state(&pool(&sim, "lab-a"), "UpdatingConfig"), updating);
    }
}

#[tokio::test(start_paused = true)]
async fn mirrors_and_trust_bundles_pass_through_the_control_plane() {
    let sim = only("lab");
    let generation = || {
        let server = object(&sim, &DEPLOYMENTS, "clusters-lab", "openshift-apiserver");
        server["metadata"]["generation"].clone()
    };
    let before = generation();
    let change = json!({
        "additionalTrustBundle": { "name": "bundle" },
        "imageContentSources": [{ "source": "a.example.com", "mirrors": ["b.example.com"] }],
    });
    set(&sim, "hostedclusters/lab", change).await;
    assert_eq!(rolled(&sim, "lab").await, 0);
    let succeeded = state(&cluster(&sim, "lab"), "ReconciliationSucceeded");
    assert_eq!(succeeded, "False ReconciliationError");
    let message = condition(&pool(&sim, "lab-a"), "ValidMachineConfig")["message"].clone();
    assert_eq!(message, "expected 3 core ignition configs, found 2");
    write(&sim, "bundle", "ca-bundle.crt", "one");
    assert_eq!(rolled(&sim, "lab").await, 2);
    assert_ne!(generation(), before);
}
