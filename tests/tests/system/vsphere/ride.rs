//! The upgrade on the reboots of an update.

use serde_json::{Value, json};
use windlass_activities::vsphere::FindOldVms;
use windlass_engine::control::Action;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::vsphere::{SERVER, TEMPLATE, UpgradePolicy};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;
use windlass_workflows::CLUSTER_UPDATE;

use super::{called, goal, report, shape, state_of, until, vcenter};

fn update(shape: ClusterShape) -> TestCluster {
    TestCluster::new(CLUSTER_UPDATE, shape, Scenario::calm())
}

fn input() -> Value {
    json!({"wanted": "newest", "pause_days": 14, "terms": {"vsphere_hardware": goal()}})
}

async fn start(cluster: &TestCluster) {
    let input = input();
    let gates = ["release-pool-worker".to_owned()];
    cluster.run(&input, &gates).await;
}

fn scheduled(cluster: &TestCluster) -> Vec<String> {
    let vms = vcenter(cluster).vms().into_iter();
    let vms = vms.filter(|vm| vm.schedule.policy != UpgradePolicy::Never);
    vms.map(|vm| vm.node).collect()
}

/// upstream: vsphere-scheduled-upgrade
#[tokio::test(start_paused = true)]
async fn the_report_names_the_command_for_what_a_restart_has_not_upgraded() {
    for (restart_upgrades, version, words) in [
        (true, 19, "To upgrade the hardware of the templates"),
        (false, 15, "worker-0, worker-1. To upgrade them"),
    ] {
        let mut shape = shape();
        shape.add_ons.vsphere.as_mut().unwrap().restart_upgrades = restart_upgrades;
        let cluster = update(shape);
        let before = ClusterBaseline::of(&cluster.sim);
        assert_eq!(cluster.blockers(&input()).await.unwrap(), [""; 0]);
        start(&cluster).await;
        let report = report(&cluster);
        let command =
            format!("{words}: windlass start vsphere-hardware --to 19 --vcenter {SERVER}");
        assert!(report["follow_up"].to_string().contains(&command), "{report}");
        for vm in vcenter(&cluster).vms() {
            assert_eq!(vm.version, if vm.node == TEMPLATE { 15 } else { version });
        }
        assert_eq!(scheduled(&cluster), [""; 0]);
        let release = report["through"][0]["version"].as_str().unwrap();
        assert_eq!(before.check_update(&cluster.sim, &[release]), []);
    }
}

/// Catches: the host that is in maintenance is the old one, and no machine can move to it again.
#[tokio::test(start_paused = true)]
async fn nothing_is_scheduled_while_a_host_can_not_be_judged() {
    let cluster = update(shape());
    for is_away in [false, true] {
        vcenter(&cluster).change_host(1, |host| host.in_maintenance = is_away);
        let find = FindOldVms { goal: serde_json::from_value(goal()).unwrap(), pool: None };
        let old = cluster.run_alone(find, |_| ()).await.unwrap();
        let verdicts: Vec<bool> = old.iter().map(|it| it.can_be_scheduled).collect();
        assert_eq!(verdicts, [!is_away; 5]);
    }
    let calls = vcenter(&cluster).calls().into_iter();
    let asked = calls.filter(|it| it.method == "QueryConfigOptionDescriptor");
    assert_eq!(asked.count(), 2, "once in each step, not for each node");
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_resets_our_schedules_and_no_others() {
    let cluster = update(shape());
    vcenter(&cluster).change_vm("master-2", |vm| {
        vm.schedule.policy = UpgradePolicy::Always;
        vm.schedule.version = Some(20);
    });
    let person = async {
        until(&cluster, || scheduled(&cluster).len() == 3).await;
        let sent = cluster.send_with_reason(Action::Cancel, "not tonight");
        sent.await.unwrap().unwrap();
    };
    tokio::join!(start(&cluster), person);
    cluster.assert_failed();
    assert_eq!(scheduled(&cluster), ["master-2"]);
    assert_eq!(called(&cluster, "ReconfigVM_Task").len(), 4);
}

#[tokio::test(start_paused = true)]
async fn a_vcenter_that_is_away_does_not_hold_the_update_up() {
    let cluster = update(shape());
    cluster.run(&input(), &[]).await;
    assert_eq!(scheduled(&cluster), [""; 0], "nothing before the gate");
    let gate = cluster.gate_text("release-pool-worker");
    assert!(gate.contains("hardware version 19"), "{gate}");
    vcenter(&cluster).be_unavailable(24 * 60);
    cluster.approve("release-pool-worker").await.unwrap();
    let report = report(&cluster).to_string();
    assert!(report.contains("with 503"), "{report}");
    assert!(report.contains("To verify the hardware"), "{report}");
    assert_eq!(state_of(&cluster, "worker-0"), (15, true));
}
