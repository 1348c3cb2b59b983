//! `release-mirror` between simulated registries. Disks are tested with the real `oc`.

use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_engine::{Event, RunEnd};
use windlass_sim::mirror::{Access, MIRROR, MIRROR_RELEASES, Pruned, RELEASES, Registries};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    CONFIGMAPS, IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS, IMAGETAGMIRRORSETS,
    KUBELETCONFIGS, MACHINECONFIGPOOLS,
};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, TestCluster, proofs};
use windlass_workflows::RELEASE_MIRROR;
use windlass_workflows::mirror::MirrorReport;

use crate::shapes::quick;

const OURS: &str = "windlass-releases";
/// The cluster has rules for the top of the mirror only.
pub(super) const ELSEWHERE: &str = "/other";

pub(crate) fn shape(add_ons: &str) -> ClusterShape {
    let add_ons = format!("stale-mirror{add_ons}");
    ClusterShape::default().with_add_ons(&add_ons).expect("known add-ons")
}

pub(crate) fn input(path: &str) -> Value {
    json!({
        "terms": {},
        "releases": {"path": {"to": {"minor": "4.18"}}},
        "to": {"registry": format!("{MIRROR}{path}")},
    })
}

/// With fewer nodes and pods for a new rule to drain.
fn small_shape(add_ons: &str) -> ClusterShape {
    ClusterShape { pools: quick().pools, workloads_per_node: 0, ..shape(add_ons) }
}

pub(super) fn stale(add_ons: &str) -> TestCluster {
    TestCluster::new(RELEASE_MIRROR, small_shape(add_ons), Scenario::calm())
}

fn registries(cluster: &TestCluster) -> &Registries {
    cluster.sim.registries().expect("it is disconnected")
}

/// One release, which is quicker.
fn by_digest(cluster: &TestCluster, path: &str) -> Value {
    let mut input = input(path);
    input["releases"] = json!({"images": [registries(cluster).release("4.17.11")]});
    input
}

async fn start(cluster: &TestCluster, input: &Value) {
    cluster.run(input, &[]).await;
}

fn report(cluster: &TestCluster) -> MirrorReport {
    match cluster.state().and_then(|state| state.ended) {
        Some(RunEnd::Completed(output)) => output.to().expect("a report"),
        _ => panic!("{:?}: {}", cluster.ending(), cluster.last_failure()),
    }
}

fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

fn assert_no_pod(cluster: &TestCluster, what: &str) {
    let pods = cluster.effects();
    let count = |verb: &str| {
        let is_pod = |line: &&String| line.starts_with(verb) && line.contains("windlass/pods");
        pods.iter().filter(is_pod).count()
    };
    let is_on_record = cluster.state().is_some_and(|it| !it.held.is_empty());
    assert!(count("create") <= count("delete") || is_on_record, "{what}");
}

/// Without its mirrors by tag, a new rule drains no node.
pub(super) fn remove_tag_mirrors(cluster: &TestCluster) {
    let edit = |set: &mut Value| set["spec"]["imageTagMirrors"] = json!([]);
    let store = cluster.sim.store();
    store.modify(&IMAGETAGMIRRORSETS, None, "itms-release-0", edit).expect("it exists");
}

async fn settle(cluster: &TestCluster) {
    cluster.sim.clock().sleep(Duration::from_secs(7200)).await;
}

fn proof() -> Proof {
    let mut input = input(ELSEWHERE);
    input["releases"]["path"]["to"] = json!({"minor": "4.16"});
    Proof {
        workflow: RELEASE_MIRROR,
        input,
        approvals: vec!["mirror-rules".to_owned()],
        shape: small_shape(""),
        hooks: Hooks {
            after: |cluster| {
                async {
                    let tag =
                        format!("{MIRROR}{ELSEWHERE}/openshift/release-images:4.16.21-x86_64");
                    assert!(registries(cluster).has(&tag));
                    assert_no_pod(cluster, "at the end");
                }
                .boxed_local()
            },
            // Empty uploads and checks of signatures change nothing.
            effect: |effect| {
                let is_idle = effect.contains("blobs/uploads") || effect.contains("gpgv");
                (!is_idle).then(|| effect.to_owned())
            },
            ..Hooks::default()
        },
    }
}

