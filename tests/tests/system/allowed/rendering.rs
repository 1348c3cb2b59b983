//! A pool that the render controller skips in silence is neither called done nor left unpaused.

use windlass_activities::openshift::pool::{AwaitPool, ListPools};
use windlass_activities::openshift::verify::FinalVerification;
use windlass_activities::release::present;
use windlass_sim::check::paused_pools;
use windlass_sim::store::resources::{
    CONTAINERRUNTIMECONFIGS, IMAGEDIGESTMIRRORSETS, IMAGETAGMIRRORSETS, KUBELETCONFIGS,
};
use windlass_tests::on_paused_time;

use super::*;

const SETTINGS: &str = "/apis/machineconfiguration.openshift.io/v1/kubeletconfigs/reserve";
const CAUSE: &str =
    "pool worker gets no new configuration, because KubeletConfig reserve has failed";

fn cluster(workflow: &'static str) -> TestCluster {
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    TestCluster::new(workflow, shape, Scenario::calm())
}

fn patch_update() -> Value {
    json!({"wanted": {"version": "4.16.25"}, "pause_days": 14})
}

fn of_workers() -> Value {
    json!({"matchLabels": {"pools.operator.machineconfiguration.openshift.io/worker": ""}})
}

async fn break_settings(sim: &Sim) {
    let settings = json!({"metadata": {"name": "reserve"}, "spec": {
        "machineConfigPoolSelector": of_workers(),
        "kubeletConfig": {"maxPods": 300, "featureGates": {"NodeSwap": true}},
    }});
    sim.store().create(&KUBELETCONFIGS, settings).unwrap();
    sim.clock().sleep(MINUTE).await;
}

async fn correct_settings(sim: &Sim) {
    let patch = json!({"spec": {"kubeletConfig": {"featureGates": null}}});
    patch_as(sim, "", "oc", SETTINGS, patch).await;
    sim.clock().sleep(MINUTE * 30).await;
}

async fn break_during_the_hop(cluster: &TestCluster) {
    let input = patch_update();
    let gates = ["release-pool-worker".to_owned()];
    let (started, ()) = tokio::join!(cluster.start(&input, &gates, None, None), async {
        until(&cluster.sim, || is_updating(&cluster.sim)).await;
        break_settings(&cluster.sim).await;
    });
    started.unwrap();
    cluster.assert_at_gate("retry-configs-before-pool-worker");
}

/// upstream: render-skips-pools
#[test]
fn failed_settings_block_the_pools_that_they_select() {
    let unparsed = json!({"matchExpressions": [{"key": "a", "operator": "In"}]});
    for (selector, pools) in
        [(of_workers(), 1), (json!({}), 2), (unparsed, 2), (json!({"matchLabels": {"a": "b"}}), 0)]
    {
        on_paused_time(async {
            let cluster = cluster("cluster-update");
            let settings = json!({"metadata": {"name": "pids"}, "spec": {
                "machineConfigPoolSelector": selector,
                "containerRuntimeConfig": {"pidsLimit": 5},
            }});
            let store = cluster.sim.store();
            store.create(&CONTAINERRUNTIMECONFIGS, settings).unwrap();
            cluster.sim.clock().sleep(MINUTE).await;
            let blockers = cluster.blockers(&patch_update()).await.unwrap().concat();
            let named = blockers.matches("ContainerRuntimeConfig pids has failed");
            assert_eq!(named.count(), pools, "{blockers}");
        });
    }
}

#[test]
fn settings_that_fail_in_the_first_hop_hold_the_second_until_they_are_corrected() {
    on_paused_time(async {
        let cluster = cluster("eus-update");
        let sim = &cluster.sim;
        drive(&cluster, json!({}), &GATES, async {
            until(sim, || is_updating(sim)).await;
            break_settings(sim).await;
            until_asking(&cluster, "despite-1", true).await;
            assert!(cluster.gate_text("despite-1").contains(CAUSE));
            assert!(!is_updating(sim));
            correct_settings(sim).await;
            assert_eq!(rebooted_workers(sim), [""; 0]);
        })
        .await;
        cluster.assert_completed();
        assert_eq!(rebooted_workers(sim).len(), 2);
    });
}

