//! A guest that stops only after the step has given up waiting for it.

use windlass_activities::card::minutes;
use windlass_engine::control::Action;
use windlass_sim::check::ClusterBaseline;
use windlass_tests::TestCluster;

use super::hazards::{send, shutdown};
use super::{assert_upgraded, input, only, start, state_of, vcenter};

const NODE: &str = "worker-0";
const GATE: &str = "power-off-worker-0";

fn slow() -> TestCluster {
    let cluster = only(&[NODE]);
    vcenter(&cluster).change_vm(NODE, |vm| vm.ignores_shutdown = true);
    cluster
}

/// Runs until nothing goes on, with `meanwhile` at the open gate. The guest stops 5 minutes later.
async fn stop_after(cluster: &TestCluster, meanwhile: impl Future<Output = ()>) {
    let guest = async {
        shutdown(cluster).await;
        cluster.sim.clock().sleep(minutes(12)).await;
        let gate = cluster.gate_text(GATE);
        assert!(gate.contains("off until `windlass resume`"), "{gate}");
        meanwhile.await;
        cluster.sim.clock().sleep(minutes(5)).await;
        vcenter(cluster).power_off(NODE);
    };
    let input = input();
    tokio::join!(start(cluster, &input), guest);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_ends_waits_for_it_and_powers_it_on() {
    let gate = GATE.to_owned();
    for action in [Action::Cancel, Action::Reject { gate }] {
        let cluster = slow();
        let before = ClusterBaseline::of(&cluster.sim);
        stop_after(&cluster, send(&cluster, action)).await;
        cluster.assert_failed();
        assert_eq!(state_of(&cluster, NODE), (15, true));
        assert_eq!(before.check_reverted(&cluster.sim), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_run_powers_it_on_and_asks_before_it_stops_it_again() {
    let cluster = slow();
    stop_after(&cluster, send(&cluster, Action::Pause)).await;
    assert_eq!(state_of(&cluster, NODE), (15, true));
    vcenter(&cluster).change_vm(NODE, |vm| vm.ignores_shutdown = false);
    send(&cluster, Action::Unpause).await;
    cluster.resume(None).await.unwrap();
    cluster.approve("retry-node-worker-0").await.unwrap();
    cluster.assert_completed();
    assert_eq!(state_of(&cluster, NODE), (19, true));
}

/// The outage is longer than all the attempts of one watch.
#[tokio::test(start_paused = true)]
async fn the_watch_outlasts_a_vcenter_that_is_away() {
    let cluster = slow();
    stop_after(&cluster, async { vcenter(&cluster).be_unavailable(4 * 60) }).await;
    cluster.assert_completed();
    assert_upgraded(&cluster);
}