proofs!(proofs, proof().quick(), assert_no_pod);

#[tokio::test(start_paused = true)]
async fn the_path_is_mirrored_and_the_printed_update_is_by_digest() {
    let cluster = stale("");
    let plan = cluster.plan(&input("")).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    assert_eq!(registries(&cluster).copied(), [""; 0]);
    start(&cluster, &input("")).await;
    let report = report(&cluster);
    let [first, second] = ["4.17.11", "4.18.5"].map(|it| registries(&cluster).release(it));
    assert_eq!(
        report.follow_up,
        [format!(
            "to update, run: windlass start eus-update --to 4.18 --to-image {first} --to-image \
             {second}"
        )]
    );
    assert_eq!(report.evidence.len(), 3, "{:?}", report.evidence);

    // The release image is the last of its release, and its signature comes before it.
    let copied = registries(&cluster).copied();
    let place = |tag: &str| copied.iter().rposition(|it| it.contains(tag)).unwrap();
    let digest = first.rsplit(':').next().unwrap();
    let release = place("release-images:4.17.11-x86_64");
    assert!(place("release:4.17.11-") < release);
    assert!(place(&format!("release-images:sha256-{digest}.sig")) < release);

    let store = cluster.sim.store();
    let name = format!("sha256-{digest}");
    let map = store.get(&CONFIGMAPS, Some("openshift-config-managed"), &name);
    assert!(map.unwrap()["binaryData"][format!("{name}-1")].is_string());
    assert!(store.get(&IMAGEDIGESTMIRRORSETS, None, OURS).is_none());
    assert_eq!(cluster.sim.disruptions(), []);
    assert_has(&cluster.progress_log().concat(), "iB copied");
    crate::rbac::assert_granted(RELEASE_MIRROR, &cluster.sim.audit().accesses());
}

#[tokio::test(start_paused = true)]
async fn a_second_run_copies_only_what_was_lost() {
    let cluster = stale(",multi-arch");
    let input = by_digest(&cluster, "");
    start(&cluster, &input).await;
    report(&cluster);
    let before = registries(&cluster).copied().len();
    registries(&cluster).prune("4.17.11", Pruned::Blob);
    registries(&cluster).prune("4.17.11", Pruned::Sigstore);

    let cluster = cluster.next_run(RELEASE_MIRROR);
    start(&cluster, &input).await;
    assert_has(&report(&cluster).follow_up[0], "cluster-update --to-image");
    let again = registries(&cluster).copied().split_off(before);
    assert_eq!(again.len(), 2, "{again:?}");
    assert_has(&again[0], "release:4.17.11-multi-ovn-kubernetes");
    assert!(again.iter().all(|image| registries(&cluster).has(image)));
}

/// The simulated oc takes 10 seconds for each image and signature, so the list takes several turns.
#[tokio::test(start_paused = true)]
async fn a_long_copy_returns_between_batches() {
    let cluster = stale(",multi-arch");
    start(&cluster, &by_digest(&cluster, "")).await;
    report(&cluster);
    let name = "copy-release";
    let is_turn = |event: &Event| matches!(event, Event::ActivityScheduled { activity, .. } if activity == name);
    let history = cluster.history();
    assert!(history.iter().filter(|it| is_turn(&it.event)).count() > 1);
    let mut copied = registries(&cluster).copied();
    copied.sort();
    assert!(copied.windows(2).all(|pair| pair[0] != pair[1]));
}

#[tokio::test(start_paused = true)]
async fn a_login_that_may_not_push_fails_before_the_first_copy() {
    let cluster = stale("");
    registries(&cluster).set_access(MIRROR, Access::ReadOnly);
    start(&cluster, &by_digest(&cluster, "")).await;
    let error = cluster.assert_failed();
    assert_has(&error, "--registry-auth");
    assert!(!cluster.effects().concat().contains("\"oc\""));
}