/// Catches: the pool looks idle and is unpaused, so the repair reboots its nodes without a run.
#[test]
fn a_skipped_pool_stays_paused_after_a_cancel_and_the_next_run_finishes_it() {
    on_paused_time(async {
        let cluster = cluster("cluster-update");
        break_during_the_hop(&cluster).await;
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        assert!(paused_pools(cluster.sim.store())["worker"]);

        let cluster = cluster.next_run("cluster-update");
        let input = patch_update();
        let blockers = cluster.blockers(&input).await.unwrap().concat();
        assert!(blockers.contains(CAUSE), "{blockers}");
        correct_settings(&cluster.sim).await;
        assert_eq!(rebooted_workers(&cluster.sim), [""; 0]);
        let gates = ["release-pool-worker".to_owned()];
        cluster.run(&input, &gates).await;
        cluster.assert_completed();
        assert_eq!(rebooted_workers(&cluster.sim).len(), 2);
    });
}

/// upstream: rendered-release
#[test]
fn neither_the_wait_nor_the_verification_believes_a_skipped_pool() {
    on_paused_time(async {
        let cluster = cluster("cluster-update");
        break_during_the_hop(&cluster).await;
        unpause_workers(&cluster.sim).await;
        let pools = cluster.run_alone(ListPools {}, drop).await.unwrap();
        let wait = AwaitPool::new("worker".into(), pools.last().map(|pool| pool.target.clone()));
        let error = cluster.run_alone(wait, drop).await.unwrap_err();
        assert!(error.message.contains(CAUSE), "{error}");

        let release = present(&serde_json::from_value(version(&cluster.sim)).unwrap()).unwrap();
        let verify = FinalVerification {
            ends_when_held: false,
            accepted: std::collections::BTreeSet::new(),
            release,
            allows_paused: false,
        };
        let verified = cluster.run_alone(verify, drop).await;
        let error = verified.unwrap_err().message;
        assert!(error.contains("is still on worker-0, worker-1"), "{error}");
    });
}

#[test]
fn a_pool_that_is_paused_for_the_repair_as_advised_reboots_once_and_behind_its_gate() {
    on_paused_time(async {
        let cluster = cluster("cluster-update");
        let sim = &cluster.sim;
        break_settings(sim).await;
        let mut input = patch_update();
        let advice = cluster.blockers(&input).await.unwrap().concat();
        assert!(advice.contains("pause it first") && advice.contains("--accept-check pools"));
        patch_as(sim, "", "oc", WORKER_POOL, json!({"spec": {"paused": true}})).await;
        correct_settings(sim).await;
        input["terms"] =
            json!({"accepted_checks": [{"check": "pools", "reason": "repair", "by": "ana"}]});
        cluster.run(&input, &[]).await;
        assert_eq!(rebooted_workers(sim), [""; 0]);
        cluster.approve("release-pool-worker").await.unwrap();
        cluster.assert_completed();
        assert_eq!(rebooted_workers(sim).len(), 2);
    });
}

/// upstream: registry-settings-rejected
#[test]
fn mirror_rules_that_contradict_each_other_block_an_update() {
    on_paused_time(async {
        let cluster = cluster("cluster-update");
        for (kind, field, policy) in [
            (&IMAGEDIGESTMIRRORSETS, "imageDigestMirrors", "NeverContactSource"),
            (&IMAGETAGMIRRORSETS, "imageTagMirrors", "AllowContactingSource"),
        ] {
            let rule =
                json!({"source": "a.test", "mirrors": ["m.test"], "mirrorSourcePolicy": policy});
            let set = json!({"metadata": {"name": "shop"}, "spec": {field: [rule]}});
            cluster.sim.store().create(kind, set).unwrap();
        }
        let blockers = cluster.blockers(&patch_update()).await.unwrap().concat();
        let cause = "ImageDigestMirrorSet shop and ImageTagMirrorSet shop differ";
        assert!(blockers.contains(cause), "{blockers}");
    });
}
