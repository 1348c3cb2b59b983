//! `hosted-etcd-restore`.

use serde_json::json;
use windlass_activities::hosted::etcd::WRITERS;
use windlass_activities::meaning::Harm;
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, Before};
use windlass_history::report::aftermath::Stop;
use windlass_history::report::change;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::etcd::{EtcdShape, EtcdState, EtcdVersion};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    DEPLOYMENTS, HOSTEDCLUSTERS, JOBS, PERSISTENTVOLUMECLAIMS, STATEFULSETS,
};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{TestCluster, on_activity};

use super::super::roles::assert_within_roles;
use super::support::{
    BACKUP, MEMBERS, PLANE, RESTORE, RESTORE_GATES, assert_everywhere, assert_healthy,
    assert_reverted, assert_says, blockers, changes_left, cluster, etcd, names, pass, paused_until,
    question, reject, restore_input, result, run_directories, shape, snapshot_file, snapshot_input,
    start, start_with, unattended,
};
use crate::unfinished::{model, remaining, warns, way_out};
use crate::unpaused::{die_in, resume_despite_hold};

fn healthy() -> TestCluster {
    cluster(RESTORE, unattended(EtcdState::Healthy))
}

fn pause(cluster: &TestCluster) {
    cluster
        .sim
        .store()
        .modify(&HOSTEDCLUSTERS, Some("clusters"), "shop", |it| {
            it["spec"]["pausedUntil"] = json!("true");
        })
        .unwrap();
}

/// Runs up to the point of no return, with a snapshot that lacks the key `later`.
async fn go_back(cluster: &TestCluster) -> tempfile::NamedTempFile {
    etcd(&cluster.sim).put("earlier", "1").unwrap();
    let file = snapshot_file(&cluster.sim);
    etcd(&cluster.sim).put("later", "2").unwrap();
    start(cluster, &restore_input(file.path().to_str()), &["restore-etcd"]).await;
    assert_says(&question(cluster, "resume-writers"), &["those writes are lost"]);
    file
}

/// Catches: the data is taken from the first member, or from one that fell behind.
#[tokio::test(start_paused = true)]
async fn the_newest_volume_is_restored_and_other_clusters_stay_untouched() {
    let mut hosted = HostedShape::default();
    hosted.cluster_mut("shop").etcd = unattended(EtcdState::Healthy);
    let cluster = TestCluster::new(RESTORE, ClusterShape::management(hosted), Scenario::default());
    let sim = &cluster.sim;
    let baseline = HostedBaseline::of(sim);
    etcd(sim).corrupt("etcd-0").unwrap();
    pass(&cluster, 30).await;
    etcd(sim).put("last-write", "kept").unwrap();
    etcd(sim).corrupt("etcd-1").unwrap();
    pass(&cluster, 30).await;
    let input = restore_input(None);
    let plan = cluster.plan(&input).await.unwrap();
    assert_eq!((plan.gates(), plan.blockers), (names(&RESTORE_GATES), vec![]));
    assert_eq!(cluster.effects(), [""; 0]);

    start(&cluster, &input, &RESTORE_GATES).await;
    let old = format!("/var/lib/data.{:#}", cluster.run_id());
    assert_says(&result(&cluster)["follow_up"].to_string(), &[&old]);
    assert_healthy(sim);
    assert_everywhere(sim, "last-write", Some("kept"));
    assert_reverted(&cluster);
    assert!(sim.hosted().unwrap().is_up("shop"));
    assert_eq!(sim.hosted().unwrap().ledger().restarts.len(), 1);
    assert_eq!(baseline.check_maintenance(sim, "shop"), []);
    assert_within_roles(&cluster, RESTORE, "shop");
}

