//! A member's node is off or is reset, or an alarm comes back. Each test does what the run advises.

use serde_json::{Value, json};
use windlass_engine::Before;
use windlass_sim::hosted::VolumeReach;
use windlass_sim::hosted::etcd::EtcdState;
use windlass_sim::hosted::shape::managed;
use windlass_sim::store::Removal;
use windlass_sim::store::resources::{PERSISTENTVOLUMECLAIMS, PODS, WEBHOOKS};
use windlass_sim::{Scenario, Sim};
use windlass_tests::TestCluster;

use super::support::{
    PLANE, REPLACE, REPLACE_GATES, RESTORE, RESTORE_GATES, assert_everywhere, assert_healthy,
    assert_reverted, assert_says, blockers, cluster, etcd, pass, question, replace_input,
    restore_input, result, shape, snapshot_file, start, start_with, unattended,
};

/// A cluster with local volumes, a node to spare, and the key `order`.
fn on_bare_metal(workflow: &'static str) -> TestCluster {
    let mut shape = shape(unattended(EtcdState::Healthy)).with_pools("worker=6").unwrap();
    shape.health_check_minutes = None;
    managed(&mut shape).storage = VolumeReach::Node;
    let cluster = TestCluster::new(workflow, shape, Scenario::default());
    etcd(&cluster.sim).put("order", "paid").unwrap();
    cluster
}

/// Returns the name of the pod's node.
fn switch_off(sim: &Sim, pod: &str, minutes: Option<u32>) -> String {
    let pod = sim.store().get(&PODS, Some(PLANE), pod).unwrap();
    let node = pod["spec"]["nodeName"].as_str().unwrap();
    let fault = json!({"kind": "node-off", "node": node, "minutes": minutes});
    sim.disturb(serde_json::from_value(fault).unwrap());
    node.to_owned()
}

/// Runs the `oc delete` command that a text gives.
#[track_caller]
fn follow(sim: &Sim, advice: &str) {
    let start = format!("oc -n {PLANE} delete ");
    let command = advice.split('`').find_map(|it| it.strip_prefix(&start));
    let words: Vec<&str> = command.expect(advice).split(' ').collect();
    let removal =
        Removal { grace_seconds: words.contains(&"--force").then_some(0), ..Removal::default() };
    for word in words {
        let (kind, name) = match word.strip_prefix("pvc/") {
            Some(claim) => (&PERSISTENTVOLUMECLAIMS, claim),
            None if word == "pod" || word.starts_with("--") => continue,
            None => (&PODS, word.trim_start_matches("pod/")),
        };
        let deleted = sim.store().delete_with(kind, Some(PLANE), name, &removal);
        deleted.unwrap();
    }
}

