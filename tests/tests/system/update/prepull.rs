//! `--prepull`: what is pinned and when, and that no pull holds up a hop.

use chrono::Timelike as _;
use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_sim::graph::release_images;
use windlass_sim::store::resources::{CLUSTERVERSIONS, PINNEDIMAGESETS, PODS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, TestCluster, on_paused_time, proofs};

use crate::update::etcd_backup::{
    assert_hosts_are_clean, gates, nights, notices, small, times_of, with_faults,
};
use crate::update::eus::{assert_no_extra_reboot, is_of_a_round};

fn shape() -> ClusterShape {
    small().with_version("4.20.8")
}

fn patch_update(mut settings: Value) -> Value {
    settings["prepull"] = json!(true);
    json!({"wanted": "newest", "pause_days": 14, "terms": settings})
}

fn assert_nothing_left(cluster: &TestCluster, what: &str) {
    let store = cluster.sim.store();
    // A pod that is deleted while it runs stays for its grace period.
    let is_ours = |pod: &Value| {
        pod["metadata"]["namespace"] == "windlass" && pod["metadata"]["deletionTimestamp"].is_null()
    };
    let is_left =
        !store.list(&PINNEDIMAGESETS).is_empty() || store.list(&PODS).iter().any(|it| is_ours(it));
    assert!(!is_left, "{what}");
}

/// The images of each set that was created under this name.
fn pinned(cluster: &TestCluster, name: &str) -> Vec<Vec<String>> {
    let images = |set: &Value| {
        let images = set["spec"]["pinnedImages"].as_array().unwrap().iter();
        images.map(|it| it["name"].as_str().unwrap().to_owned()).collect()
    };
    let writes = cluster.sim.audit().records();
    let sets = writes.iter().map(|write| &write.body);
    sets.filter(|set| set["metadata"]["name"] == name).map(images).collect()
}

/// The release images that the cluster has had, oldest first.
fn releases(cluster: &TestCluster) -> Vec<String> {
    let version = cluster.sim.store().get(&CLUSTERVERSIONS, None, "version").unwrap();
    let history = version["status"]["history"].as_array().unwrap().iter().rev();
    history.map(|it| it["image"].as_str().unwrap().to_owned()).collect()
}

fn image(release: &str, component: &str) -> String {
    let mut images = release_images(release).into_iter();
    images.find(|(name, _)| *name == component).unwrap().1
}

/// Simulated workers run no image of the release, and so would get no set.
pub(crate) fn run_release_image_on_worker(cluster: &TestCluster) {
    let store = cluster.sim.store();
    let dns = image(releases(cluster).last().unwrap(), "coredns");
    let is_daemon = |pod: &Value| {
        pod["spec"]["nodeName"] == "worker-0"
            && pod["metadata"]["labels"]["app"] == "machine-config-daemon"
    };
    let pod = store.list(&PODS).into_iter().find(|pod| is_daemon(pod)).unwrap();
    let [namespace, name] = ["namespace", "name"].map(|key| pod["metadata"][key].as_str());
    let run_dns = |pod: &mut Value| pod["spec"]["initContainers"] = json!([{"image": dns}]);
    store.modify(&PODS, namespace, name.unwrap(), run_dns).unwrap();
}

/// upstream: pinned-images-set, pinned-images-progress, pinned-images-no-reboot, release-image-references
#[test]
fn nodes_pull_what_they_need_ahead_of_each_window() {
    on_paused_time(async {
        let cluster = TestCluster::new("eus-update", shape(), Scenario::default());
        run_release_image_on_worker(&cluster);

        let settings = &patch_update(nights("04:00"))["terms"];
        let input =
            json!({"channel": "eus-4.22", "target": "4.22", "pause_days": 14, "terms": settings});
        cluster.run(&input, &gates()).await;
        assert_eq!(
            notices(&cluster, "--prepull"),
            // After the first hop, no worker runs an image of the cluster's release.
            ["hop-1: 5 of 5", "hop-2: 3 of 3"]
                .map(|it| format!("--prepull before {it} nodes had the images"))
        );
        let [.., first, second] = &releases(&cluster)[..] else {
            panic!("two hops");
        };
        assert_eq!(
            pinned(&cluster, "windlass-master"),
            [vec![first.clone(), second.clone()], vec![second.clone()]]
        );
        assert_eq!(
            pinned(&cluster, "windlass-worker")[0],
            [image(first, "coredns"), image(second, "coredns"),]
        );
        let [pins, unpins, hops] =
            ["pin-images", "unpin-images", "request-update"].map(|it| times_of(&cluster, it));
        for hop in 0..2 {
            assert!(unpins[hop].since(pins[hop]).as_secs() > 12 * 3600 && unpins[hop] < hops[hop]);
        }
        assert_eq!(cluster.sim.reboot_counts()["worker-0"], 1);
        assert_eq!(cluster.sim.reboot_counts()["master-0"], 2);
        assert_nothing_left(&cluster, "at the end");
    });
}

