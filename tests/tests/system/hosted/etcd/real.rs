//! The workflows against real etcd processes and tools.

use windlass_sim::hosted::etcd::{EtcdShape, EtcdState, real_etcd_missing};
use windlass_tests::TestCluster;

use super::support::{
    BACKUP, MEMBERS, REPLACE, REPLACE_GATES, RESTORE, RESTORE_GATES, assert_everywhere,
    assert_healthy, assert_reverted, cluster, etcd, pass, reject, replace_input, restore_input,
    result, snapshot_input, start, unattended,
};

/// A cluster with some keys; `None` if etcd is not installed and not required.
fn real(workflow: &'static str) -> Option<TestCluster> {
    if let Some(why) = real_etcd_missing() {
        assert!(std::env::var_os("WINDLASS_REAL_ETCD").is_none(), "{why}");
        eprintln!("skipped: {why}");
        return None;
    }
    let shape = EtcdShape { real: true, ..unattended(EtcdState::Healthy) };
    let cluster = cluster(workflow, shape);
    for order in 0..20 {
        etcd(&cluster.sim).put(&format!("/orders/{order}"), "paid").unwrap();
    }
    Some(cluster)
}

#[track_caller]
fn assert_has_every_order(cluster: &TestCluster) {
    assert_healthy(&cluster.sim);
    for member in MEMBERS {
        let keys = etcd(&cluster.sim).keys(member).unwrap();
        assert_eq!(keys.keys().filter(|key| key.starts_with("/orders/")).count(), 20);
    }
    assert_reverted(cluster);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_restored_on_all_members() {
    let Some(cluster) = real(BACKUP) else { return };
    start(&cluster, &snapshot_input(), &[]).await;
    // The next run has another folder.
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::copy(result(&cluster)["backup"].as_str().unwrap(), &file).unwrap();
    etcd(&cluster.sim).put("later", "lost").unwrap();
    etcd(&cluster.sim).lose_quorum().unwrap();
    let cluster = cluster.next_run(RESTORE);
    start(&cluster, &restore_input(file.path().to_str()), &RESTORE_GATES).await;
    result(&cluster);
    assert_has_every_order(&cluster);
    assert_everywhere(&cluster.sim, "later", None);
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_undone_and_then_made_from_the_best_volume() {
    let Some(cluster) = real(RESTORE) else { return };
    start(&cluster, &restore_input(None), &["restore-etcd"]).await;
    etcd(&cluster.sim).put("restored-only", "gone").unwrap();
    reject(&cluster, "resume-writers").await;
    pass(&cluster, 120).await;
    assert_has_every_order(&cluster);
    assert_everywhere(&cluster.sim, "restored-only", None);

    etcd(&cluster.sim).corrupt("etcd-0").unwrap();
    pass(&cluster, 30).await;
    etcd(&cluster.sim).put("last-write", "kept").unwrap();
    etcd(&cluster.sim).corrupt("etcd-1").unwrap();
    let cluster = cluster.next_run(RESTORE);
    start(&cluster, &restore_input(None), &RESTORE_GATES).await;
    result(&cluster);
    assert_has_every_order(&cluster);
    assert_everywhere(&cluster.sim, "last-write", Some("kept"));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_missing_from_the_list_is_replaced() {
    let Some(cluster) = real(REPLACE) else { return };
    etcd(&cluster.sim).remove_member("etcd-2").unwrap();
    start(&cluster, &replace_input("etcd-2"), &REPLACE_GATES).await;
    assert_eq!(result(&cluster)["replaced"], true);
    assert!(cluster.effects().iter().any(|it| it.contains("command=add")));
    assert_has_every_order(&cluster);
}
