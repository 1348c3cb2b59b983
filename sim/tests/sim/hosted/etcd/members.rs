//! Members that fail, restart and are replaced.

use serde_json::json;
use windlass_sim::hosted::etcd::{EtcdShape, EtcdState};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{PERSISTENTVOLUMECLAIMS, PODS};

use super::support::{CONNECT, EtcdAdmin, NS, peer_url, shape, unattended};
use crate::support::{exec_outcome, send};

#[tokio::test(start_paused = true)]
async fn writes_to_the_hosted_api_reach_every_member() {
    let admin = EtcdAdmin::new(unattended());
    admin.assert_healthy();
    let keys = admin.etcd.keys("etcd-1").unwrap();
    assert!(keys.keys().any(|key| key.starts_with("/kubernetes.io/minions/")));
    let before = admin.etcd.members()[0].clone();
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "n" } });
    let path = "/hosted/clusters/shop/api/v1/namespaces";
    send(&admin.sim, http::Method::POST, path, Some(namespace)).await;
    assert!(admin.values("/kubernetes.io/namespaces/n").iter().all(Option::is_some));
    let after = admin.etcd.members()[0].clone();
    assert!(after.revision > before.revision && after.hash != before.hash);
    let old = admin.json("etcd-2", &format!("endpoint hashkv --rev={}", before.revision)).await;
    assert_eq!(old[0]["HashKV"]["hash"], before.hash);
}

pub async fn replace_a_broken_member(admin: &EtcdAdmin) {
    let old = admin.etcd.members()[1].id;
    admin.etcd.corrupt("etcd-1").unwrap();
    admin.etcd.put("during", "outage").unwrap();
    admin.delete("pods", "etcd-1").await;
    admin.pass(60).await;
    assert_eq!(admin.ready(), 2, "the pod alone comes back with its broken disk");
    let state = &admin.pod_status("etcd-1")["containerStatuses"][0]["state"];
    assert_eq!(state["waiting"]["reason"], "CrashLoopBackOff");
    assert!(admin.try_exec("etcd-1", "sync", None).await.is_err());

    let claim = admin.uid(&PERSISTENTVOLUMECLAIMS, "data-etcd-1");
    admin.replace("etcd-1").await;
    admin.until("all members are ready", |admin| admin.ready() == 3).await;
    assert_ne!(admin.uid(&PERSISTENTVOLUMECLAIMS, "data-etcd-1"), claim);
    assert_ne!(admin.etcd.members()[1].id, old);
    assert_eq!(admin.values("during")[1].as_deref(), Some("outage"));
    admin.assert_healthy();
}

#[tokio::test(start_paused = true)]
async fn an_empty_disk_is_exchanged_while_the_others_answer() {
    replace_a_broken_member(&EtcdAdmin::new(unattended())).await;
}

pub async fn add_a_missing_member(admin: &EtcdAdmin) {
    assert_eq!(admin.etcd.members()[0].listed, ["etcd-0", "etcd-1"]);
    admin.replace("etcd-2").await;
    admin.pass(20).await;
    assert_eq!(admin.ready(), 2, "an empty disk alone is not enough");
    let add = format!("member add etcd-2 --peer-urls={}", peer_url("etcd-2"));
    let added = admin.json("etcd-0", &add).await;
    assert!(added["member"]["name"].is_null() && added["member"]["ID"].is_u64());
    admin.replace("etcd-2").await;
    admin.until("all members are ready", |admin| admin.ready() == 3).await;
    admin.assert_healthy();
}

