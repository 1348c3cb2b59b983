//! What the power of a virtual machine does to its node.

use http::Method;
use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::disruption::{Kind, PowerOff};
use windlass_sim::store::resources::{CLUSTEROPERATORS, ETCDS, MACHINES, PODS};
use windlass_sim::vsphere::{Power, TEMPLATE, UpgradeStatus, VsphereShape};

use super::{Admin, shape};
use crate::support::{condition, condition_status, get, hop, node, patch, prepare, send, until};

const AS_VM: &str = "<pool type='ResourcePool'>resgroup-9</pool>";
const TO_19: &str = "<version>vmx-19</version>";

fn ready(sim: &Sim, name: &str) -> String {
    condition_status(&node(sim, name), "Ready")
}

fn last_power_off(sim: &Sim) -> PowerOff {
    let Some(Kind::PowerOff(how)) = sim.disruptions().pop().map(|last| last.kind) else {
        panic!("{:?}", sim.disruptions());
    };
    how
}

#[tokio::test(start_paused = true)]
async fn a_node_is_still_ready_after_a_quick_upgrade_and_later_has_a_new_boot() {
    let admin = Admin::new();
    let sim = &admin.sim;
    let info = |sim: &Sim| node(sim, "worker-0")["status"]["nodeInfo"].clone();
    let before = info(sim);
    admin.call("worker-0", "ShutdownGuest", "").await;
    admin.wait(20).await;
    admin.call("worker-0", "UpgradeVM_Task", TO_19).await;
    admin.call("worker-0", "PowerOnVM_Task", "").await;
    let vm = admin.vcenter().vm("worker-0").unwrap();
    assert_eq!((vm.version, vm.power), (19, Power::On));
    assert_eq!((ready(sim, "worker-0").as_str(), &info(sim)), ("True", &before));
    let early = admin.call("worker-0", "ShutdownGuest", "").await;
    assert!(early.contains("ToolsUnavailableFault"), "{early}");
    admin.wait(10).await;
    assert_eq!(ready(sim, "worker-0"), "Unknown");
    until(sim, 15, "ready", |sim| ready(sim, "worker-0") == "True").await;
    assert_ne!(info(sim)["bootID"], before["bootID"]);
    assert_eq!(info(sim)["osImage"], before["osImage"]);
    assert_eq!(sim.reboots().len(), 1);
    assert_eq!(admin.vcenter().leftovers(), []);
}

#[tokio::test(start_paused = true)]
async fn etcd_and_the_operators_report_a_member_late_and_two_take_the_api() {
    let admin = Admin::new();
    let sim = &admin.sim;
    let members = || condition(&get(sim, &ETCDS, None, "cluster"), "EtcdMembersDegraded");
    let degraded = |name| condition_status(&get(sim, &CLUSTEROPERATORS, None, name), "Degraded");
    admin.call("master-1", "ShutdownGuest", "").await;
    assert_eq!(members().0, "False");
    assert_eq!(last_power_off(sim).peer_down, None);
    admin.wait(3 * 60).await;
    let expected = "2 of 3 members are available, master-1 is unhealthy";
    assert_eq!(members().2, expected);
    assert_eq!([degraded("kube-apiserver"), degraded("etcd")], ["True", "False"]);
    assert!(sim.ledger().api_outages.is_empty());
    admin.call("master-2", "PowerOffVM_Task", "").await;
    let second = last_power_off(sim);
    assert!(second.is_hard && second.is_control_plane);
    assert_eq!(second.peer_down.as_deref(), Some("master-1"));
    assert_eq!(sim.ledger().api_outages.len(), 1);
    for name in ["master-1", "master-2"] {
        admin.call(name, "PowerOnVM_Task", "").await;
    }
    admin.wait(15 * 60).await;
    assert!(sim.ledger().api_outages[0].to.is_some());
    assert_eq!([members().0, degraded("kube-apiserver"), degraded("etcd")], ["False"; 3]);
}

/// Catches: a stale Ready counts as up.
#[tokio::test(start_paused = true)]
async fn a_control_plane_node_that_boots_is_down() {
    let admin = Admin::new();
    admin.call("master-0", "PowerOffVM_Task", "").await;
    admin.call("master-0", "PowerOnVM_Task", "").await;
    admin.call("master-1", "ShutdownGuest", "").await;
    assert_eq!(ready(&admin.sim, "master-0"), "True");
    let peer = last_power_off(&admin.sim).peer_down;
    assert_eq!(peer.as_deref(), Some("master-0"));
}

