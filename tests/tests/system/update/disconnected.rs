//! Updates of a cluster that pulls from a mirror: what is missing there is known before any change,
//! and what is pruned later is known before the step that needs it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::{Request, Response, StatusCode};
use serde_json::{Value, json};
use windlass_activities::openshift::mirrored::FindMirrored;
use windlass_activities::preflight::{Check, CheckVerdict};
use windlass_activities::registry::RegistryAccess;
use windlass_activities::update::path::Hop;
use windlass_engine::control::Action;
use windlass_sim::faults::FaultScript;
use windlass_sim::graph::Release;
use windlass_sim::mirror::{
    Access, MIRROR, MIRROR_COMPONENTS, Pruned, Quirk, RELEASES, Registries, eus_path,
};
use windlass_sim::outside::OutsideServer;
use windlass_sim::store::resources::{CLUSTERVERSIONS, IMAGEDIGESTMIRRORSETS, NODES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, proofs};

const GATES: [&str; 3] = ["ack-hop-1", "ack-hop-2", "release-pool-worker"];

fn shape(version: &str, add_ons: &str) -> ClusterShape {
    let mut shape = ClusterShape::default();
    shape.pools.retain(|pool| pool.name == "worker");
    shape.pools[0].nodes = 3;
    let shape = shape.with_version(version).with_add_ons(add_ons);
    shape.expect("they exist")
}

fn by_digest(shape: &ClusterShape) -> Value {
    let hops = eus_path(shape);
    let last = &hops.last().expect("there is a path").version;
    let target = last.rsplit_once('.').expect("it is a version").0;
    // Their order does not matter.
    let images: Vec<String> = hops.iter().rev().map(Release::image).collect();
    json!({"channel": format!("eus-{target}"), "target": target, "pause_days": 14, "images": images})
}

fn stage(version: &str, add_ons: &str) -> (TestCluster, Value) {
    let shape = shape(version, add_ons);
    let input = by_digest(&shape);
    (TestCluster::new("eus-update", shape, Scenario::calm()), input)
}

fn usual() -> (TestCluster, Value) {
    stage("4.16.21", "disconnected")
}

fn registries(cluster: &TestCluster) -> &Registries {
    cluster.sim.registries().expect("it is disconnected")
}

async fn start(cluster: &TestCluster, input: &Value, gates: &[&str]) {
    let gates: Vec<String> = gates.iter().map(|gate| (*gate).to_owned()).collect();
    cluster.run(input, &gates).await;
}

async fn check(cluster: &TestCluster, input: &Value, id: &str) -> Check {
    let checks = cluster.checks(input).await.expect("there is a plan");
    let found = checks.into_iter().find(|check| check.id == id);
    found.expect("the check runs")
}

fn assert_says(check: &Check, verdict: CheckVerdict, part: &str) {
    let is_it = check.verdict == verdict && check.evidence.join("\n").contains(part);
    assert!(is_it, "not {verdict} with {part:?}: {check:?}");
}

async fn refusal(cluster: &TestCluster, input: &Value) -> String {
    let refused = cluster.checks(input).await;
    refused.expect_err("there is no plan").to_string()
}

fn assert_at(cluster: &TestCluster, gate: &str, part: &str) {
    cluster.assert_at_gate(gate);
    let question = cluster.gate_text(gate);
    assert!(question.contains(part), "{question}");
}

fn version(cluster: &TestCluster) -> Value {
    let version = cluster.sim.store().get(&CLUSTERVERSIONS, None, "version");
    (*version.expect("every cluster has one")).clone()
}

fn proof() -> Proof {
    let shape = shape("4.16.21", "disconnected");
    Proof {
        workflow: "eus-update",
        input: by_digest(&shape),
        approvals: GATES.map(str::to_owned).to_vec(),
        shape,
        hooks: Hooks::default(),
    }
}

proofs!(without_service, proof().quick_on("worker=1"), |_, _| ());

