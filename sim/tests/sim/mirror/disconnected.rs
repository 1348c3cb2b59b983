//! A disconnected cluster: what its operators and nodes do about signatures, rules and the mirror.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::disruption::{Cause, Kind};
use windlass_sim::graph::digest;
use windlass_sim::mirror::{
    MIRROR, MIRROR_COMPONENTS, MIRROR_RELEASES, Pruned, RELEASES, Registries, eus_path, signature,
};
use windlass_sim::store::resources::{CLUSTEROPERATORS, CONFIGMAPS, PODS};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, acknowledge, advance_minutes, completed, condition, condition_status, get, node,
    patch, pause, pool, prepare, release, rolled_out, send, small, start, until, version,
    with_hazard,
};

const COMPONENTS: &str = "quay.io/openshift-release-dev/ocp-v4.0-art-dev";
const CONFIG: &str = "/apis/config.openshift.io/v1";
const MANAGED: &str = "openshift-config-managed";

pub fn disconnected(add_ons: &str) -> Sim {
    start(small().with_add_ons(add_ons).expect("known names"), vec![])
}

pub fn registries(sim: &Sim) -> &Registries {
    sim.registries().expect("a disconnected cluster")
}

async fn ask_for(sim: &Sim, image: &str) {
    let desired = json!({ "version": "", "image": image });
    patch(sim, VERSION, json!({ "spec": { "desiredUpdate": desired } })).await;
}

async fn hop(sim: &Sim, to: &str) {
    ask_for(sim, &registries(sim).release(to)).await;
    until(sim, 24 * 60, to, |sim| completed(sim, to)).await;
}

/// What the version operator says five minutes later.
async fn refusal(sim: &Sim) -> String {
    advance_minutes(sim, 5).await;
    let (status, reason, message) = condition(&version(sim), "ReleaseAccepted");
    assert_eq!([status, reason], ["False", "RetrievePayload"], "{message}");
    message
}

async fn add_rule(sim: &Sim, kind: &str, name: &str, rule: Value) {
    let field = format!("image{kind}Mirrors");
    let body = json!({ "metadata": { "name": name }, "spec": { field: [rule] } });
    let path = format!("{CONFIG}/image{}mirrorsets", kind.to_lowercase());
    send(sim, Method::POST, &path, Some(body)).await;
}

fn config(sim: &Sim, name: &str) -> Value {
    pool(sim, name)["status"]["configuration"]["name"].clone()
}

#[test]
fn only_a_disconnected_cluster_has_other_digests() {
    let image = |shape: &ClusterShape| shape.update_graph().release("4.17.11").unwrap().image();
    let invented = windlass_sim::graph::Release::unlisted("4.17.11").image();
    assert_eq!(image(&small()), invented);
    let shape = small().with_add_ons("disconnected").unwrap();
    assert_ne!(image(&shape), invented);
    let path = |from: &str| -> Vec<String> {
        let hops = eus_path(&shape.clone().with_version(from));
        hops.into_iter().map(|hop| hop.version).collect()
    };
    assert_eq!(path("4.16.21"), ["4.17.11", "4.18.5"]);
    assert_eq!(path("4.22.9"), ["5.0.11", "5.1.5", "5.2.6"]);
}

#[tokio::test(start_paused = true)]
async fn the_mirror_carries_an_eus_update_by_digest() {
    let sim = disconnected("disconnected,multi-arch");
    prepare(&sim).await;
    let retrieved = condition(&version(&sim), "RetrievedUpdates");
    assert_eq!(retrieved.1, "RemoteFailed");
    hop(&sim, "4.17.11").await;
    acknowledge(&sim).await;
    hop(&sim, "4.18.5").await;
    release(&sim).await;
    assert_eq!(sim.reboot_counts()["worker-0"], 1);
}