#[tokio::test(start_paused = true)]
async fn a_signature_by_another_key_blocks() {
    let cluster = stale("");
    let edit = |map: &mut Value| map["data"]["verifier-public-key-site"] = json!("no key");
    let store = cluster.sim.store();
    let namespace = Some("openshift-config-managed");
    store.modify(&CONFIGMAPS, namespace, "release-verification", edit).unwrap();
    let blockers = cluster.blockers(&by_digest(&cluster, "")).await.unwrap();
    assert_has(&blockers.concat(), "no good signature by verifier-public-key-site");
}

#[tokio::test(start_paused = true)]
async fn a_rule_that_drains_waits_for_its_gate() {
    let cluster = stale("");
    start(&cluster, &by_digest(&cluster, ELSEWHERE)).await;
    let gate = "mirror-rules";
    cluster.assert_at_gate(gate);
    assert_has(&cluster.gate_text(gate), "both by tag and by digest");
    assert_eq!(cluster.sim.disruptions(), []);
    cluster.approve(gate).await.unwrap();
    report(&cluster);
    assert_ne!(cluster.sim.disruptions(), []);
    crate::rbac::assert_granted(RELEASE_MIRROR, &cluster.sim.audit().accesses());
}

/// The three control-plane nodes are the slowest pool, with up to 27 minutes each.
#[tokio::test(start_paused = true)]
async fn a_rule_that_drains_needs_a_window_for_its_whole_rollout() {
    let shape =
        ClusterShape { platform: windlass_sim::shape::Platform::BareMetal, ..small_shape("") };
    let cluster = TestCluster::new(RELEASE_MIRROR, shape, Scenario::calm());
    for (until, fits) in [("01:25", false), ("01:35", true)] {
        let mut input = by_digest(&cluster, ELSEWHERE);
        let slot = json!({"days": ["sat"], "from": "00:00", "until": until});
        input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
        let blockers = cluster.blockers(&input).await.unwrap();
        assert_eq!(blockers.is_empty(), fits, "{blockers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn rules_are_only_added_and_a_paused_pool_blocks_them() {
    let cluster = stale("");
    remove_tag_mirrors(&cluster);
    settle(&cluster).await;
    let drained = cluster.sim.disruptions().len();
    let pause = |cluster: &TestCluster, paused: bool| {
        let edit = |pool: &mut Value| pool["spec"]["paused"] = json!(paused);
        cluster.sim.store().modify(&MACHINECONFIGPOOLS, None, "worker", edit)
    };
    pause(&cluster, true).unwrap();
    let blockers = cluster.blockers(&by_digest(&cluster, ELSEWHERE)).await;
    assert_has(&blockers.unwrap().concat(), "pool worker is paused");
    let blockers = cluster.blockers(&by_digest(&cluster, "")).await;
    assert_eq!(blockers.unwrap(), [""; 0]);
    pause(&cluster, false).unwrap();

    start(&cluster, &by_digest(&cluster, ELSEWHERE)).await;
    report(&cluster);
    let cluster = cluster.next_run(RELEASE_MIRROR);
    start(&cluster, &by_digest(&cluster, "/third")).await;
    report(&cluster);
    let ours = cluster.sim.store().get(&IMAGEDIGESTMIRRORSETS, None, OURS).unwrap();
    let rules = ours["spec"]["imageDigestMirrors"].as_array().unwrap();
    let first = rules.iter().filter(|rule| rule["source"] == RELEASES);
    assert_eq!(
        first.map(|rule| rule["mirrors"][0].clone()).collect::<Vec<_>>(),
        [ELSEWHERE, "/third"].map(|it| json!(format!("{MIRROR}{it}/openshift/release-images")))
    );
    assert_eq!(cluster.sim.disruptions().len(), drained);
}

#[tokio::test(start_paused = true)]
async fn a_rule_that_would_hide_a_wider_one_by_tag_blocks() {
    let cluster = stale("");
    let store = cluster.sim.store();
    let wider = json!([{"source": "quay.io", "mirrors": [MIRROR]}]);
    let edit = |set: &mut Value| set["spec"]["imageTagMirrors"] = wider.clone();
    store.modify(&IMAGETAGMIRRORSETS, None, "itms-release-0", edit).unwrap();
    let any = Preconditions::default();
    store.delete(&IMAGEDIGESTMIRRORSETS, None, "idms-release-0", &any).unwrap();
    let blockers = cluster.blockers(&by_digest(&cluster, "")).await.unwrap();
    assert_has(&blockers.concat(), "hide the mirrors by tag of quay.io");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_at_4_12_gets_the_older_kind_of_rule() {
    let shape = ClusterShape {
        version: "4.12.30".to_owned(),
        channel: "stable-4.12".into(),
        ..small_shape("")
    };
    let cluster = TestCluster::new(RELEASE_MIRROR, shape, Scenario::calm());
    for (kind, name) in
        [(IMAGEDIGESTMIRRORSETS, "idms-release-0"), (IMAGETAGMIRRORSETS, "itms-release-0")]
    {
        let any = Preconditions::default();
        cluster.sim.store().delete(&kind, None, name, &any).unwrap();
    }
    settle(&cluster).await;
    let mut input = input(ELSEWHERE);
    input["releases"]["path"]["to"] = json!({"version": "4.12.30"});
    start(&cluster, &input).await;
    report(&cluster);
    let store = cluster.sim.store();
    assert!(store.get(&IMAGECONTENTSOURCEPOLICIES, None, OURS).is_some());
    assert!(store.get(&IMAGEDIGESTMIRRORSETS, None, OURS).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_can_not_pull_opens_a_gate() {
    let cluster = stale("");
    start(&cluster, &by_digest(&cluster, ELSEWHERE)).await;
    registries(&cluster).prune("4.17.11", Pruned::Release);
    cluster.approve("mirror-rules").await.unwrap();
    assert_has(&cluster.gate_text("retry-pull"), "can't pull 4.17.11");
    registries(&cluster).refill("4.17.11");
    cluster.approve("retry-pull").await.unwrap();
    report(&cluster);
    assert_no_pod(&cluster, "at the end");
}

#[tokio::test(start_paused = true)]
async fn the_run_ends_when_the_update_service_offers_the_path() {
    let cluster = stale(",update-service");
    start(&cluster, &input("")).await;
    assert_eq!(
        report(&cluster).follow_up,
        ["to update, run: windlass start eus-update --to 4.18.5 --channel eus-4.18"]
    );
    assert!(registries(&cluster).has(&format!("{MIRROR_RELEASES}:4.18.5-x86_64")));

    // The service reads another repository.
    let cluster = stale(",update-service");
    let approvals = ["mirror-rules".to_owned()];
    let input = input(ELSEWHERE);
    cluster.run(&input, &approvals).await;
    assert_has(&cluster.gate_text("retry-update-service"), "it lacks 4.18.5");
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_its_controller_skips_blocks_a_new_rule() {
    let mut shape = shape("");
    shape.objects.push(json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "KubeletConfig",
        "metadata": {"name": "refused"},
        "spec": {"machineConfigPoolSelector": {}, "kubeletConfig": {"maxPods": 300}},
    }));
    let cluster = TestCluster::new(RELEASE_MIRROR, shape, Scenario::calm());
    let input = by_digest(&cluster, ELSEWHERE);
    let blockers = cluster.blockers(&input).await.unwrap().concat();
    assert_has(&blockers, "because KubeletConfig refused");
    let store = cluster.sim.store();
    store.delete(&KUBELETCONFIGS, None, "refused", &Preconditions::default()).unwrap();
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
}

#[test]
fn the_plan_is_as_recorded() {
    let proof = Proof { shape: shape(""), ..proof() };
    crate::recorded::assert_plan("release_mirror", &proof);
}