#[tokio::test(start_paused = true)]
async fn a_missing_part_of_the_last_hop_blocks_before_any_change() {
    let (cluster, input) = usual();
    let whole = check(&cluster, &input, "mirror").await;
    assert_says(&whole, CheckVerdict::Pass, "4.18.5: nodes can pull all");
    let signed = check(&cluster, &input, "release-signature").await;
    assert_says(&signed, CheckVerdict::Pass, "mirrored-release-signatures");

    let lacks = format!("4.18.5: {MIRROR_COMPONENTS} lacks");
    for (pruned, id, part) in [
        (Pruned::Signature, "release-signature", "4.18.5: no ConfigMap"),
        (Pruned::Blob, "mirror", &*format!("{lacks} blob sha256:")),
        (Pruned::Component, "mirror", &*format!("{lacks} ovn-kubernetes")),
    ] {
        registries(&cluster).refill("4.18.5");
        registries(&cluster).prune("4.18.5", pruned);
        assert_says(&check(&cluster, &input, id).await, CheckVerdict::Block, part);
    }
    start(&cluster, &input, &GATES).await;
    let ending = cluster.ending();
    assert!(matches!(&ending, RunOutcome::Failed(why) if why.contains(&lacks)), "{ending:?}");
    assert_eq!(cluster.changes(), [""; 0]);
}

/// upstream: sigstore-scopes, sigstore-of-instance, sigstore-gate
#[tokio::test(start_paused = true)]
async fn sigstore_signatures_are_needed_where_the_payload_says_so() {
    let (cluster, mut input) = stage("4.20.8", "disconnected,multi-arch");
    let hops = eus_path(&shape("4.20.8", "disconnected,multi-arch"));
    let [first, second] = [0, 1].map(|hop| hops[hop].version.as_str());
    for (version, pruned, verdict, part) in [
        (first, Pruned::Sigstore, CheckVerdict::Block, "signature of the release image"),
        (second, Pruned::ComponentSigstore, CheckVerdict::Block, "signature of ovn-kubernetes"),
        (first, Pruned::ComponentSigstore, CheckVerdict::Pass, "can pull all"),
    ] {
        registries(&cluster).prune(version, pruned);
        assert_says(&check(&cluster, &input, "mirror").await, verdict, part);
        registries(&cluster).refill(version);
    }
    registries(&cluster).prune(second, Pruned::Sigstore);
    input["terms"] =
        json!({"accepted_checks": [{"check": "mirror", "reason": "a test", "by": "ana"}]});
    start(&cluster, &input, &[]).await;
    assert_at(&cluster, "ack-hop-1", &format!("{second}: NOT all of it"));
    let evidence = format!("Checked: {first}: every sigstore signature that nodes verify is in");
    assert_at(&cluster, "ack-hop-1", &evidence);
}

#[tokio::test(start_paused = true)]
async fn each_repository_of_a_payload_needs_a_rule() {
    let (cluster, input) = stage("4.22.9", "disconnected");
    let drop_rule = |set: &mut Value| {
        let rules = set["spec"]["imageDigestMirrors"].as_array_mut().unwrap();
        rules.retain(|rule| !rule["source"].to_string().contains("v5.0"));
    };
    let store = cluster.sim.store();
    store.modify(&IMAGEDIGESTMIRRORSETS, None, "idms-release-0", drop_rule).unwrap();
    let lacks = "no mirror rule covers quay.io/openshift-release-dev/ocp-v5.0-art-dev";
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::Block, lacks);
}

#[tokio::test(start_paused = true)]
async fn what_is_pruned_while_the_run_waits_is_asked_for_before_it_is_needed() {
    let (cluster, mut input) = usual();
    input["terms"] = json!({"windows": {
        "zone": "UTC",
        "slots": [{"days": ["mon", "wed", "fri"], "from": "00:00", "until": "24:00"}],
    }});
    let mirror = registries(&cluster);
    let at_start = version(&cluster);
    start(&cluster, &input, &["ack-hop-1"]).await;
    assert_at(&cluster, "ack-hop-2", "4.18.5");

    mirror.prune("4.18.5", Pruned::Blob);
    cluster.approve("ack-hop-2").await.unwrap();
    assert_at(&cluster, "retry-mirror-before-hop-2", "of ovn-kubernetes");
    assert_eq!(version(&cluster)["spec"]["desiredUpdate"]["version"], "4.17.11");

    mirror.refill("4.18.5");
    mirror.set_access(MIRROR, Access::Unreachable);
    cluster.approve("retry-mirror-before-hop-2").await.unwrap();
    assert_at(&cluster, "mirror-unread-hop-2", "can't be reached");

    mirror.set_access(MIRROR, Access::Open);
    cluster.approve("mirror-unread-hop-2").await.unwrap();
    mirror.prune("4.18.5", Pruned::Component);
    cluster.approve("release-pool-worker").await.unwrap();
    assert_at(&cluster, "retry-mirror-before-pool-worker", "lacks ovn-kubernetes");
    assert!(!cluster.sim.reboots().iter().any(|it| it.node.starts_with("worker")));

    mirror.refill("4.18.5");
    cluster.approve("retry-mirror-before-pool-worker").await.unwrap();
    cluster.assert_completed();
    assert_eq!(version(&cluster)["spec"]["channel"], at_start["spec"]["channel"]);
    let used = cluster.sim.audit().accesses();
    crate::rbac::assert_granted("eus-update --with secrets", &used);
}