#[tokio::test(start_paused = true)]
async fn a_file_is_restored_with_the_tools_of_each_etcd_version() {
    for (version, bumps) in
        [(EtcdVersion::V3_4, false), (EtcdVersion::V3_5, true), (EtcdVersion::V3_6, true)]
    {
        let shape = EtcdShape { version: Some(version), ..unattended(EtcdState::Healthy) };
        let cluster = cluster(RESTORE, shape);
        let _file = go_back(&cluster).await;
        cluster.approve("resume-writers").await.unwrap();
        let follow_up = result(&cluster)["follow_up"].to_string();
        assert_eq!(follow_up.contains("can't bump revisions"), !bumps);
        assert_eq!(etcd(&cluster.sim).members()[0].revision > 1_000_000_000, bumps);
        assert_healthy(&cluster.sim);
        assert_everywhere(&cluster.sim, "earlier", Some("1"));
        assert_everywhere(&cluster.sim, "later", None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_replica_is_restored() {
    let mut shape = shape(unattended(EtcdState::Healthy));
    shape.hosted.as_mut().unwrap().cluster_mut("shop").single_replica = true;
    let cluster = TestCluster::new(RESTORE, shape, Scenario::default());
    let _file = go_back(&cluster).await;
    cluster.approve("resume-writers").await.unwrap();
    result(&cluster);
    let etcd = etcd(&cluster.sim);
    assert_eq!(etcd.members()[0].listed, ["etcd-0"]);
    let keys = etcd.keys("etcd-0").unwrap();
    assert!(keys.contains_key("earlier") && !keys.contains_key("later"));
    assert_reverted(&cluster);
}

#[tokio::test(start_paused = true)]
async fn a_rejection_or_cancellation_at_the_last_gate_brings_the_old_data_back() {
    let gate = "resume-writers".to_owned();
    let approve = Action::Approve { gate: gate.clone(), seen: None, plan: None, in_advance: false };
    // The last person thinks again before a worker has acted on their approval.
    let stories =
        [vec![Action::Reject { gate }], vec![Action::Cancel], vec![approve, Action::Cancel]];
    for actions in stories {
        let cluster = healthy();
        let _file = go_back(&cluster).await;
        assert_everywhere(&cluster.sim, "later", None);
        for action in actions {
            cluster.send(action).unwrap().unwrap();
        }
        cluster.resume(None).await.unwrap();
        cluster.assert_failed();
        assert_reverted(&cluster);
        pass(&cluster, 300).await;
        assert_healthy(&cluster.sim);
        assert_everywhere(&cluster.sim, "later", Some("2"));
        assert_eq!(MEMBERS.map(|it| run_directories(&cluster.sim, it)), [[""; 0]; 3]);
    }
}

/// Catches: the restored data is discarded although it may have new writes.
#[tokio::test(start_paused = true)]
async fn restored_data_stays_once_an_api_server_was_started_by_hand() {
    let cluster = healthy();
    let _file = go_back(&cluster).await;
    cluster
        .sim
        .store()
        .modify(&DEPLOYMENTS, Some(PLANE), "kube-apiserver", |it| {
            it["spec"]["replicas"] = json!(3);
        })
        .unwrap();
    etcd(&cluster.sim).put("newest", "3").unwrap();
    reject(&cluster, "resume-writers").await;
    assert_says(&cluster.assert_failed(), &["that data stays", "/var/lib/data."]);
    assert_everywhere(&cluster.sim, "newest", Some("3"));
    assert_reverted(&cluster);
}

#[tokio::test(start_paused = true)]
async fn etcd_stays_stopped_if_the_old_data_cannot_be_put_back() {
    let cluster = healthy();
    let refuse = || Before::Fail(ActivityError::permanent("injected", "an injected failure"));
    start(&cluster, &restore_input(None), &["restore-etcd"]).await;
    assert!(warns(&cluster, Stop::Pause) && !warns(&cluster, Stop::End));
    let gate = "resume-writers".to_owned();
    cluster.send(Action::Reject { gate }).unwrap().unwrap();
    let hook = on_activity("revert-etcd-data", refuse);
    cluster.resume(Some(hook)).await.unwrap();
    assert!(warns(&cluster, Stop::End));
    reject(&cluster, "retry-revert-etcd-2").await;
    assert_says(&cluster.assert_failed(), &["could not be undone", "windlass leftovers"]);
    let left = changes_left(&cluster.sim);
    assert_says(&left.join(" "), &["statefulset/etcd", "kube-apiserver", "hosted-pause"]);
    let held = cluster.state().unwrap().held;
    assert!(left.iter().all(|key| held.contains_key(key)), "{left:?}");
    assert!(held.contains_key("unfinished/etcd-data/clusters/shop/etcd-0"));

    let run = model(&cluster);
    assert_says(&way_out(&run), &["Starting the control plane by hand"]);
    let shown = change::left_by(&run).join("\n");
    assert!(!shown.contains("--replicas"), "{shown}");
    // No member has its old data back, so all agree on the restored data.
    for (resource, name) in [(&STATEFULSETS, "etcd"), (&DEPLOYMENTS, "kube-apiserver")] {
        assert_eq!(remaining(&cluster, &run).await, [Harm::EtcdData]);
        let scale = |it: &mut serde_json::Value| it["spec"]["replicas"] = json!(3);
        let store = cluster.sim.store();
        store.modify(resource, Some(PLANE), name, scale).unwrap();
        pass(&cluster, 300).await;
    }
    assert_eq!(remaining(&cluster, &run).await, []);
    assert_within_roles(&cluster, RESTORE, "shop");
}

/// Catches: the upload is not compared with the pinned checksum.
#[tokio::test(start_paused = true)]
async fn a_file_that_changes_after_the_approval_is_not_restored() {
    let cluster = healthy();
    let file = snapshot_file(&cluster.sim);
    let input = restore_input(file.path().to_str());
    let path = file.path().to_owned();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100] ^= 1;
    let damage = move || {
        std::fs::write(&path, &bytes).unwrap();
        Before::Proceed
    };
    start_with(&cluster, &input, &RESTORE_GATES, "stage-etcd-data", damage).await;
    assert_says(&question(&cluster, "retry-stage-etcd-0"), &["no longer has SHA-256"]);
    assert!(!cluster.effects().iter().any(|it| it.contains("command=mv")));

    let cluster = healthy();
    let file = snapshot_file(&cluster.sim);
    start(&cluster, &restore_input(file.path().to_str()), &[]).await;
    etcd(&cluster.sim).put("other", "content").unwrap();
    std::fs::write(&file, etcd(&cluster.sim).snapshot().unwrap()).unwrap();
    cluster.approve("restore-etcd").await.unwrap();
    assert_says(&cluster.assert_failed(), &["SHA-256", "plan again"]);
    assert_eq!(cluster.effects(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_another_cluster_is_refused() {
    let lab = ClusterShape::management(HostedShape::only("lab"));
    let lab = TestCluster::new(BACKUP, lab, Scenario::default());
    let mut input = snapshot_input();
    input["terms"]["cluster"] = json!("clusters/lab");
    start(&lab, &input, &[]).await;
    let input = restore_input(result(&lab)["backup"].as_str());
    let plan = healthy().plan(&input).await.unwrap();
    assert_says(&plan.blockers.join("\n"), &["the snapshot is from clusters/lab"]);
    assert_says(&plan.local.join("\n"), &["upload it to the cluster"]);
}

#[tokio::test(start_paused = true)]
async fn a_stateful_set_that_would_delete_its_volumes_is_refused() {
    let cluster = healthy();
    // Otherwise the operator resets the policy.
    pause(&cluster);
    pass(&cluster, 60).await;
    cluster
        .sim
        .store()
        .modify(&STATEFULSETS, Some(PLANE), "etcd", |set| {
            set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] = json!("Delete");
        })
        .unwrap();
    assert_says(&blockers(&cluster, &restore_input(None)).await, &["would delete its volumes"]);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_was_paused_stays_paused() {
    let cluster = cluster(RESTORE, unattended(EtcdState::QuorumLost));
    pause(&cluster);
    start(&cluster, &restore_input(None), &RESTORE_GATES).await;
    assert_says(&result(&cluster)["follow_up"].to_string(), &["end the pause", "hosted-restart"]);
    assert_eq!(paused_until(&cluster.sim), "true");
    assert_healthy(&cluster.sim);
}

#[tokio::test(start_paused = true)]
async fn a_repair_that_cannot_succeed_is_ended_and_not_waited_out() {
    let cluster = cluster(RESTORE, EtcdShape::default());
    etcd(&cluster.sim).lose_quorum().unwrap();
    pass(&cluster, 120).await;
    let job = || cluster.sim.store().get(&JOBS, Some(PLANE), "etcd-recovery");
    assert_eq!(job().unwrap()["status"]["active"], 1);
    let began = cluster.sim.clock().now();
    start(&cluster, &restore_input(None), &["restore-etcd"]).await;
    question(&cluster, "resume-writers");
    assert!(job().is_none());
    assert!((cluster.sim.clock().now() - began).num_minutes() < 10);
    assert_within_roles(&cluster, RESTORE, "shop");
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_claim_was_deleted_gets_a_new_one() {
    let cluster = cluster(RESTORE, unattended(EtcdState::QuorumLost));
    let stuck = || Before::Fail(ActivityError::permanent("injected", "an injected failure"));
    start_with(&cluster, &restore_input(None), &RESTORE_GATES, "inspect-etcd-volumes", stuck).await;
    question(&cluster, "retry-volumes");
    let any = Preconditions::default();
    cluster.sim.store().delete(&PERSISTENTVOLUMECLAIMS, Some(PLANE), "data-etcd-1", &any).unwrap();
    pass(&cluster, 60).await;
    cluster.approve("retry-volumes").await.unwrap();
    assert_says(&result(&cluster)["evidence"].to_string(), &["etcd-1 had no usable data"]);
    assert_healthy(&cluster.sim);
    assert_within_roles(&cluster, RESTORE, "shop");
}

/// The member was running, but its volume can't be read once it has stopped.
#[tokio::test(start_paused = true)]
async fn a_volume_that_is_behind_what_etcd_reported_needs_its_own_approval() {
    let cluster = cluster(RESTORE, unattended(EtcdState::QuorumLost));
    let stuck = || Before::Fail(ActivityError::permanent("injected", "an injected failure"));
    start_with(&cluster, &restore_input(None), &RESTORE_GATES, "inspect-etcd-volumes", stuck).await;
    let any = Preconditions::default();
    for claim in ["data-etcd-0", "data-etcd-1"] {
        cluster.sim.store().delete(&PERSISTENTVOLUMECLAIMS, Some(PLANE), claim, &any).unwrap();
    }
    pass(&cluster, 60).await;
    cluster.approve("retry-volumes").await.unwrap();
    assert_says(&question(&cluster, "lose-writes"), &["Restore from etcd-2"]);
}

/// Catches: the runner stops them again, and swaps the live data for the snapshot.
#[tokio::test(start_paused = true)]
async fn api_servers_that_people_have_started_again_keep_serving() {
    let cluster = healthy();
    let sim = &cluster.sim;
    let file = snapshot_file(sim);
    let input = restore_input(file.path().to_str());
    die_in(&cluster, "await-plane-stopped", &input, &names(&RESTORE_GATES)).await;
    pass(&cluster, 600).await;
    for name in WRITERS {
        let scale = |it: &mut serde_json::Value| it["spec"]["replicas"] = json!(3);
        sim.store().modify(&DEPLOYMENTS, Some(PLANE), name, scale).unwrap();
    }
    pass(&cluster, 1800).await;
    etcd(sim).put("rescued", "1").unwrap();

    resume_despite_hold(&cluster).await;
    assert_says(&question(&cluster, "retry-stop"), &["end this run instead"]);
    assert!(sim.hosted().unwrap().is_up("shop"));
    reject(&cluster, "retry-stop").await;
    assert_reverted(&cluster);
    assert_everywhere(sim, "rescued", Some("1"));
}