#[tokio::test(start_paused = true)]
async fn a_missing_member_must_be_added_before_its_disk_is_replaced() {
    let state = EtcdState::MemberMissing;
    add_a_missing_member(&EtcdAdmin::new(EtcdShape { state, ..unattended() })).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_the_survivor_gives_status_and_snapshot_but_no_list() {
    let state = EtcdState::QuorumLost;
    let admin = EtcdAdmin::new(EtcdShape { state, ..EtcdShape::default() });
    assert_eq!(admin.ready(), 0);
    assert!(admin.condition("EtcdAvailable").unwrap().starts_with("False"));
    let recovery = admin.condition("EtcdRecoveryActive");
    assert_eq!(recovery.as_deref(), Some("False/EtcdRecoveryJobFailed"));
    let status = &admin.json("etcd-0", "endpoint status").await[0]["Status"];
    assert_eq!(status["errors"], json!(["etcdserver: no leader"]));
    assert!(status["leader"].is_null());
    admin.run("etcd-0", &format!("etcdctl snapshot save /tmp/s {CONNECT}")).await;
    assert_eq!(admin.failure("etcd-0", &format!("etcdctl member list {CONNECT}")).await.0, 1);

    admin.mount("etcd-2").await;
    let inspect = "etcdctl snapshot status /var/lib/data/member/snap/db -w json";
    let oldest: serde_json::Value = admin.run("disk", inspect).await.parse().unwrap();
    assert!(oldest["revision"].as_u64().unwrap() < status["header"]["revision"].as_u64().unwrap());
    assert!(admin.etcd.violations()[0].ends_with("pod disk still mounts data-etcd-2"));

    // A member that starts without a quorum serves no client.
    admin.etcd.crash("etcd-0").unwrap();
    admin.pass(30).await;
    assert_eq!(admin.failure("etcd-0", &format!("etcdctl endpoint status {CONNECT}")).await.0, 1);
}

#[tokio::test(start_paused = true)]
async fn deleting_a_second_member_is_a_violation() {
    let admin = EtcdAdmin::new(unattended());
    let old = admin.uid(&PODS, "etcd-0");
    admin.delete("pods", "etcd-0").await;
    admin.until("it is back", |a| a.uid(&PODS, "etcd-0") != old && a.ready() == 3).await;
    admin.assert_healthy();
    admin.etcd.corrupt("etcd-2").unwrap();
    admin.delete("pods", "etcd-1").await;
    admin.pass(1).await;
    assert!(admin.etcd.violations()[0].contains("deleting pod etcd-1 cost the quorum"));
}

#[tokio::test(start_paused = true)]
async fn a_member_is_away_with_its_node_and_catches_up() {
    let admin = EtcdAdmin::new(EtcdShape::default());
    let pod = admin.get(&PODS, "etcd-1").unwrap();
    admin.sim.disturb(WorldFault::NodeSilent {
        when: When::default(),
        node: pod["spec"]["nodeName"].as_str().unwrap().to_owned(),
        minutes: Some(3.0),
    });
    admin.until("it is not ready", |admin| admin.ready() == 2).await;
    assert!(admin.etcd.keys("etcd-1").is_err());
    admin.etcd.put("during", "outage").unwrap();
    admin.until("it is back", |admin| admin.ready() == 3).await;
    assert_eq!(admin.values("during")[1].as_deref(), Some("outage"));
    assert_eq!(admin.condition("EtcdRecoveryActive"), None);
    admin.assert_healthy();
}

#[tokio::test(start_paused = true)]
async fn a_single_replica_keeps_its_keys_over_a_restart() {
    let mut shape = shape(EtcdShape::default());
    shape.hosted.as_mut().unwrap().clusters[0].single_replica = true;
    let admin = EtcdAdmin::of(shape);
    admin.etcd.put("before", "restart").unwrap();
    admin.delete("pods", "etcd-0").await;
    admin.until("it is away", |admin| admin.ready() == 0).await;
    admin.until("it is back", |admin| admin.ready() == 1).await;
    assert_eq!(admin.etcd.members()[0].listed, ["etcd-0"]);
    assert_eq!(admin.etcd.keys("etcd-0").unwrap()["before"], "restart");
    assert_eq!(admin.etcd.violations(), [""; 0]);
}

/// upstream: silent-node
#[tokio::test(start_paused = true)]
async fn a_member_and_its_claim_stay_on_a_node_that_is_off_until_the_pod_is_forced() {
    let mut shape = shape(EtcdShape::default());
    shape.pools[0].nodes = 6;
    shape.health_check_minutes = None;
    let admin = EtcdAdmin::of(shape);
    admin.sim.disturb(WorldFault::NodeOff {
        when: When::default(),
        node: format!("pod/{NS}/etcd-2"),
        minutes: None,
    });
    admin.pass(600).await;
    let claim = || admin.uid(&PERSISTENTVOLUMECLAIMS, "data-etcd-2");
    let before = claim();
    admin.delete("persistentvolumeclaims", "data-etcd-2").await;
    admin.delete("pods", "etcd-2").await;
    admin.pass(1800).await;
    assert_eq!((admin.ready(), claim()), (2, before.clone()));
    // No kubelet is there to report the container's end.
    let state = &admin.pod_status("etcd-2")["containerStatuses"][0]["state"];
    assert!(state["running"].is_object(), "{state}");
    let outcome = exec_outcome(&admin.sim, NS, "etcd-2", "ls /tmp").await;
    assert!(outcome.ends_with("no route to host"), "{outcome}");
    admin.delete("pods", "etcd-2?gracePeriodSeconds=0").await;
    admin.until("it is back", |admin| admin.ready() == 3).await;
    assert_ne!(claim(), before);
    admin.assert_healthy();
}

/// upstream: exec-on-silent-node
#[tokio::test(start_paused = true)]
async fn a_command_gets_no_status_if_its_node_goes_off() {
    let admin = EtcdAdmin::new(EtcdShape::default());
    admin.sim.disturb(WorldFault::NodeOff {
        when: When { after_minutes: 0.5, ..When::default() },
        node: format!("pod/{NS}/etcd-2"),
        minutes: None,
    });
    let command = exec_outcome(&admin.sim, NS, "etcd-2", "sleep 60");
    let hour = std::time::Duration::from_secs(3600);
    assert!(tokio::time::timeout(hour, command).await.is_err());
}
