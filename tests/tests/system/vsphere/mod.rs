//! `vsphere-hardware`, and the same upgrade on the reboots of an update.

mod command;
mod hazards;
mod inventory;
mod recheck;
mod ride;
mod slow;
mod stops;

use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_engine::RunEnd;
use windlass_sim::check::{ClusterBaseline, budgets_kept};
use windlass_sim::vsphere::{Power, SERVER, TEMPLATE, Vcenter};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{Hooks, Proof, TestCluster, assert_rule, proofs};
use windlass_workflows::VSPHERE_HARDWARE;

const FIRST: &str = "master-0";
const GATES: [&str; 3] = ["upgrade-control-plane", "upgrade-workers", "upgrade-templates"];

fn shape() -> ClusterShape {
    let shape = ClusterShape::default().with_pools("worker=2");
    shape.expect("a shape").with_vsphere()
}

pub(crate) fn goal() -> Value {
    json!({"version": 19, "vcenters": [SERVER]})
}

fn input() -> Value {
    json!({"terms": {}, "goal": goal()})
}

fn gates() -> Vec<String> {
    GATES.map(str::to_owned).into()
}

fn vcenter(cluster: &TestCluster) -> &Vcenter {
    cluster.sim.vsphere().expect("it runs on vSphere")
}

/// A cluster on which only these machines have old hardware.
fn only(old: &[&str]) -> TestCluster {
    let cluster = TestCluster::new(VSPHERE_HARDWARE, shape(), Scenario::calm());
    leave_old(&cluster, old);
    cluster
}

fn leave_old(cluster: &TestCluster, old: &[&str]) {
    for vm in vcenter(cluster).vms() {
        if !old.contains(&vm.node.as_str()) {
            vcenter(cluster).change_vm(&vm.node, |vm| vm.version = 19);
        }
    }
}

async fn start(cluster: &TestCluster, input: &Value) {
    let gates = gates();
    cluster.run(input, &gates).await;
}

/// The machines that got a call, in order.
fn called(cluster: &TestCluster, method: &str) -> Vec<String> {
    let calls = vcenter(cluster).calls().into_iter();
    let calls = calls.filter(|call| call.method == method && call.fault.is_none());
    calls.filter_map(|call| call.vm).collect()
}

async fn until(cluster: &TestCluster, holds: impl Fn() -> bool) {
    while !holds() {
        cluster.sim.clock().sleep(Duration::from_secs(1)).await;
    }
}

/// Its version, and whether it is on.
fn state_of(cluster: &TestCluster, node: &str) -> (u8, bool) {
    let vm = vcenter(cluster).vm(node).expect("it has a machine");
    (vm.version, vm.power == Power::On)
}

fn report(cluster: &TestCluster) -> Value {
    let Some(RunEnd::Completed(output)) = cluster.state().and_then(|run| run.ended) else {
        panic!("{:?}: {}", cluster.ending(), cluster.last_failure());
    };
    output.to_value()
}

fn assert_in_service(cluster: &TestCluster, what: &str) {
    for vm in vcenter(cluster).vms() {
        let is_template = vm.node == TEMPLATE;
        let found = (vm.is_template, vm.power == Power::On);
        assert_eq!(found, (is_template, !is_template), "{what}: {}", vm.node);
        assert!(vm.power_ons <= u32::from(!is_template), "{what}: {vm:?}");
    }
}

fn assert_upgraded(cluster: &TestCluster) {
    assert_in_service(cluster, "at the end");
    for vm in vcenter(cluster).vms() {
        assert_eq!(vm.version, 19, "{}", vm.node);
    }
}

fn proof() -> Proof {
    Proof {
        workflow: VSPHERE_HARDWARE,
        input: input(),
        approvals: gates(),
        shape: shape(),
        hooks: Hooks {
            before: |cluster| {
                let old = [FIRST, "master-1", "worker-0", TEMPLATE];
                async move { leave_old(cluster, &old) }.boxed_local()
            },
            after: |cluster| async { assert_upgraded(cluster) }.boxed_local(),
            // How often a PDB refuses one depends on the time.
            effect: |effect| (!effect.contains("/eviction")).then(|| effect.to_owned()),
            ..Hooks::default()
        },
    }
}

proofs!(hardware, proof().quick(), |cluster, what| {
    let held = cluster.state().map_or_default(|run| run.held);
    // The one failure of a case may be that of the revert.
    if !held.keys().any(|key| key.starts_with("vsphere-")) {
        assert_in_service(cluster, what);
    }
});

#[tokio::test(start_paused = true)]
async fn the_control_plane_goes_first_and_a_second_run_finds_nothing() {
    let cluster = TestCluster::new(VSPHERE_HARDWARE, shape(), Scenario::calm());
    let before = ClusterBaseline::of(&cluster.sim);
    assert_eq!(cluster.blockers(&input()).await.unwrap(), [""; 0]);
    assert_eq!(cluster.effects(), [""; 0]);
    start(&cluster, &input()).await;
    assert_eq!(report(&cluster)["follow_up"], Value::Null);
    assert_upgraded(&cluster);
    let nodes = [FIRST, "master-1", "master-2", "worker-0", "worker-1"];
    assert_eq!(called(&cluster, "ShutdownGuest"), nodes);
    assert_eq!(called(&cluster, "UpgradeVM_Task"), [&nodes[..], &[TEMPLATE]].concat());
    assert_eq!(before.check_reverted(&cluster.sim), []);
    assert_eq!(budgets_kept(&cluster.sim.ledger()), []);
    assert_eq!(vcenter(&cluster).open_sessions(), 0);
    super::rbac::assert_granted(VSPHERE_HARDWARE, &cluster.sim.audit().accesses());
    assert_rule(&cluster, "the first run").await;

    let writes = cluster.effects().len();
    let cluster = cluster.next_run(VSPHERE_HARDWARE);
    cluster.run(&input(), &[]).await;
    cluster.assert_completed();
    assert_eq!(cluster.effects().len(), writes);
}

#[test]
fn the_judge_sees_nodes_and_templates() {
    windlass_tests::assert_judge_sees(
        &proof(),
        &["the cordon of", "the drain of", "the upgrade of the template"],
    );
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("vsphere_hardware", &proof());
}
