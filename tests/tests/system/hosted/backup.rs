//! `hosted-backup`.

pub(super) mod fixture;

use fixture::{
    all_three, assert_at_gate, assert_completed, assert_failed, assert_says, edit, hosted,
    hosted_shape, mark_pool, names, only, paused, pending, reject, repeatable, run, stage,
    with_hazard, writes,
};
use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::backup::{BackupFault, HypershiftPlugin};
use windlass_tests::{Hooks, Proof, proofs};

use super::roles::assert_within_roles;

const WORKFLOW: &str = "hosted-backup";

fn input(cluster: &str) -> Value {
    fixture::input(cluster, json!({"keep_seconds": 604_800}))
}

fn proof() -> Proof {
    Proof {
        workflow: WORKFLOW,
        input: input("shop"),
        approvals: Vec::new(),
        shape: only("shop"),
        hooks: Hooks {
            after: |cluster| {
                async { assert_eq!(hosted(cluster).backups().stored().len(), 1) }.boxed_local()
            },
            effect: repeatable,
            ..Hooks::default()
        },
    }
}

proofs!(backup, proof(), |cluster, what| {
    assert_eq!(paused(&cluster.sim), [""; 0], "{what}");
    assert_eq!(pending(cluster), [""; 0], "{what}");
});

#[tokio::test(start_paused = true)]
async fn one_write_backs_up_any_platform() {
    for name in ["shop", "lab", "web"] {
        let cluster = stage(WORKFLOW, all_three());
        let baseline = HostedBaseline::of(&cluster.sim);
        assert_eq!(cluster.blockers(&input(name)).await.unwrap(), [""; 0]);
        run(&cluster, &input(name), &[]).await;
        assert_completed(&cluster);
        let backup = format!("windlass-{name}-{:#}", cluster.run_id());
        assert_eq!(hosted(&cluster).backups().stored(), [backup]);
        assert_eq!(writes(&cluster).len(), 1);
        assert_says(&writes(&cluster)[0], r#""ttl":"604800s""#);
        assert_eq!(baseline.check_maintenance(&cluster.sim, name), []);
        assert_within_roles(&cluster, WORKFLOW, name);
    }
}

#[tokio::test(start_paused = true)]
async fn without_oadp_only_etcd_can_be_saved() {
    let mut shape = only("shop");
    hosted_shape(&mut shape).backup.installed = false;
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &input("shop"), &[]).await;
    assert_failed(&cluster, "OADP is not set up");
    let cluster = cluster.next_run(WORKFLOW);
    let mut etcd_only = input("shop");
    etcd_only["etcd_only"] = json!(true);
    run(&cluster, &etcd_only, &[]).await;
    assert_completed(&cluster);
    assert_eq!(writes(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_missing_plugin_and_an_unreachable_bucket_block() {
    let mut shape = only("shop");
    let backup = &mut hosted_shape(&mut shape).backup;
    backup.plugin = HypershiftPlugin::Absent;
    backup.faults.push(BackupFault::LocationUnavailable);
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &input("shop"), &[]).await;
    assert_failed(&cluster, "lacks the plugin hypershift");
    assert_failed(&cluster, "BackupStorageLocation default is not available");
    assert_eq!(names(&cluster.sim, "backups", "openshift-adp"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn oadp_must_be_able_to_copy_volumes() {
    let cluster = stage(WORKFLOW, only("shop"));
    edit(&cluster.sim, "dataprotectionapplications", "openshift-adp", "dpa", |dpa| {
        dpa["spec"]["configuration"] = json!({"velero": {"defaultPlugins": ["hypershift"]}});
    });
    run(&cluster, &input("shop"), &[]).await;
    assert_failed(&cluster, "lacks the plugin csi");
    assert_failed(&cluster, "does not enable nodeAgent");
}

#[tokio::test(start_paused = true)]
async fn a_failed_upload_is_named() {
    let mut shape = only("shop");
    hosted_shape(&mut shape).backup.faults.push(BackupFault::UploadFails);
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &input("shop"), &[]).await;
    assert_failed(&cluster, "the copy of data-etcd-1 is Failed");
}

#[tokio::test(start_paused = true)]
async fn f86_the_plugins_pause_is_removed_at_a_gate() {
    let cluster = stage(WORKFLOW, with_hazard(all_three(), 86));
    run(&cluster, &input("shop"), &[]).await;
    let question = assert_at_gate(&cluster, "unpause-shop");
    assert_says(&question, "nodepool/shop-a, nodepool/shop-b, hostedcluster/shop");
    cluster.approve("unpause-shop").await.unwrap();
    assert_failed(&cluster, "it is Failed");
    assert_failed(&cluster, "has left clusters/web paused");
    assert_eq!(paused(&cluster.sim), ["lab", "web", "lab-a", "web-a", "web-b"]);
}

#[tokio::test(start_paused = true)]
async fn f86_rejecting_the_gate_keeps_the_pause() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 86));
    run(&cluster, &input("shop"), &[]).await;
    reject(&cluster, "unpause-shop").await;
    assert_failed(&cluster, "Still paused: nodepool/shop-a");
    assert!(paused(&cluster.sim).contains(&"shop".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_neighbours_held_pool_blocks_the_backup_that_would_unpause_it() {
    let mut shape = all_three();
    hosted_shape(&mut shape).backup.plugin = HypershiftPlugin::Pausing;
    let cluster = stage(WORKFLOW, shape);
    mark_pool(&cluster, "shop-a", true);
    run(&cluster, &input("lab"), &[]).await;
    assert_failed(&cluster, "holds node pool shop-a of clusters/shop");
    assert_failed(&cluster, "before March 2026");
    assert_eq!(paused(&cluster.sim), ["shop-a"]);
}

#[tokio::test(start_paused = true)]
async fn f86_a_held_pool_stays_paused_and_no_second_backup_is_advised() {
    let cluster = stage(WORKFLOW, with_hazard(all_three(), 86));
    mark_pool(&cluster, "shop-a", true);
    let mut accepted = input("shop");
    accepted["terms"]["accepted_checks"] =
        json!([{"check": "hosted-proxy", "reason": "test", "by": "tester"}]);
    run(&cluster, &accepted, &["unpause-shop"]).await;
    assert_failed(&cluster, "Another backup would roll the nodes of shop-a");
    assert_eq!(paused(&cluster.sim), ["lab", "web", "lab-a", "shop-a", "web-a", "web-b"]);
    let blockers = fixture::blockers(&cluster, &input("lab")).await;
    assert_says(&blockers, "holds node pool shop-a");
}

#[tokio::test(start_paused = true)]
async fn an_administrators_pause_outlasts_the_backup() {
    for is_old in [false, true] {
        let mut shape = only("shop");
        if is_old {
            hosted_shape(&mut shape).backup.plugin = HypershiftPlugin::Pausing;
        }
        let cluster = stage(WORKFLOW, shape);
        edit(&cluster.sim, "nodepools", "clusters", "shop-a", |pool| {
            pool["spec"]["pausedUntil"] = json!("true");
        });
        run(&cluster, &input("shop"), &[]).await;
        assert_completed(&cluster);
        assert_eq!(paused(&cluster.sim), ["shop-a"]);
        let says = fixture::result(&cluster).contains("the pause of nodepool/shop-a was ended");
        assert_eq!(says, is_old);
    }
}

#[tokio::test(start_paused = true)]
async fn f87_a_completed_backup_without_etcd_fails_the_run() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 87));
    run(&cluster, &input("shop"), &[]).await;
    assert_failed(&cluster, "clusters/shop: it has no copy of etcd's volume data-etcd-0");
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_backup", &proof());
}
