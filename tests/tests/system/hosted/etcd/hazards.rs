//! The hazards of a hosted etcd, by number.

use windlass_sim::hazards;
use windlass_sim::hosted::etcd::{EtcdShape, EtcdState};
use windlass_tests::TestCluster;

use super::support::{
    BACKUP, MEMBERS, REPLACE, REPLACE_GATES, RESTORE, RESTORE_GATES, assert_healthy,
    assert_reverted, assert_says, blockers, cluster, etcd, pass, paused_until, question,
    replace_input, restore_input, result, shape, snapshot_file, snapshot_input, start, unattended,
};

fn staged(workflow: &'static str, number: u8) -> TestCluster {
    let hazard = hazards::numbered(number).unwrap();
    let mut shape = shape(EtcdShape::default());
    (hazard.apply)(&mut shape);
    TestCluster::new(workflow, shape, (hazard.scenario)())
}

async fn assert_no_member_is_replaceable(number: u8, words: &[&str]) {
    let cluster = staged(REPLACE, number);
    for member in MEMBERS {
        assert_says(&blockers(&cluster, &replace_input(member)).await, words);
    }
}

#[tokio::test(start_paused = true)]
async fn f81_the_operator_repairs_and_the_run_only_waits() {
    let cluster = staged(REPLACE, 81);
    start(&cluster, &replace_input("etcd-2"), &REPLACE_GATES).await;
    assert_eq!(result(&cluster)["replaced"], false);
    assert_says(&cluster.progress_log().join("\n"), &["operator is repairing etcd"]);
    assert_eq!(cluster.effects(), [""; 0]);
    assert_healthy(&cluster.sim);
}

#[tokio::test(start_paused = true)]
async fn f81_a_repair_during_the_approval_is_not_repeated() {
    let cluster = cluster(REPLACE, unattended(EtcdState::Healthy));
    etcd(&cluster.sim).corrupt("etcd-2").unwrap();
    start(&cluster, &replace_input("etcd-2"), &[]).await;
    question(&cluster, REPLACE_GATES[0]);
    etcd(&cluster.sim).set_recovery(EtcdShape::default().recovery);
    pass(&cluster, 900).await;
    cluster.approve(REPLACE_GATES[0]).await.unwrap();
    assert_eq!(result(&cluster)["replaced"], false);
    assert!(!cluster.effects().iter().any(|it| it.starts_with("delete")));
    assert_reverted(&cluster);
}

#[tokio::test(start_paused = true)]
async fn f82_a_large_database_is_copied_without_its_volume_and_not_restored_beside_itself() {
    let cluster = staged(BACKUP, 82);
    start(&cluster, &snapshot_input(), &[]).await;
    result(&cluster);
    assert!(!cluster.effects().iter().any(|it| it.contains("%2Fvar%2Flib")));
    assert_says(&cluster.effects().join("\n"), &["%2Ftmp%2F"]);
    assert_healthy(&cluster.sim);
    let blockers = blockers(&staged(RESTORE, 82), &restore_input(None)).await;
    assert_says(&blockers, &["need 10.5 GiB", "data-etcd-0 has 8.0 GiB", "expand"]);
}

#[tokio::test(start_paused = true)]
async fn f83_a_pause_that_is_none_is_made_a_real_one() {
    let cluster = staged(RESTORE, 83);
    start(&cluster, &restore_input(None), &["restore-etcd"]).await;
    question(&cluster, "resume-writers");
    assert_eq!(paused_until(&cluster.sim), "true");
    cluster.approve("resume-writers").await.unwrap();
    assert!(!result(&cluster)["follow_up"].to_string().contains("end the pause"));
    assert_eq!(paused_until(&cluster.sim), "null");
    assert_healthy(&cluster.sim);
}

#[tokio::test(start_paused = true)]
async fn f84_empty_members_are_found_and_get_the_data() {
    assert_no_member_is_replaceable(84, &["at revision", "hosted-etcd-restore"]).await;
    let cluster = staged(RESTORE, 84);
    let keys = etcd(&cluster.sim).keys("etcd-0").unwrap();
    assert_ne!(etcd(&cluster.sim).keys("etcd-1").unwrap(), keys);
    start(&cluster, &restore_input(None), &RESTORE_GATES).await;
    assert_says(&result(&cluster)["evidence"].to_string(), &["the volume of etcd-0"]);
    assert_healthy(&cluster.sim);
    let restored = etcd(&cluster.sim).keys("etcd-1").unwrap();
    assert!(keys.keys().all(|key| restored.contains_key(key)));
}

#[tokio::test(start_paused = true)]
async fn f85_three_clusters_are_found_and_made_one() {
    assert_no_member_is_replaceable(85, &["etcd is split", "hosted-etcd-restore"]).await;
    let cluster = staged(RESTORE, 85);
    start(&cluster, &restore_input(None), &["resume-writers"]).await;
    assert_says(&question(&cluster, "restore-etcd"), &["separate clusters"]);
    cluster.approve("restore-etcd").await.unwrap();
    result(&cluster);
    assert_healthy(&cluster.sim);
}

#[tokio::test(start_paused = true)]
async fn f100_an_expired_url_is_named_and_a_file_gets_etcd_started() {
    assert_no_member_is_replaceable(100, &["restoreSnapshotURL", "may have expired"]).await;
    let refused = staged(RESTORE, 100);
    start(&refused, &restore_input(None), &RESTORE_GATES).await;
    assert_says(&refused.assert_failed(), &["may have expired", "--from"]);
    assert_eq!(refused.effects(), [""; 0]);

    let file = snapshot_file(&cluster(BACKUP, EtcdShape::default()).sim);
    let cluster = staged(RESTORE, 100);
    start(&cluster, &restore_input(file.path().to_str()), &RESTORE_GATES).await;
    result(&cluster);
    assert_healthy(&cluster.sim);
    assert!(!format!("{:?}", cluster.history()).contains("X-Amz"));
}