/// upstream: release-payload
#[tokio::test(start_paused = true)]
async fn hops_are_judged_by_their_payloads() {
    let (cluster, mut input) = stage("4.16.21", "stale-mirror");
    let mirror = registries(&cluster);
    assert!(refusal(&cluster, &input).await.contains("it is not in mirror."));

    for version in ["4.17.11", "4.17.12", "4.18.5"] {
        mirror.refill(version);
    }
    input["images"] = json!([mirror.release("4.18.5")]);
    let why = refusal(&cluster, &input).await;
    assert!(why.contains("needs one release of 4.17 and one of 4.18"), "{why}");

    input["images"] = json!([mirror.release("4.17.12"), mirror.release("4.18.5")]);
    let why = refusal(&cluster, &input).await;
    assert!(why.contains("4.18.5 supports no update from 4.17.12"), "{why}");
    input["terms"] = json!({"accepted_risks": ["NoUpdatePath"]});
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
}

fn one_hop() -> (TestCluster, Value) {
    let shape = shape("4.16.21", "disconnected");
    let input = json!({"wanted": {"digest": eus_path(&shape)[0].image()}, "pause_days": 14});
    (TestCluster::new("cluster-update", shape, Scenario::calm()), input)
}

#[tokio::test(start_paused = true)]
async fn a_minor_update_by_digest_gets_the_checks_of_one() {
    let (cluster, input) = one_hop();
    let acknowledgements = check(&cluster, &input, "acknowledgements").await;
    assert_ne!(acknowledgements.evidence, ["a patch release needs none"]);
    start(&cluster, &input, &GATES).await;
    cluster.assert_completed();
    assert_eq!(version(&cluster)["spec"]["desiredUpdate"]["version"], "4.17.11");
}

#[tokio::test(start_paused = true)]
async fn a_mirror_that_cannot_be_read_blocks_only_if_its_login_was_named() {
    let (cluster, input) = one_hop();
    let mut named = input.clone();
    named["terms"] = json!({"registry": {"auth_file": "pull-secret.json"}});
    for (access, why) in [
        (Access::Denied, "this machine has no login for"),
        (Access::Unreachable, "can't be reached from this machine"),
    ] {
        registries(&cluster).set_access(MIRROR, access);
        assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::NotChecked, why);
        assert_says(&check(&cluster, &named, "mirror").await, CheckVerdict::Block, why);
    }
    start(&cluster, &input, &GATES).await;
    cluster.assert_completed();
}

