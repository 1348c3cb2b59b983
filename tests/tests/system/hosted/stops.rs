//! A pause, a cancel or a freeze while Cluster API replaces the machines of a pool.

use serde_json::{Value, json};
use windlass_runner::stops::{outruns_stop, unstopped};
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{HostedPlatform, NodePoolShape, UpgradeType};
use windlass_sim::store::resources::{NODEPOOLS, NODES};
use windlass_tests::{RunOutcome, StopKind, assert_rule, set_stop};

use super::config::{CONFIG, GATES, IMAGE, KUBELET, input};
use super::update::proxy::paused;
use super::update::support::{
    HostedTrial, MINUTE, accepting, assert_changes_recorded, assert_has, hosted, inside, only,
    settings,
};

const UPDATE: &str = "hosted-update";
const MACHINES: usize = 4;
/// The first machine is gone, and the second one's successor is on its way.
const HALF_WAY: &str = "and 3 to replace";

async fn trial(workflow: &'static str, upgrade_type: UpgradeType) -> HostedTrial {
    let mut shape = only("shop");
    managed(&mut shape).pace = 0.2;
    let shop = target(&mut shape, "shop");
    shop.platform = HostedPlatform::Aws;
    shop.pools = vec![NodePoolShape::new("shop-a", 4, upgrade_type)];
    HostedTrial::new(workflow, shape).await
}

fn update() -> Value {
    json!({"terms": settings("shop"), "to": "4.16.25"})
}

fn rolled(trial: &HostedTrial) -> usize {
    hosted(&trial.cluster).rolls("shop").len()
}

/// Lets two hours pass, in which only the machine under way may go.
async fn assert_halted(trial: &HostedTrial) {
    trial.cluster.sim.clock().sleep(120 * MINUTE).await;
    assert!(rolled(trial) <= 2, "{} have gone", rolled(trial));
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    assert_changes_recorded(&trial.cluster, "while it is halted");
}

async fn assert_finished(trial: &HostedTrial) {
    trial.completed();
    assert_eq!(rolled(trial), MACHINES);
    assert_eq!(paused(&trial.cluster), [""; 0]);
    assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
    assert_rule(&trial.cluster, "after a stop").await;
}

async fn lift(trial: &HostedTrial, kind: StopKind) {
    set_stop(&trial.cluster, kind, false).await;
}

async fn finish(trial: &HostedTrial) {
    if trial.cluster.ending() != RunOutcome::Completed {
        trial.cluster.resume(None).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_or_a_freeze_halts_the_pool_until_the_run_goes_on() {
    for (workflow, input, kind) in
        [(CONFIG, input(&[KUBELET]), StopKind::Pause), (UPDATE, update(), StopKind::Freeze)]
    {
        let trial = trial(workflow, UpgradeType::Replace).await;
        let stop = async || {
            let state = trial.cluster.state().unwrap();
            assert!(!outruns_stop(&state, true) && outruns_stop(&state, false));
            let said = unstopped(&state, false).concat();
            assert_has(&said, &["no runner is active", "patch nodepool shop-a"]);
            set_stop(&trial.cluster, kind, true).await;
            assert_halted(&trial).await;
            let held = trial.cluster.state().unwrap().held;
            assert_eq!(held.len(), 1, "the health checks work again: {held:?}");
            lift(&trial, kind).await;
        };
        trial.start_until(&input, &GATES, HALF_WAY, stop).await;
        finish(&trial).await;
        assert_finished(&trial).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_leaves_the_pool_halted_for_a_later_run() {
    // No condition of the pool shows the image settings, so only its hold says that it would roll.
    for (workflow, input) in [(CONFIG, input(&[IMAGE])), (UPDATE, update())] {
        let trial = trial(workflow, UpgradeType::Replace).await;
        let cancel = async || trial.cancel().await;
        trial.start_until(&input, &GATES, HALF_WAY, cancel).await;
        let ending = format!("{:?}", trial.cluster.ending());
        assert_has(&ending, &["shop-a stays paused", "--pools shop-a"]);
        assert_halted(&trial).await;

        let trial = trial.next(workflow);
        trial.start(&input, &[]).await;
        assert!(!trial.at_gate("pool-shop-a").contains("roll again"));
        let history = format!("{:?}", trial.cluster.history());
        assert!(history.contains("was halted in the middle of a rollout"));
        trial.reject("pool-shop-a").await;
        assert_eq!(paused(&trial.cluster), ["shop-a"]);

        let trial = trial.next(workflow);
        trial.start(&input, &GATES).await;
        assert_finished(&trial).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_says_that_it_does_not_reach_a_pool_that_updates_in_place() {
    let trial = trial(CONFIG, UpgradeType::InPlace).await;
    let cancel = async || {
        let state = trial.cluster.state().unwrap();
        assert!(outruns_stop(&state, true));
        let said = unstopped(&state, true).concat();
        assert_has(&said, &["can't be stopped", "shop-a updates in place"]);
        trial.cancel().await;
    };
    trial.start_until(&input(&[KUBELET]), &GATES, "rebooted, and", cancel).await;
    assert_eq!(paused(&trial.cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_lets_the_pool_replace_its_dead_node_first() {
    let mut shape = only("shop");
    managed(&mut shape).pace = 0.2;
    let shop = target(&mut shape, "shop");
    shop.platform = HostedPlatform::Aws;
    shop.pools = vec![NodePoolShape::new("shop-a", 4, UpgradeType::Replace)];
    shop.pools[0].auto_repair = false;
    let trial = HostedTrial::new(CONFIG, shape).await;
    let guest = inside(&trial.cluster, "shop");
    let dead = guest.list(&NODES)[0]["metadata"]["name"].clone();
    let dead = dead.as_str().unwrap();
    hosted(&trial.cluster).silence("shop", dead, true);
    trial.cluster.sim.clock().sleep(10 * MINUTE).await;
    let mut repair = accepting(input(&[KUBELET]), "hosted-health");
    let checks = repair["terms"]["accepted_checks"].as_array_mut().unwrap();
    for check in ["pools-steady", "hosted-drains"] {
        checks.push(json!({"check": check, "reason": "test", "by": "tester"}));
    }
    let pause = async || {
        let said = unstopped(&trial.cluster.state().unwrap(), true).concat();
        assert_has(&said, &["would prolong their outage"]);
        set_stop(&trial.cluster, StopKind::Pause, true).await;
        assert_halted(&trial).await;
        assert!(guest.get(&NODES, None, dead).is_none());
        assert!(guest.list(&NODES).len() >= MACHINES);
        trial.cancel().await;
    };
    trial.start_until(&repair, &GATES, "first replaces the machines", pause).await;
}

#[tokio::test(start_paused = true)]
async fn a_persons_pause_is_not_taken_for_the_runs_own() {
    for is_halted_first in [false, true] {
        let trial = trial(CONFIG, UpgradeType::Replace).await;
        let store = trial.cluster.sim.store();
        let cancel = async || {
            if is_halted_first {
                set_stop(&trial.cluster, StopKind::Freeze, true).await;
                assert_halted(&trial).await;
            }
            let pause = |pool: &mut Value| pool["spec"]["pausedUntil"] = json!("true");
            store.modify(&NODEPOOLS, Some("clusters"), "shop-a", pause).unwrap();
            trial.cluster.sim.clock().sleep(10 * MINUTE).await;
            trial.cancel().await;
        };
        trial.start_until(&input(&[KUBELET]), &GATES, HALF_WAY, cancel).await;
        assert_eq!(store.list(&NODEPOOLS)[0]["spec"]["pausedUntil"], "true");
    }
}