/// upstream: signature-config-maps
#[tokio::test(start_paused = true)]
async fn only_a_good_signature_under_a_binary_key_of_a_labelled_map_counts() {
    let sim = disconnected("disconnected");
    let image = registries(&sim).release("4.16.25");
    registries(&sim).prune("4.16.25", Pruned::Signature);
    ask_for(&sim, &image).await;
    let name = digest(&image).replacen(':', "-", 1);
    let label = json!({ "release.openshift.io/verification-signatures": "" });
    let signed = |digest: &str| json!({ format!("{name}-7"): STANDARD.encode(signature(digest)) });
    let good = signed(digest(&image));
    let create = async |name: &str, labels: &Value, field: &str, data: &Value| {
        let body = json!({ "metadata": { "name": name, "labels": labels }, field: data });
        let path = format!("/api/v1/namespaces/{MANAGED}/configmaps");
        send(&sim, Method::POST, &path, Some(body)).await;
    };
    create(&name, &label, "binaryData", &json!({})).await;
    create("unlabelled", &json!({}), "binaryData", &good).await;
    create("text", &label, "data", &good).await;
    create("another", &label, "binaryData", &signed("sha256:00")).await;
    assert!(refusal(&sim).await.contains("unable to verify"));
    create("any-name", &label, "binaryData", &good).await;
    until(&sim, 5, "accepted", |sim| sim.ledger().accepted.len() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_release_that_is_unknown_or_not_mirrored_is_refused() {
    let sim = start(small(), vec![]);
    ask_for(&sim, &format!("{RELEASES}@sha256:{}", "5e".repeat(32))).await;
    assert!(refusal(&sim).await.contains("unable to verify"));

    let sim = disconnected("disconnected");
    registries(&sim).prune("4.16.25", Pruned::Release);
    let image = registries(&sim).release("4.16.25");
    let mirrored = image.replace(RELEASES, MIRROR_RELEASES);
    ask_for(&sim, &mirrored).await;
    assert!(refusal(&sim).await.contains("DeadlineExceeded"));
    registries(&sim).refill("4.16.25");
    until(&sim, 600, "the update", |sim| completed(sim, "4.16.25")).await;
    assert_eq!(version(&sim)["status"]["desired"]["image"], mirrored);
}

#[tokio::test(start_paused = true)]
async fn a_missing_part_stalls_an_accepted_update_until_it_is_back() {
    for part in [Pruned::Component, Pruned::Blob] {
        let sim = disconnected("disconnected");
        registries(&sim).prune("4.16.25", part);
        ask_for(&sim, &registries(&sim).release("4.16.25")).await;
        advance_minutes(&sim, 600).await;
        let network = get(&sim, &CLUSTEROPERATORS, None, "network");
        assert_eq!(condition(&network, "Degraded").1, "ImagePullBackOff");
        assert_eq!(condition_status(&version(&sim), "Failing"), "True");
        registries(&sim).refill("4.16.25");
        until(&sim, 600, "the update", |sim| completed(sim, "4.16.25")).await;
    }
}

/// upstream: sigstore-gate
#[tokio::test(start_paused = true)]
async fn without_sigstore_signatures_4_21_fails_after_the_point_of_no_return() {
    let sim = with_hazard(small(), 129);
    advance_minutes(&sim, 5).await;
    let gate = "ack-4.20-sigstore-in-4.21";
    assert!(get(&sim, &CONFIGMAPS, Some(MANAGED), "admin-gates")["data"][gate].is_string());
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "AdminAckRequired");
    let acks = "/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    patch(&sim, acks, json!({ "data": { gate: "true" } })).await;
    let image = registries(&sim).release("4.21.11");
    assert_eq!(registries(&sim).pull("master-0", &image), Ok(()));
    ask_for(&sim, &image).await;
    advance_minutes(&sim, 600).await;
    assert!(sim.ledger().accepted.len() == 1 && !completed(&sim, "4.21.11"));
    let why = registries(&sim).pull("master-0", &image).unwrap_err();
    assert!(why.contains("no signature exists"), "{why}");

    let connected = start(small().with_version("4.20.8"), vec![]);
    advance_minutes(&connected, 5).await;
    assert!(get(&connected, &CONFIGMAPS, Some(MANAGED), "admin-gates")["data"][gate].is_null());
}

/// upstream: mirror-rule-changes
#[tokio::test(start_paused = true)]
async fn a_rule_is_rolled_out_without_a_reboot_and_drains_only_if_unsafe() {
    let other = [format!("{MIRROR}/other")];
    let rule = |source: &str| json!({ "source": source, "mirrors": other });
    let mut blocking = rule("example.com/app");
    blocking["mirrorSourcePolicy"] = json!("NeverContactSource");
    for (kind, rule, drains) in [
        ("Digest", blocking, 0),
        ("Digest", rule(COMPONENTS), 0),
        // This source has one mirror both by digest and by tag.
        ("Digest", rule(RELEASES), 5),
        ("Tag", rule("example.com/app"), 5),
    ] {
        let sim = disconnected("disconnected");
        advance_minutes(&sim, 5).await;
        let before = config(&sim, "worker");
        add_rule(&sim, kind, "ours", rule.clone()).await;
        advance_minutes(&sim, 60).await;
        assert!(config(&sim, "worker") != before && rolled_out(&sim, "master"));
        let all = sim.disruptions();
        assert_eq!(all.len(), drains, "{rule}: {all:?}");
        assert!(
            all.iter().all(|it| it.kind == Kind::Drain && matches!(it.cause, Cause::MirrorRule(_)))
        );

        let set = format!("{CONFIG}/image{}mirrorsets/ours", kind.to_lowercase());
        send(&sim, Method::DELETE, &set, None).await;
        advance_minutes(&sim, 60).await;
        assert_eq!(config(&sim, "worker"), before);
        assert_eq!(sim.disruptions().len(), drains + 5, "a removal drains");
        assert!(sim.reboots().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn rules_with_two_policies_for_a_source_render_nothing() {
    let sim = disconnected("disconnected");
    let before = pool(&sim, "worker")["spec"]["configuration"].clone();
    let policy = "NeverContactSource";
    let rule = json!({ "source": RELEASES, "mirrors": [MIRROR], "mirrorSourcePolicy": policy });
    add_rule(&sim, "Digest", "ours", rule).await;
    advance_minutes(&sim, 10).await;
    assert_eq!(pool(&sim, "worker")["spec"]["configuration"], before);
}

#[tokio::test(start_paused = true)]
async fn a_paused_pool_gets_no_rule_and_so_stalls_the_daemon_sets() {
    let sim = with_hazard(small(), 131);
    pause(&sim, "worker", true).await;
    let rule = json!({ "source": COMPONENTS, "mirrors": [MIRROR_COMPONENTS] });
    add_rule(&sim, "Digest", "ours", rule).await;
    advance_minutes(&sim, 10).await;
    ask_for(&sim, &registries(&sim).release("4.16.25")).await;
    advance_minutes(&sim, 600).await;
    let monitoring = get(&sim, &CLUSTEROPERATORS, None, "monitoring");
    let why = condition(&monitoring, "Degraded").2;
    assert!(why.starts_with("worker-0 failed to pull"), "{why}");
    pause(&sim, "worker", false).await;
    until(&sim, 600, "the update", |sim| completed(sim, "4.16.25")).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_is_degraded_while_its_system_cannot_be_pulled() {
    let sim = disconnected("disconnected");
    pause(&sim, "worker", true).await;
    hop(&sim, "4.16.25").await;
    let set = format!("{CONFIG}/imagedigestmirrorsets/idms-release-0");
    send(&sim, Method::DELETE, &set, None).await;
    advance_minutes(&sim, 10).await;
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 60).await;
    let reasons = ["worker-0", "worker-1"].map(|name| {
        node(&sim, name)["metadata"]["annotations"]["machineconfiguration.openshift.io/reason"]
            .to_string()
    });
    assert!(reasons.concat().contains("failed to update OS"), "{reasons:?}");
    assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), "True");
}

#[tokio::test(start_paused = true)]
async fn a_pod_waits_for_its_image() {
    let sim = disconnected("stale-mirror");
    let image = registries(&sim).release("4.17.11");
    let container = json!({ "name": "release", "image": image, "command": ["true"] });
    let spec = json!({ "restartPolicy": "Never", "containers": [container] });
    let body = json!({ "metadata": { "name": "pull" }, "spec": spec });
    send(&sim, Method::POST, "/api/v1/namespaces/default/pods", Some(body)).await;
    advance_minutes(&sim, 5).await;
    let status = || get(&sim, &PODS, Some("default"), "pull")["status"].clone();
    let waiting = status()["containerStatuses"][0]["state"]["waiting"].clone();
    assert_eq!(waiting["reason"], "ImagePullBackOff");
    assert!(waiting["message"].to_string().contains("manifest unknown"));
    registries(&sim).refill("4.17.11");
    advance_minutes(&sim, 2).await;
    assert_eq!(status()["phase"], "Succeeded");
}

#[tokio::test(start_paused = true)]
async fn the_local_update_service_offers_what_it_has_scanned() {
    let sim = disconnected("stale-mirror,update-service");
    advance_minutes(&sim, 1).await;
    let offered = || version(&sim)["status"]["availableUpdates"].clone();
    assert_eq!(condition_status(&version(&sim), "RetrievedUpdates"), "True");
    registries(&sim).refill("4.16.25");
    advance_minutes(&sim, 1).await;
    assert!(offered().is_null());
    advance_minutes(&sim, 15).await;
    let image = registries(&sim).release("4.16.25");
    assert_eq!(offered()[0]["image"], image.replace(RELEASES, MIRROR_RELEASES));
    assert!(offered()[1].is_null());

    let nodes = async |query: &str| {
        let path = format!("/api/upgrades_info/v1/graph?{query}channel=stable-4.16");
        let graph = send(&sim, Method::GET, &path, None).await;
        graph["nodes"].as_array().unwrap().clone()
    };
    assert_eq!(nodes("registry=mirror&").await.len(), 2);
    assert_eq!(nodes("").await[4]["payload"], image);
}
