//! What stops the next node's turn, and what must not. No row needs a run.

use std::collections::BTreeSet;

use windlass_activities::vsphere::{HardwareChecks, VSPHERE_CHECKS};
use windlass_cluster::NodeName;
use windlass_sim::store::resources::{CEPHCLUSTERS, NODES};

use super::*;
use crate::late_findings::{degrade, disturb, recheck};

const NEXT: &str = "worker-0";
const LATER: &str = "worker-1";

type Cause = fn(&TestCluster);

fn cordon(cluster: &TestCluster, node: &str) {
    let edit = |node: &mut Value| node["spec"]["unschedulable"] = json!(true);
    let modified = cluster.sim.store().modify(&NODES, None, node, edit);
    modified.expect("the node exists");
}

fn block_drain(cluster: &TestCluster, node: &str) {
    disturb(cluster, json!({"kind": "drain-blocked", "node": node}));
}

fn fail_ceph(cluster: &TestCluster) {
    let ceph = json!({
        "apiVersion": "ceph.rook.io/v1", "kind": "CephCluster",
        "metadata": {"namespace": "default", "name": "ceph"},
        "status": {"ceph": {"health": "HEALTH_ERR"}},
    });
    let created = cluster.sim.store().create(&CEPHCLUSTERS, ceph);
    created.expect("there is none yet");
}

/// Each check that stops a step two minutes after the cause, and how.
async fn stops_after(cause: Cause) -> String {
    let shape = ClusterShape::default().with_pools("worker=3");
    let shape = shape.expect("a shape").with_vsphere();
    let cluster = TestCluster::new(VSPHERE_HARDWARE, shape, Scenario::calm());
    cause(&cluster);
    cluster.sim.clock().sleep(Duration::from_secs(120)).await;
    let goal = serde_json::from_value(goal()).expect("it is a goal");
    let checks = HardwareChecks::new(&goal, &NodeName::new(NEXT), false, [&NodeName::new(LATER)]);
    let found = recheck(&cluster, &checks).await;
    let stops: BTreeSet<String> = found
        .iter()
        .map(|it| {
            let effect = if it.is_firm { "holds" } else { "asks at" };
            format!("{} {effect} {}", it.key.check, it.step)
        })
        .collect();
    Vec::from_iter(stops).join(", ")
}

/// The shared checks have their own table, beside the updates'.
#[tokio::test(start_paused = true)]
async fn each_blocking_check_stops_the_turn_that_it_can_harm() {
    let rows: [(&str, Cause); 11] = [
        ("vsphere holds node-worker-0", |it| {
            vcenter(it).change_vm(NEXT, |vm| vm.tools_run = false);
        }),
        ("vsphere holds later-nodes", |it| {
            vcenter(it).change_vm(LATER, |vm| vm.uuid.replace_range(..1, "x"));
        }),
        ("vsphere holds node-worker-0", |it| {
            vcenter(it).be_unavailable(60);
        }),
        ("vsphere-hosts asks at node-worker-0", |it| {
            vcenter(it).change_host(1, |host| host.in_maintenance = true);
        }),
        ("storage holds node-worker-0", fail_ceph),
        ("budgets asks at node-worker-0", |it| block_drain(it, NEXT)),
        ("budgets asks at later-nodes", |it| block_drain(it, LATER)),
        ("operators asks at node-worker-0", |it| {
            degrade(it, "insights", 60);
        }),
        ("nodes asks at node-worker-0", |it| cordon(it, "worker-2")),
        ("nodes holds node-worker-0", |it| cordon(it, NEXT)),
        ("nodes holds node-worker-0, pools holds node-worker-0", |it| cordon(it, FIRST)),
    ];
    for (row, (expect, cause)) in rows.into_iter().enumerate() {
        assert_eq!(stops_after(cause).await, expect, "row {row}");
    }
    // These two say what the start leaves out of the run.
    let only_at_start = ["vsphere-nodes", "vsphere-templates"];
    for id in VSPHERE_CHECKS.others {
        let is_raised = rows.iter().any(|(expect, _)| expect.starts_with(id));
        assert_ne!(is_raised, only_at_start.contains(id), "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn harmless_events_stop_no_turn() {
    let rows: [(&str, Cause); 5] = [
        ("a new node", |it| {
            disturb(it, json!({"kind": "scaled-up", "node": LATER}));
        }),
        ("a node that leaves", |it| {
            disturb(it, json!({"kind": "scaled-down", "node": "worker-2"}));
        }),
        ("a PDB elsewhere", |it| block_drain(it, "worker-2")),
        ("a PDB on a node that was upgraded by hand", |it| {
            block_drain(it, NEXT);
            vcenter(it).change_vm(NEXT, |vm| vm.version = 19);
        }),
        ("a template", |it| {
            vcenter(it).deny("VirtualMachine.Provisioning.MarkAsTemplate");
        }),
    ];
    for (name, cause) in rows {
        assert_eq!(stops_after(cause).await, "", "{name}");
    }
}