/// Adds a byte to each answer whose address has this part.
struct Altering(Arc<dyn OutsideServer>, &'static str);

impl OutsideServer for Altering {
    fn is_act(&self, request: &Request<String>) -> bool {
        self.0.is_act(request)
    }

    fn answer(&self, request: &Request<String>) -> Option<Response<Vec<u8>>> {
        let mut response = self.0.answer(request)?;
        let is_altered = request.uri().path().contains(self.1);
        response.body_mut().extend(is_altered.then_some(b' '));
        Some(response)
    }
}

#[tokio::test(start_paused = true)]
async fn what_has_another_digest_is_refused() {
    let (cluster, input) = usual();
    let service = cluster.sim.service();
    let host = MIRROR.split(':').next().unwrap();
    let honest = service.outside().server(host).unwrap();
    for part in ["/manifests/", "/blobs/"] {
        service.outside().serve(host, Arc::new(Altering(honest.clone(), part)));
        let why = refusal(&cluster, &input).await;
        assert!(why.contains("is damaged: it has another digest"), "{why}");
    }
}

/// Refuses the first two requests.
struct Busy(Arc<dyn OutsideServer>, AtomicUsize);

impl OutsideServer for Busy {
    fn is_act(&self, request: &Request<String>) -> bool {
        self.0.is_act(request)
    }

    fn answer(&self, request: &Request<String>) -> Option<Response<Vec<u8>>> {
        let mut response = self.0.answer(request)?;
        match self.1.fetch_add(1, Ordering::Relaxed) {
            0 => *response.status_mut() = StatusCode::TOO_MANY_REQUESTS,
            1 => *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
            _ => {}
        }
        Some(response)
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_mirror_is_asked_again_after_a_pause() {
    let (cluster, input) = usual();
    let service = cluster.sim.service();
    let host = MIRROR.split(':').next().unwrap();
    let busy = Busy(service.outside().server(host).unwrap(), AtomicUsize::new(0));
    service.outside().serve(host, Arc::new(busy));
    let began = tokio::time::Instant::now();
    let found = check(&cluster, &input, "mirror").await;
    assert_says(&found, CheckVerdict::Pass, "can pull all");
    assert!(began.elapsed().as_secs() >= 5);
}

/// upstream: payload-architecture
#[tokio::test(start_paused = true)]
async fn a_release_must_have_the_architecture_of_the_cluster() {
    let (cluster, input) = usual();
    let to_arm = |node: &mut Value| node["status"]["nodeInfo"]["architecture"] = json!("arm64");
    cluster.sim.store().modify(&NODES, None, "worker-1", to_arm).unwrap();
    let why = refusal(&cluster, &input).await;
    assert!(why.contains("for amd64, but the cluster is multi"), "{why}");

    let (cluster, mut input) = stage("4.16.21", "disconnected,multi-arch");
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
    let to_single = |it: &mut Value| {
        let said = it["status"].to_string().replace("Multi", "amd64");
        it["status"] = serde_json::from_str(&said).unwrap();
    };
    let store = cluster.sim.store();
    store.modify(&CLUSTERVERSIONS, None, "version", to_single).unwrap();
    let why = refusal(&cluster, &input).await;
    assert!(why.contains("--accept-risk BecomesMultiArch"), "{why}");
    input["terms"] = json!({"accepted_risks": ["BecomesMultiArch"]});
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
}

fn forbid_list(cluster: &TestCluster, resource: &str, namespace: Option<&str>) {
    let on = json!({"verbs": ["list"], "resource": resource, "namespace": namespace});
    let script = json!({"api": [{"on": on, "effect": "forbidden"}]});
    let script: FaultScript = serde_json::from_value(script).expect("it is a script");
    cluster.sim.faults().add(script);
}

/// Keep the file while the input is used.
fn add_graph(cluster: &TestCluster, input: &mut Value) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new().expect("a file can be made");
    let channel = input["channel"].as_str().expect("it has a channel");
    let graph = cluster.sim.update_document(channel).to_string();
    std::fs::write(&file, graph).expect("it can be written");
    input["terms"]["graphs"] = json!([file.path()]);
    file
}

#[tokio::test(start_paused = true)]
async fn signatures_that_cannot_be_listed_are_not_checked() {
    let (cluster, input) = usual();
    forbid_list(&cluster, "configmaps", Some("openshift-config-managed"));
    let found = check(&cluster, &input, "release-signature").await;
    assert_says(&found, CheckVerdict::NotChecked, "signature of 4.18.5");
}

#[tokio::test(start_paused = true)]
async fn rules_that_cannot_be_read_are_no_evidence() {
    let (cluster, mut input) = stage("4.20.8", "disconnected");
    let _graph = add_graph(&cluster, &mut input);
    forbid_list(&cluster, "imagedigestmirrorsets*", None);
    let found = check(&cluster, &input, "release-signature").await;
    assert_says(&found, CheckVerdict::Pass, "mirrored-release-signatures");
    start(&cluster, &input, &[]).await;
    assert_at(&cluster, "ack-hop-1", "not check this: the mirror rules");
}

#[tokio::test(start_paused = true)]
async fn a_saved_graph_names_the_digests_and_stays_in_the_command_that_continues() {
    let (cluster, mut input) = usual();
    let graph = add_graph(&cluster, &mut input);
    let mirror = registries(&cluster);
    mirror.set_access(MIRROR, Access::Unreachable);
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
    let mut risky = input.clone();
    risky["images"] = json!([mirror.release("4.17.10"), mirror.release("4.18.5")]);
    let why = refusal(&cluster, &risky).await;
    assert!(why.contains("--accept-risk MonitoringConfigReset"), "{why}");

    mirror.set_access(MIRROR, Access::Open);
    input["terms"]["registry"] = json!({"auth_file": "auth.json", "ca_file": "ca.pem"});
    start(&cluster, &input, &["ack-hop-1"]).await;
    let gate = "ack-hop-2".to_owned();
    cluster.send(Action::Reject { gate }).unwrap().unwrap();
    cluster.resume(None).await.unwrap();
    let why = cluster.assert_failed();
    let files = format!(
        "--graph {} --registry-auth auth.json --registry-ca ca.pem",
        graph.path().display()
    );
    let command = windlass_history::run::recorded::split_continuation(&why).1;
    assert!(command.is_some_and(|it| it.ends_with(&files)), "{why}");
}

#[tokio::test(start_paused = true)]
async fn a_hop_that_is_not_pinned_does_not_pass() {
    let (cluster, _) = usual();
    let first = json!({"version": "4.17.11", "image": registries(&cluster).release("4.17.11")});
    let hops = json!([{"minor": "4.17", "release": first}, {"minor": "4.18"}]);
    let hops: Vec<Hop> = serde_json::from_value(hops).unwrap();
    for (ca_file, verdict) in
        [(None, CheckVerdict::NotChecked), (Some("ca.pem".to_owned()), CheckVerdict::Block)]
    {
        let auth_file = None;
        let find = FindMirrored::of(&hops, &RegistryAccess { auth_file, ca_file });
        let checks = cluster.run_alone(find, drop).await.unwrap().findings.checks;
        assert_says(&checks[0], verdict, "4.18 is not pinned");
        assert_says(&checks[1], CheckVerdict::NotChecked, "4.18 is not pinned");
    }
}

/// upstream: mirror-rules
#[tokio::test(start_paused = true)]
async fn a_closer_rule_by_tag_hides_the_mirror_until_it_has_one_by_digest() {
    let (cluster, mut input) = usual();
    let _graph = add_graph(&cluster, &mut input);
    let rename = |from: &str, to: &str| {
        let edit = |set: &mut Value| {
            let mut rules = set["spec"]["imageDigestMirrors"].as_array_mut().unwrap().iter_mut();
            rules.find(|it| it["source"] == from).unwrap()["source"] = json!(to);
        };
        let store = cluster.sim.store();
        store.modify(&IMAGEDIGESTMIRRORSETS, None, "idms-release-0", edit).unwrap();
    };
    rename(RELEASES, "quay.io/openshift-release-dev");
    let advice = format!("add the source {RELEASES} to an ImageDigestMirrorSet");
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::Block, &advice);
    rename("quay.io/openshift-release-dev", RELEASES);
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::Pass, "can pull all");

    forbid_list(&cluster, "imagetagmirrorsets*", None);
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::NotChecked, "rules by tag");
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
}

async fn assert_is_read_with(quirk: Quirk) {
    let (cluster, input) = usual();
    registries(&cluster).add_quirk(MIRROR, quirk);
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::Pass, "can pull all");
    registries(&cluster).prune("4.18.5", Pruned::Blob);
    assert_says(&check(&cluster, &input, "mirror").await, CheckVerdict::Block, "lacks blob");
}

/// upstream: registry-proxy-cache
#[tokio::test(start_paused = true)]
async fn a_proxy_cache_has_the_blobs_that_it_serves() {
    assert_is_read_with(Quirk::BlobsOnlyByGet).await;
}

#[tokio::test(start_paused = true)]
async fn a_token_is_not_requested_as_a_manifest() {
    assert_is_read_with(Quirk::TokensOnlyAsJson).await;
}