#[test]
fn a_pull_that_fails_does_not_delay_the_hop() {
    // The window opens 18 hours after the start.
    for (after_minutes, degrades_pool, expected) in [
        (0, false, "failed, and the update went on without it: node "),
        (0, true, "failed, and the update went on without it: pool "),
        (17 * 60, true, "3 of 3 nodes had the images"),
    ] {
        on_paused_time(async {
            let when = json!({"after_minutes": after_minutes});
            let fault = json!({"kind": "pull-fails", "when": when, "degrades_pool": degrades_pool});
            let cluster = TestCluster::new("cluster-update", shape(), with_faults(&[fault]));
            let input = patch_update(nights("06:00"));
            cluster.run(&input, &gates()).await;
            let lines = notices(&cluster, "--prepull");
            assert!(lines[0].contains(expected), "{lines:?}");
            let hop = times_of(&cluster, "request-update")[0];
            let waited = hop.since(cluster.history()[0].at).as_secs() / 60;
            assert!((18 * 60..18 * 60 + 10).contains(&waited), "{waited} min");
            assert_nothing_left(&cluster, expected);
        });
    }
}

/// Catches: the steps depend on the time, and an approved plan drifts.
#[test]
fn nothing_is_pulled_right_before_a_window_and_the_plan_is_the_same() {
    on_paused_time(async {
        let cluster = TestCluster::new("cluster-update", shape(), Scenario::default());
        let input = patch_update(nights("06:00"));
        let early = cluster.plan(&input).await.unwrap();
        let clock = cluster.sim.clock();
        clock.sleep(std::time::Duration::from_mins(1075)).await;
        assert_eq!(cluster.plan(&input).await.unwrap().digest, early.digest);
        cluster.run(&input, &gates()).await;
        assert_eq!(pinned(&cluster, "windlass-master").len(), 0);
        assert_eq!(times_of(&cluster, "request-update")[0].to_datetime().hour(), 0);
        assert_eq!(
            notices(&cluster, "--prepull"),
            ["--prepull before hop-1: the window was too near"]
        );
    });
}

#[test]
fn the_plan_says_if_the_cluster_has_no_pinned_image_sets() {
    on_paused_time(async {
        let cluster = TestCluster::new("cluster-update", small(), Scenario::default());
        let plan = cluster.plan(&patch_update(json!({}))).await.unwrap();
        assert_eq!(plan.blockers, [""; 0]);
        assert!(plan.warnings.iter().any(|it| it.contains("has no PinnedImageSets")));
        assert!(plan.steps.iter().all(|step| !step.summary.contains("images")));
    });
}

/// A backup and a list of images may be made twice.
fn with_backups() -> Proof {
    let mut settings = nights("06:00");
    settings["etcd_backup"] = json!({});
    Proof {
        workflow: "cluster-update",
        input: patch_update(settings),
        approvals: gates(),
        shape: shape(),
        hooks: Hooks {
            after: |cluster| {
                async {
                    assert_nothing_left(cluster, "at the end");
                    assert_hosts_are_clean(cluster);
                    assert_no_extra_reboot(cluster);
                    assert!(notices(cluster, "etcd backup").len() >= 2);
                }
                .boxed_local()
            },
            effect: |effect| {
                let without_uid = effect.split("\"uid\"").next()?;
                let may_repeat = effect.contains("/pods") || is_of_a_round(effect);
                (!may_repeat).then(|| without_uid.to_owned())
            },
            ..Hooks::default()
        },
    }
}

fn assert_gone_or_on_record(cluster: &TestCluster, what: &str) {
    let held = cluster.state().map_or_default(|run| run.held);
    if !held.contains_key("pinned-images") {
        assert_nothing_left(cluster, what);
    }
    if !held.contains_key("etcd-backup/master-0") {
        assert_hosts_are_clean(cluster);
    }
}

proofs!(
    @tests with_backups,
    with_backups().quick(),
    recover_from_every_fault(),
    fail_every_activity(assert_gone_or_on_record),
    cancel_at_every_append(assert_gone_or_on_record)
);

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("cluster_update_prepull", &with_backups());
}
