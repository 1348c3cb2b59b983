//! Pools whose summary hides what their nodes have, and the runs that repair them.

use serde_json::{Value, json};
use windlass_activities::card::Spread;
use windlass_activities::hosted::pools::{AwaitNodePool, NodePoolGoal};
use windlass_activities::release::Release;
use windlass_cluster::HostedName;
use windlass_sim::ClusterShape;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{HostedPlatform, NodePoolShape, UpgradeType};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{CAPI_MACHINES, CLUSTEROPERATORS, NODEPOOLS, NODES};
use windlass_tests::assert_rule;

use super::config::{CONFIG, GATES, IMAGE, KUBELET, input, shop, tuned};
use super::roles::assert_within_roles;
use super::update::support::{
    HostedTrial, MINUTE, accepting, assert_has, hosted, inside, settings,
};

const UPDATE: &str = "hosted-update";
const STATE: &str = "machineconfiguration.openshift.io/state";

fn one_pool(upgrade_type: UpgradeType) -> ClusterShape {
    let mut shape = shop(upgrade_type);
    let mut pool = NodePoolShape::new("shop-a", 3, upgrade_type);
    pool.reboot_minutes = Some(6.0);
    target(&mut shape, "shop").pools = vec![pool];
    shape
}

fn update() -> Value {
    json!({"terms": settings("shop"), "to": "4.16.25"})
}

fn removing(name: &str) -> Value {
    let input = json!({"terms": settings("shop"), "changes": {"removed": [name]}});
    accepting(input, "hosted-drains")
}

fn as_repair(mut input: Value) -> Value {
    let checks = ["pools-steady", "hosted-health", "hosted-drains"];
    let accepted = checks.map(|it| json!({"check": it, "reason": "repair", "by": "tester"}));
    input["terms"]["accepted_checks"] = json!(accepted);
    input
}

fn edit_pool(trial: &HostedTrial, change: impl FnOnce(&mut Value)) {
    let store = trial.cluster.sim.store();
    store.modify(&NODEPOOLS, Some("clusters"), "shop-a", change).unwrap();
}

fn first_node(trial: &HostedTrial) -> String {
    let nodes = inside(&trial.cluster, "shop").list(&NODES);
    nodes[0]["metadata"]["name"].as_str().unwrap().to_owned()
}

async fn blockers(trial: &HostedTrial, input: &Value) -> String {
    trial.cluster.blockers(input).await.unwrap().concat()
}

/// The run is cancelled while the first node reboots.
async fn half_rolled(change: &str) -> HostedTrial {
    let trial = HostedTrial::new(CONFIG, one_pool(UpgradeType::InPlace)).await;
    let cancel = async || trial.cancel().await;
    trial.start_until(&input(&[change]), &GATES, "rebooted, and", cancel).await;
    trial.next(CONFIG)
}

#[track_caller]
fn assert_nodes_follow_pool(trial: &HostedTrial) {
    trial.completed();
    let pool = &trial.cluster.sim.store().list(&NODEPOOLS)[0];
    let hash =
        &pool["metadata"]["annotations"]["hypershift.openshift.io/nodePoolCurrentConfigVersion"];
    assert!(!pool["spec"]["config"].to_string().contains("pods"));
    for node in inside(&trial.cluster, "shop").list(&NODES) {
        let noted = &node["metadata"]["annotations"];
        assert_eq!(&noted["machineconfiguration.openshift.io/currentConfig"], hash);
    }
    assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
}

