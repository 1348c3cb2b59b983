//! Restores from a snapshot, right and wrong.

use chrono::TimeDelta;
use windlass_sim::store::resources::HOSTEDCLUSTERS;

use super::support::{EtcdAdmin, MEMBERS, unattended};

/// A snapshot that has the key `kept`, but not `lost`.
fn snapshot(admin: &EtcdAdmin) -> Vec<u8> {
    admin.etcd.put("kept", "yes").unwrap();
    assert!(admin.values("kept").iter().all(Option::is_some));
    let snapshot = admin.etcd.snapshot().unwrap();
    admin.etcd.put("lost", "yes").unwrap();
    snapshot
}

pub async fn restore_all_members(admin: &EtcdAdmin, flags: &str) {
    let snapshot = snapshot(admin);
    admin.etcd.lose_quorum().unwrap();
    admin.restore(&snapshot, &MEMBERS, flags).await;
    assert!(admin.values("kept").iter().all(Option::is_some));
    assert_eq!(admin.values("lost"), [None, None, None]);
    admin.assert_healthy();
}

/// Raft sees three equal members, and new writes reach all of them. Only the keys differ.
pub async fn restore_the_first_member_only(admin: &EtcdAdmin) {
    admin.restore(&snapshot(admin), &["etcd-0"], "").await;
    assert_eq!(admin.values("kept"), [Some("yes".to_owned()), None, None]);
    let members = admin.etcd.members();
    assert_eq!(members.len(), 3);
    for empty in &members[1..] {
        let restored = &members[0];
        assert_eq!((empty.keys, empty.revision), (0, 1));
        assert_eq!(empty.listed, MEMBERS);
        assert_eq!((empty.cluster_id, empty.leader), (restored.cluster_id, restored.leader));
        assert_eq!((empty.term, empty.index), (restored.term, restored.index));
        assert_ne!(empty.hash, restored.hash);
    }
    admin.etcd.put("later", "yes").unwrap();
    assert!(admin.values("later").iter().all(Option::is_some));
    assert_eq!(admin.values("kept"), [Some("yes".to_owned()), None, None]);
    assert!(admin.etcd.violations()[0].contains("etcd-0 and etcd-1 have different data"));

    // A replaced member gets the leader's data, and the leader may be one of the empty members.
    let members = admin.etcd.members();
    let leader = members.iter().position(|member| member.leader == Some(member.id));
    let leader = leader.unwrap();
    let replaced = if leader == 1 { 2 } else { 1 };
    admin.replace(MEMBERS[replaced]).await;
    admin.until("all members are ready", |admin| admin.ready() == 3).await;
    let kept = admin.values("kept");
    println!("{} led, and the members now have {kept:?}", MEMBERS[leader]);
    assert_eq!(kept[replaced].is_some(), leader == 0);
}

#[tokio::test(start_paused = true)]
async fn restoring_all_members_with_a_bump_gives_equal_data() {
    let admin = EtcdAdmin::new(unattended());
    restore_all_members(&admin, "--bump-revision 1000000000 --mark-compacted").await;
    let hash = &admin.json("etcd-1", "endpoint hashkv").await[0]["HashKV"];
    assert!(hash["header"]["revision"].as_u64().unwrap() > 1_000_000_000);
    assert_eq!(hash["compact_revision"], hash["header"]["revision"]);
}

#[tokio::test(start_paused = true)]
async fn restoring_the_first_member_only_leaves_two_empty() {
    restore_the_first_member_only(&EtcdAdmin::new(unattended())).await;
}

#[tokio::test(start_paused = true)]
async fn f84_looks_healthy_with_two_empty_members() {
    let admin = EtcdAdmin::with_hazard(84);
    assert_eq!(admin.ready(), 3);
    let members = admin.etcd.members();
    assert!(members[0].keys > members[1].keys + 10 && members[1].hash == members[2].hash);
    assert!(members.iter().all(|member| member.index == members[0].index));
}

pub fn assert_split(admin: &EtcdAdmin) {
    assert_eq!(admin.ready(), 3);
    assert!(admin.condition("EtcdAvailable").unwrap().starts_with("True"));
    let members = admin.etcd.members();
    assert_eq!(members.len(), 3);
    for member in &members {
        assert_eq!(member.listed, [member.name.as_str()]);
        // The ids of every etcd that starts with the default flags.
        assert_eq!((member.id, member.cluster_id), (0x8e9e_05c5_2164_694d, 0xcdf8_1819_4e3a_8c32));
        assert!(member.keys > 10);
    }
    admin.etcd.put("once", "yes").unwrap();
    assert_eq!(admin.values("once").iter().flatten().count(), 1);
}

#[tokio::test(start_paused = true)]
async fn f85_is_three_clusters_with_the_same_ids() {
    assert_split(&EtcdAdmin::with_hazard(85));
}

#[tokio::test(start_paused = true)]
async fn f100_keeps_etcd_from_starting_and_a_valid_url_splits_it() {
    let snapshot = EtcdAdmin::new(unattended()).etcd.snapshot().unwrap();
    let admin = EtcdAdmin::with_hazard(100);
    for _ in 0..20 {
        let status = admin.pod_status("etcd-0");
        assert_eq!(status["phase"], "Pending");
        let failed = &status["initContainerStatuses"][2];
        assert_eq!(failed["state"]["waiting"]["reason"], "CrashLoopBackOff");
        let log = failed["lastState"]["terminated"]["message"].as_str().unwrap();
        assert!(log.starts_with("<?xml"), "{log}");
        admin.pass(7).await;
    }
    assert!(admin.condition("EtcdAvailable").unwrap().starts_with("False"));

    let cluster = admin.sim.store().get(&HOSTEDCLUSTERS, Some("clusters"), "shop").unwrap();
    let url = cluster["spec"]["etcd"]["managed"]["storage"]["restoreSnapshotURL"][0].as_str();
    let expires = admin.sim.clock().now() + TimeDelta::hours(1);
    admin.sim.hosted().unwrap().etcd().publish(url.unwrap(), snapshot, expires);
    admin.pass(900).await;
    assert_split(&admin);
    assert!(admin.etcd.violations().iter().any(|v| v.ends_with("list different members")));
}

/// upstream: etcd-alarm-in-snapshot
#[tokio::test(start_paused = true)]
async fn an_alarm_comes_back_with_its_snapshot_and_lasts_until_it_is_disarmed() {
    let admin = EtcdAdmin::new(unattended());
    admin.etcd.raise_corrupt("etcd-1").unwrap();
    let snapshot = admin.etcd.snapshot().unwrap();
    admin.restore(&snapshot, &MEMBERS, "").await;
    assert_eq!(admin.json("etcd-0", "alarm list").await["alarms"][0]["alarm"], 2);
    assert!(admin.etcd.put("key", "value").is_err());
    admin.json("etcd-0", "alarm disarm").await;
    admin.etcd.put("key", "value").unwrap();
    admin.assert_healthy();
}