#[tokio::test(start_paused = true)]
async fn a_node_is_drained_once_it_is_cordoned_and_its_pods_are_gone() {
    let admin = Admin::new();
    let sim = &admin.sim;
    admin.vcenter().change_vm("master-0", |vm| vm.ignores_shutdown = true);
    let cordon = json!({ "spec": { "unschedulable": true } });
    patch(sim, "/api/v1/nodes/master-0", cordon).await;
    admin.call("master-0", "ShutdownGuest", "").await;
    assert!(!last_power_off(sim).is_drained);
    for pod in sim.store().list(&PODS) {
        let metadata = &pod["metadata"];
        let owner = metadata["ownerReferences"][0]["kind"].as_str();
        let is_static = metadata["annotations"]["kubernetes.io/config.mirror"].is_string();
        if pod["spec"]["nodeName"] == "master-0" && owner != Some("DaemonSet") && !is_static {
            let [namespace, name] = ["namespace", "name"].map(|it| metadata[it].as_str().unwrap());
            let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
            send(sim, Method::DELETE, &path, None).await;
        }
    }
    admin.wait(10 * 60).await;
    assert_eq!(ready(sim, "master-0"), "True");
    admin.call("master-0", "ShutdownGuest", "").await;
    assert!(last_power_off(sim).is_drained);
}

#[tokio::test(start_paused = true)]
async fn a_health_check_replaces_a_worker_that_stays_off_by_a_clone_of_the_template() {
    let mut shape = shape(VsphereShape::default());
    shape.pools[0].nodes = 3;
    let admin = Admin::of(shape);
    admin.call(TEMPLATE, "MarkAsVirtualMachine", AS_VM).await;
    admin.call(TEMPLATE, "UpgradeVM_Task", TO_19).await;
    admin.call(TEMPLATE, "MarkAsTemplate", "").await;
    admin.call("worker-0", "ShutdownGuest", "").await;
    admin.wait(20 * 60).await;
    assert!(admin.vcenter().vm("worker-0").is_none());
    let clone = admin.vcenter().vm("worker-3").unwrap();
    assert_eq!(clone.version, 19);
    let id = format!("vsphere://{}", clone.uuid);
    let machine = get(&admin.sim, &MACHINES, Some("openshift-machine-api"), &clone.name);
    assert_eq!(machine["spec"]["providerID"], id);
    assert_eq!(node(&admin.sim, "worker-3")["spec"]["providerID"], id);
}

#[tokio::test(start_paused = true)]
async fn an_update_runs_a_schedule_only_if_a_restart_counts() {
    for (restart_upgrades, expected) in
        [(true, (19, UpgradeStatus::Success)), (false, (15, UpgradeStatus::Pending))]
    {
        let admin = Admin::of(shape(VsphereShape { restart_upgrades, ..VsphereShape::default() }));
        admin.schedule("master-0", "onSoftPowerOff").await;
        prepare(&admin.sim).await;
        hop(&admin.sim, "4.17.11").await;
        let vm = admin.vcenter().vm("master-0").unwrap();
        assert_eq!((vm.version, vm.schedule.status), expected);
        assert_eq!(admin.vcenter().leftovers().is_empty(), restart_upgrades);
    }
}

#[tokio::test(start_paused = true)]
async fn a_schedule_follows_its_policy_and_needs_a_host_that_is_new_enough() {
    for (policy, method, host, version, status) in [
        ("onSoftPowerOff", "ShutdownGuest", "7.0.2", 19, UpgradeStatus::Success),
        ("onSoftPowerOff", "ShutdownGuest", "7.0.1", 15, UpgradeStatus::Failed),
        ("onSoftPowerOff", "PowerOffVM_Task", "7.0.2", 15, UpgradeStatus::Pending),
        ("always", "PowerOffVM_Task", "7.0.2", 19, UpgradeStatus::Success),
        ("never", "ShutdownGuest", "7.0.2", 15, UpgradeStatus::None),
    ] {
        let admin = Admin::of(shape(VsphereShape {
            hosts: vec![host.to_owned()],
            ..VsphereShape::default()
        }));
        admin.schedule("worker-0", policy).await;
        admin.call("worker-0", method, "").await;
        admin.wait(30).await;
        admin.call("worker-0", "PowerOnVM_Task", "").await;
        let vm = admin.vcenter().vm("worker-0").unwrap();
        let seen = (vm.version, vm.schedule.status);
        assert_eq!(seen, (version, status), "{policy} {method} {host}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_what_a_client_changed_is_a_leftover() {
    let admin = Admin::new();
    let before = ClusterBaseline::of(&admin.sim);
    let left = || before.check_reverted(&admin.sim).len();
    admin.vcenter().power_off("master-2");
    assert_eq!(left(), 0);
    admin.call("worker-0", "PowerOffVM_Task", "").await;
    admin.schedule("worker-1", "onSoftPowerOff").await;
    admin.call(TEMPLATE, "MarkAsVirtualMachine", AS_VM).await;
    assert_eq!(left(), 3);
    admin.call("worker-0", "PowerOnVM_Task", "").await;
    admin.schedule("worker-1", "never").await;
    admin.call(TEMPLATE, "MarkAsTemplate", "").await;
    assert_eq!(left(), 0);
}
