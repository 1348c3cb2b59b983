//! A rollback with a firewall that the network operator can't convert, by when the firewall appears.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::view::RunView;
use windlass_history::run::model::RunModel;
use windlass_history::run::unfinished::Unfinished;
use windlass_sim::store::resources::EGRESSFIREWALLS;
use windlass_tests::migration::{
    OPERATOR, assert_each_rebooted, assert_migrated_to_sdn, cluster_for, live, patch_by_hand,
    to_sdn,
};
use windlass_tests::{Proof, RunOutcome, TestCluster};

const CAUSE: &str = "egressfirewall mail/default has ports in spec.egress[0]";
const REQUEST: &str = r#""migration":{"#;
const SWITCH: &str = "/spec/networkType";

fn edit_rule(cluster: &TestCluster, edit: fn(&mut Value)) {
    let store = cluster.sim.store();
    let edited = store.modify(&EGRESSFIREWALLS, Some("mail"), "default", |firewall| {
        edit(&mut firewall["spec"]["egress"][0]);
    });
    edited.unwrap();
}

fn add_ports(rule: &mut Value) {
    rule["ports"] = json!([{"protocol": "TCP", "port": 25}]);
}

fn remove_ports(rule: &mut Value) {
    rule.as_object_mut().unwrap().remove("ports");
}

/// Adds the ports right after the run has written this text.
async fn start_and_spoil(cluster: &TestCluster, proof: &Proof, write: &str) {
    let spoil = async {
        let audit = cluster.sim.audit();
        audit.next_write(|it| it.body.to_string().contains(write)).await;
        edit_rule(cluster, add_ports);
    };
    let start = cluster.start(&proof.input, &proof.approvals, None, None);
    tokio::join!(spoil, start).1.unwrap();
}

#[track_caller]
fn assert_asks(cluster: &TestCluster, gate: &str, text: &str) {
    cluster.assert_at_gate(gate);
    let question = cluster.gate_text(gate);
    assert!(question.contains(text), "{question}");
}

#[track_caller]
fn assert_completed(cluster: &TestCluster) {
    cluster.assert_completed();
    assert_migrated_to_sdn(&cluster.sim);
}

/// Follows the gate's advice.
async fn fix_and_approve(cluster: &TestCluster, gate: &str) {
    assert_asks(cluster, gate, CAUSE);
    edit_rule(cluster, remove_ports);
    cluster.sim.clock().sleep(Duration::from_mins(17)).await;
    cluster.approve(gate).await.unwrap();
    assert_completed(cluster);
}

#[tokio::test(start_paused = true)]
async fn the_plan_and_the_request_refuse_it_unless_it_is_left_behind() {
    let cluster = cluster_for(&to_sdn());
    let gates = ["etcd-backup".to_owned()];
    cluster.run(&json!({}), &gates).await;
    edit_rule(&cluster, add_ports);
    for live in [false, true] {
        let found = cluster.blockers(&json!({"live": live})).await.unwrap().concat();
        assert!(
            found.contains(CAUSE) && found.contains("--leave-behind egress-firewall"),
            "{found}"
        );
    }
    cluster.approve("switch-network").await.unwrap();
    assert!(matches!(cluster.ending(), RunOutcome::Failed(why) if why.contains(CAUSE)));
    assert!(cluster.state().unwrap().held.is_empty());

    let cluster = cluster.next_run("ovn-to-sdn");
    let input = json!({"features": {"egress_firewall": false}});
    cluster.run(&input, &to_sdn().approvals).await;
    assert_completed(&cluster);
}

#[tokio::test(start_paused = true)]
async fn the_switch_checks_again() {
    let cluster = cluster_for(&to_sdn());
    start_and_spoil(&cluster, &to_sdn(), REQUEST).await;
    let patch = json!({"spec": {"migration": {"features": {"egressFirewall": false}}}});
    assert_asks(&cluster, "retry-switch", &patch.to_string());
    assert!(!cluster.effects().concat().contains(SWITCH));
    patch_by_hand(&cluster, OPERATOR, patch).await;
    cluster.approve("retry-switch").await.unwrap();
    assert_asks(&cluster, "egress-differs", "mail no longer has an egress firewall");
    cluster.approve("egress-differs").await.unwrap();
    assert_completed(&cluster);
}

#[tokio::test(start_paused = true)]
async fn after_the_switch_the_nodes_reboot_without_a_status() {
    let cluster = cluster_for(&to_sdn());
    start_and_spoil(&cluster, &to_sdn(), SWITCH).await;
    assert_asks(&cluster, "prepare-nodes", CAUSE);
    assert_each_rebooted(&cluster.sim, 1, "without a status");
    cluster.approve("prepare-nodes").await.unwrap();
    fix_and_approve(&cluster, "retry-egress").await;
}

fn reports_outage(cluster: &TestCluster) -> bool {
    let run = RunModel::new(RunView::fold(&cluster.history()).unwrap());
    !Unfinished::of(&run).is_empty()
}

#[tokio::test(start_paused = true)]
async fn the_outage_is_reported_and_adopted_without_a_status() {
    let mut proof = to_sdn();
    let cluster = cluster_for(&proof);
    let clock = cluster.sim.clock().clone();
    let switched = async {
        let audit = cluster.sim.audit();
        audit.next_write(|it| it.body.to_string().contains(REQUEST)).await;
        assert!(!reports_outage(&cluster));
        audit.next_write(|it| it.body.to_string().contains(SWITCH)).await;
        clock.sleep(Duration::from_secs(10)).await;
        assert!(reports_outage(&cluster));
        cluster.send_with_reason(Action::Cancel, "test").await.unwrap().unwrap();
    };
    tokio::join!(switched, start_and_spoil(&cluster, &proof, SWITCH));
    clock.sleep(Duration::from_secs(300)).await;

    let cluster = cluster.next_run(proof.workflow);
    proof.approvals.push("adopt".to_owned());
    cluster.run(&json!({"adopt": true}), &proof.approvals).await;
    assert!(!reports_outage(&cluster));
    assert_asks(&cluster, "retry-egress", CAUSE);
    edit_rule(&cluster, remove_ports);
    clock.sleep(Duration::from_mins(17)).await;
    cluster.approve("retry-egress").await.unwrap();
    // The fix has changed the rule.
    assert_asks(&cluster, "egress-differs", "mail has another egress firewall");
    cluster.approve("egress-differs").await.unwrap();
    assert_completed(&cluster);
}

#[tokio::test(start_paused = true)]
async fn a_live_migration_that_stands_still_names_the_cause() {
    let proof = live(to_sdn());
    let cluster = cluster_for(&proof);
    let repair = async {
        cluster.sim.clock().sleep(Duration::from_mins(40)).await;
        let shown = cluster.progress().await.concat();
        assert!(shown.starts_with("!! ") && shown.contains(CAUSE), "{shown}");
        edit_rule(&cluster, remove_ports);
    };
    tokio::join!(repair, start_and_spoil(&cluster, &proof, "networkType"));
    assert_completed(&cluster);
}