/// Starts a run. Once it has waited for two minutes for the silent node, follows the plan's advice.
async fn start_and_force(cluster: &TestCluster, node: &str, input: &Value, gates: &[&str]) {
    let plan = cluster.plan(input).await.unwrap();
    assert_eq!(plan.blockers, [""; 0]);
    let warnings = plan.warnings.join("\n");
    let silence = format!("node {node} has been silent since");
    assert_says(&warnings, &[&silence, "A lost node", "data-etcd-2"]);
    let is_waiting = async || {
        let said = cluster.progress().await.join("\n");
        said.contains(&format!("!! node {node} is silent, and has pod"))
    };
    let person = async {
        for _ in 0..120 {
            pass(cluster, 5).await;
            if is_waiting().await {
                pass(cluster, 120).await;
                assert!(is_waiting().await, "the run did not wait for a person");
                return follow(&cluster.sim, &warnings);
            }
        }
        panic!("no wait named the node: {:?}", cluster.progress_log());
    };
    tokio::join!(start(cluster, input, gates), person);
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_node_is_off_is_replaced_once_a_person_has_forced_its_pod() {
    let cluster = on_bare_metal(REPLACE);
    let node = switch_off(&cluster.sim, "etcd-2", None);
    pass(&cluster, 90).await;
    start_and_force(&cluster, &node, &replace_input("etcd-2"), &REPLACE_GATES).await;
    assert_eq!(result(&cluster)["replaced"], true);
    assert_healthy(&cluster.sim);
    assert_everywhere(&cluster.sim, "order", Some("paid"));
    assert_reverted(&cluster);
}

#[tokio::test(start_paused = true)]
async fn a_restore_needs_one_command_for_the_pods_of_a_lost_node_and_one_for_its_volume() {
    let cluster = on_bare_metal(RESTORE);
    let node = switch_off(&cluster.sim, "etcd-2", None);
    pass(&cluster, 90).await;
    let began = cluster.sim.clock().now();
    start_and_force(&cluster, &node, &restore_input(None), &RESTORE_GATES).await;
    let asked = question(&cluster, "retry-volumes");
    assert_says(&asked, &[&node, "silent since", "as an administrator"]);
    // The restore could not read the volume, so the warning must precede the command that drops it.
    let (before, _) = asked.split_once("as an administrator").unwrap();
    assert_says(before, &["newest writes", "only if you have a snapshot"]);
    assert!((cluster.sim.clock().now() - began).num_minutes() < 10);

    follow(&cluster.sim, &asked);
    pass(&cluster, 10).await;
    cluster.approve("retry-volumes").await.unwrap();
    result(&cluster);
    assert_healthy(&cluster.sim);
    assert_everywhere(&cluster.sim, "order", Some("paid"));
}

/// Catches: a node that only reboots opens a gate.
#[tokio::test(start_paused = true)]
async fn a_restore_outlasts_a_reset_of_the_node_that_it_uploads_to() {
    let cluster = on_bare_metal(RESTORE);
    let input = restore_input(None);
    let reset = async {
        let store = cluster.sim.store();
        let pod = "windlass-disk-etcd-0";
        let runs = || store.get(&PODS, Some(PLANE), pod);
        while runs().is_none_or(|it| it["status"]["phase"] != "Running") {
            pass(&cluster, 1).await;
        }
        switch_off(&cluster.sim, pod, Some(3))
    };
    let ((), node) = tokio::join!(start(&cluster, &input, &RESTORE_GATES), reset);
    result(&cluster);
    let said = cluster.progress_log().join("\n");
    assert_says(&said, &[&format!("node {node} is silent")]);
    assert_everywhere(&cluster.sim, "order", Some("paid"));
}

/// upstream: etcd-alarm-in-snapshot
#[tokio::test(start_paused = true)]
async fn a_corrupt_alarm_in_the_file_is_disarmed_and_named_at_the_last_gate() {
    let cluster = cluster(RESTORE, unattended(EtcdState::Healthy));
    etcd(&cluster.sim).raise_corrupt("etcd-1").unwrap();
    let file = snapshot_file(&cluster.sim);
    let input = restore_input(file.path().to_str());
    start(&cluster, &input, &["restore-etcd"]).await;
    assert_says(&question(&cluster, "resume-writers"), &["CORRUPT alarm"]);
    cluster.approve("resume-writers").await.unwrap();
    result(&cluster);
    etcd(&cluster.sim).put("order", "paid").unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_full_database_in_the_file_is_left_to_a_person() {
    let cluster = cluster(RESTORE, unattended(EtcdState::Healthy));
    etcd(&cluster.sim).raise_no_space("etcd-1").unwrap();
    let file = snapshot_file(&cluster.sim);
    let input = restore_input(file.path().to_str());
    let never = || -> Before { panic!("NOSPACE was disarmed") };
    start_with(&cluster, &input, &RESTORE_GATES, "disarm-etcd-alarm", never).await;
    cluster.assert_at_gate("retry-etcd-whole");
    let said = cluster.progress_log().join("\n");
    assert_says(&said, &["!! etcd is not healthy: etcd has an alarm"]);
}

#[tokio::test(start_paused = true)]
async fn a_webhook_that_the_hosted_cluster_serves_blocks_a_restore_but_no_replacement() {
    let hook = json!({
        "metadata": {"name": "audit"},
        "webhooks": [{
            "name": "exec.example.com",
            "clientConfig": {"url": "https://audit.apps.shop.example.com/exec"},
            "rules": [{"operations": ["CONNECT"], "apiGroups": [""], "resources": ["pods/exec"]}],
        }],
    });
    for (workflow, input, blocks) in
        [(RESTORE, restore_input(None), true), (REPLACE, replace_input("etcd-2"), false)]
    {
        let cluster = cluster(workflow, unattended(EtcdState::Healthy));
        cluster.sim.store().create(&WEBHOOKS, hook.clone()).unwrap();
        let found = blockers(&cluster, &input).await;
        assert_eq!(found.contains("hosted-outage"), blocks, "{found}");
    }
}