/// upstream: in-place-needs-new-hash
#[tokio::test(start_paused = true)]
async fn going_back_on_a_half_rolled_pool_reaches_all_nodes() {
    let old_values = input(&["kind: HostedCluster\nspec: {configuration: {image: null}}\n"]);
    for (change, back) in
        [(KUBELET, removing("pods")), (IMAGE, accepting(old_values, "hosted-drains"))]
    {
        let trial = half_rolled(change).await;
        let warnings = trial.warnings(&back).await;
        trial.start(&back, &GATES).await;
        assert_nodes_follow_pool(&trial);
        assert_has(&warnings, &["empty MachineConfig", "until a run has rolled its pool"]);
        assert_within_roles(&trial.cluster, CONFIG, "shop");
        assert_has(&blockers(&trial, &back).await, &["there is nothing to do"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_the_pool_has_forgotten_is_named_and_repaired() {
    let trial = half_rolled(KUBELET).await.next(UPDATE);
    edit_pool(&trial, |pool| pool["spec"]["config"] = json!([]));
    trial.cluster.sim.clock().sleep(20 * MINUTE).await;
    let advice = ["has another configuration on", "--remove-config windlass-reroll"];
    assert_has(&trial.warnings(&update()).await, &advice);
    let wait = AwaitNodePool {
        cluster: HostedName::new("clusters", "shop").into(),
        pool: "shop-a".to_owned(),
        goal: NodePoolGoal::Updated(Release {
            version: "4.16.21".parse().unwrap(),
            image: hosted(&trial.cluster).image("4.16.21").unwrap(),
        }),
        with_api: true,
        expected: Spread::RECONCILE,
        at_stop: None,
    };
    tokio::select! {
        end = trial.cluster.run_alone(wait, drop) => panic!("the wait has ended: {end:?}"),
        () = trial.cluster.sim.clock().sleep(5 * MINUTE) => {}
    }
    let trial = trial.next(CONFIG);
    trial.start(&removing("windlass-reroll"), &GATES).await;
    assert_nodes_follow_pool(&trial);
}

/// upstream: paused-pool-loses-user-data
#[tokio::test(start_paused = true)]
async fn a_held_on_delete_pool_that_has_lost_a_machine_finishes() {
    let mut shape = one_pool(UpgradeType::OnDelete);
    target(&mut shape, "shop").proxy = true;
    managed(&mut shape).user_data_minutes = 0.0;
    let trial = HostedTrial::new(UPDATE, shape).await;
    trial.start(&update(), &[]).await;
    trial.reject("pool-shop-a").await;
    let store = trial.cluster.sim.store();
    let machines = store.list(&CAPI_MACHINES);
    let name = machines[0]["metadata"]["name"].as_str().unwrap();
    store.delete(&CAPI_MACHINES, Some("clusters-shop"), name, &Preconditions::default()).unwrap();
    trial.cluster.sim.clock().sleep(10 * MINUTE).await;

    let trial = trial.next(UPDATE);
    let input = accepting(update(), "hosted-drains");
    assert_has(&trial.warnings(&input).await, &["has 2 of 3 nodes", "has no node on machine"]);
    trial.start(&input, &[]).await;
    assert_has(&trial.at_gate("pool-shop-a"), &["only 2 of 3 nodes"]);
    trial.cluster.approve("pool-shop-a").await.unwrap();
    assert_has(&trial.completed(), &["3 nodes ready at 4.16.25"]);
    assert_within_roles(&trial.cluster, UPDATE, "shop");
}

fn change_image_settings(trial: &HostedTrial) {
    let sources = json!({"registrySources": {"blockedRegistries": ["bad.example.com"]}});
    trial.edit_shop(|shop| shop["spec"]["configuration"]["image"] = sources);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_that_no_condition_reports_blocks_and_can_be_finished() {
    let trial = HostedTrial::new(UPDATE, one_pool(UpgradeType::OnDelete)).await;
    change_image_settings(&trial);
    trial.cluster.sim.clock().sleep(10 * MINUTE).await;
    let words = ["shop-a is rolling out", "--remove-config windlass-reroll"];
    assert_has(&blockers(&trial, &update()).await, &words);
    let trial = trial.next(CONFIG);
    trial.start(&removing("windlass-reroll"), &GATES).await;
    trial.completed();
    assert_eq!(blockers(&trial.next(UPDATE), &update()).await, "");
}

#[tokio::test(start_paused = true)]
async fn a_pool_waits_for_a_rollout_that_began_after_the_checks() {
    let trial = HostedTrial::new(CONFIG, one_pool(UpgradeType::OnDelete)).await;
    trial.start(&input(&[KUBELET]), &[]).await;
    change_image_settings(&trial);
    let question = tokio::select! {
        ended = trial.cluster.approve("pool-shop-a") => panic!("{ended:?}"),
        question = super::recheck::despite(&trial.cluster, "despite-1") => question,
    };
    assert_has(&question, &["such as a proxy or image settings"]);
    assert_eq!(hosted(&trial.cluster).rolls("shop"), []);
}

/// upstream: in-place-may-overshoot
#[tokio::test(start_paused = true)]
async fn more_nodes_at_once_than_the_pool_allows_are_reported() {
    let mut shape = one_pool(UpgradeType::InPlace);
    target(&mut shape, "shop").pools[0].overshoots = true;
    let trial = HostedTrial::new(CONFIG, shape).await;
    trial.start(&input(&[KUBELET]), &GATES).await;
    let words = ["allows 1 at a time, but HyperShift took 2 nodes at once"];
    assert_has(&trial.said(), &words);
    assert_has(&trial.completed(), &words);
}

/// upstream: in-place-stops-unseen
#[tokio::test(start_paused = true)]
async fn what_would_stop_the_upgrader_is_found_before_the_rollout() {
    let trial = HostedTrial::new(CONFIG, one_pool(UpgradeType::InPlace)).await;
    let input = input(&[KUBELET]);
    let set_state = |state: &str| {
        let set = |node: &mut Value| node["metadata"]["annotations"][STATE] = json!(state);
        let guest = inside(&trial.cluster, "shop");
        guest.modify(&NODES, None, &first_node(&trial), set).unwrap();
    };
    set_state("Degraded");
    assert_has(&blockers(&trial, &input).await, &["is degraded", "state=Done"]);
    set_state("Done");
    assert_eq!(blockers(&trial, &input).await, "");
    edit_pool(&trial, |pool| {
        pool["spec"]["management"]["inPlace"] = json!({"maxUnavailable": 4});
    });
    assert_has(&trial.warnings(&input).await, &["fewer nodes than its maxUnavailable"]);
}

#[tokio::test(start_paused = true)]
async fn a_degraded_profile_is_not_taken_for_applied() {
    let trial = HostedTrial::new(CONFIG, one_pool(UpgradeType::InPlace)).await;
    let degraded = json!({"type": "performance.operator.openshift.io/Degraded", "status": "True"});
    edit_pool(&trial, |pool| {
        pool["status"]["conditions"].as_array_mut().unwrap().push(degraded);
    });
    let cancel = async || trial.cancel().await;
    let words = "can't apply its PerformanceProfile";
    trial.start_until(&input(&[&tuned("")]), &GATES, words, cancel).await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_node_does_not_hold_up_the_run_that_replaces_it() {
    let replace = json!({
        "terms": settings("shop"), "pool": "shop-a", "name": "new", "wave_size": 3,
        "changes": {"replicas": 2},
    });
    for (workflow, input) in [(CONFIG, input(&[KUBELET])), ("hosted-pool-replace", replace)] {
        let mut shape = one_pool(UpgradeType::OnDelete);
        target(&mut shape, "shop").pools[0].auto_repair = false;
        // On Agent, the dead host would be installed again.
        target(&mut shape, "shop").platform = HostedPlatform::Aws;
        let trial = HostedTrial::new(workflow, shape).await;
        let node = first_node(&trial);
        hosted(&trial.cluster).silence("shop", &node, true);
        trial.cluster.sim.clock().sleep(10 * MINUTE).await;
        assert_has(&blockers(&trial, &input).await, &["accept this check and hosted-health"]);
        let gates = ["pool-shop-a", "drain-wave-1", "delete-pool"];
        trial.start(&as_repair(input), &gates).await;
        trial.completed();
        assert_rule(&trial.cluster, workflow).await;
    }
}

#[tokio::test(start_paused = true)]
async fn operators_that_a_dead_node_has_degraded_do_not_hold_up_a_change_of_the_cluster() {
    let mut shape = one_pool(UpgradeType::Replace);
    target(&mut shape, "shop").pools[0].auto_repair = false;
    let trial = HostedTrial::new(CONFIG, shape).await;
    hosted(&trial.cluster).silence("shop", &first_node(&trial), true);
    let degrade = |it: &mut Value| {
        it["status"]["conditions"] = json!([{"type": "Degraded", "status": "True"}]);
    };
    let guest = inside(&trial.cluster, "shop");
    guest.modify(&CLUSTEROPERATORS, None, "ingress", degrade).unwrap();
    trial.cluster.sim.clock().sleep(10 * MINUTE).await;
    trial.start(&as_repair(input(&[IMAGE])), &[]).await;
    trial.at_gate("pool-shop-a");
    assert_has(&trial.said(), &["the operators were not checked"]);
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_was_edited_during_its_hold_keeps_its_gate_on_the_way_back() {
    let trial = HostedTrial::new(CONFIG, one_pool(UpgradeType::Replace)).await;
    trial.start(&input(&[IMAGE]), &[]).await;
    trial.reject("pool-shop-a").await;
    edit_pool(&trial, |pool| {
        let selector = json!({"matchLabels": {}, "matchExpressions": []});
        pool["spec"]["platform"]["agent"]["agentLabelSelector"] = selector;
    });
    let trial = trial.next(CONFIG);
    let back = input(&["kind: HostedCluster\nspec: {configuration: {image: null}}\n"]);
    trial.start(&back, &[]).await;
    trial.at_gate("pool-shop-a");
}
