//! What stops the mirror rules after a wait, and what must not. No row needs a run.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::mirror::RuleChecks;
use windlass_sim::mirror::{MIRROR, RELEASES};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    IMAGEDIGESTMIRRORSETS, IMAGETAGMIRRORSETS, KUBELETCONFIGS, MACHINECONFIGPOOLS, NODES,
};
use windlass_tests::TestCluster;

use super::release::{ELSEWHERE, remove_tag_mirrors, stale};
use crate::late_findings::{degrade, disturb, recheck};

type Cause = fn(&TestCluster);

fn pause_workers(cluster: &TestCluster) {
    let edit = |pool: &mut Value| pool["spec"]["paused"] = json!(true);
    let store = cluster.sim.store();
    let modified = store.modify(&MACHINECONFIGPOOLS, None, "worker", edit);
    modified.expect("the pool exists");
}

fn add_refused_kubelet_config(cluster: &TestCluster) {
    let config = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "KubeletConfig",
        "metadata": {"name": "refused"},
        "spec": {"machineConfigPoolSelector": {}, "kubeletConfig": {"maxPods": 300}},
    });
    let created = cluster.sim.store().create(&KUBELETCONFIGS, config);
    created.expect("there is none yet");
}

fn keep_only_a_wider_rule_by_tag(cluster: &TestCluster) {
    let store = cluster.sim.store();
    let wider = json!([{"source": "quay.io", "mirrors": [MIRROR]}]);
    let edit = |set: &mut Value| set["spec"]["imageTagMirrors"] = wider;
    let modified = store.modify(&IMAGETAGMIRRORSETS, None, "itms-release-0", edit);
    modified.expect("it exists");
    let any = Preconditions::default();
    let deleted = store.delete(&IMAGEDIGESTMIRRORSETS, None, "idms-release-0", &any);
    deleted.expect("it exists");
}

fn degrade_insights(cluster: &TestCluster) {
    degrade(cluster, "insights", 60);
}

fn block_drain(cluster: &TestCluster) {
    let fault = json!({"kind": "drain-blocked", "node": "worker-1"});
    disturb(cluster, fault);
}

fn cordon(cluster: &TestCluster, name: &str) {
    let edit = |node: &mut Value| node["spec"]["unschedulable"] = json!(true);
    let modified = cluster.sim.store().modify(&NODES, None, name, edit);
    modified.expect("the node exists");
}

/// The checks that stop the rule two minutes after the cause.
async fn stops_after(cause: Cause, drains: bool) -> String {
    let cluster = stale("");
    let clock = cluster.sim.clock();
    if !drains {
        remove_tag_mirrors(&cluster);
        clock.sleep(Duration::from_secs(3600)).await;
    }
    cause(&cluster);
    clock.sleep(Duration::from_secs(120)).await;
    let wanted = json!({"routes": [[RELEASES, format!("{MIRROR}{ELSEWHERE}")]]});
    let checks: RuleChecks = serde_json::from_value(json!({"wanted": wanted})).expect("they are");
    let found = recheck(&cluster, &checks).await;
    let ids: BTreeSet<String> = found.into_iter().map(|it| it.key.check).collect();
    Vec::from_iter(ids).join(", ")
}

/// The shared checks have their own table, beside the updates'. The checks of the copy, such as
/// the mirror's free space, can't harm a rule.
#[tokio::test(start_paused = true)]
async fn each_blocking_check_stops_a_rule_that_drains() {
    let rows: [(&str, Cause); 6] = [
        ("paused-pools", pause_workers),
        ("release-mirror, rendered-configs", add_refused_kubelet_config),
        ("tag-mirrors", keep_only_a_wider_rule_by_tag),
        ("operators", degrade_insights),
        ("budgets", block_drain),
        ("nodes, pools", |it| cordon(it, "master-0")),
    ];
    let mut stops = Vec::new();
    for (_, cause) in rows {
        stops.push(stops_after(cause, true).await);
    }
    assert_eq!(stops, rows.map(|(expected, _)| expected));
}

#[tokio::test(start_paused = true)]
async fn harmless_events_stop_no_rule() {
    let scale_up: Cause = |it| disturb(it, json!({"kind": "scaled-up", "node": "worker-1"}));
    let scale_down: Cause = |it| disturb(it, json!({"kind": "scaled-down", "node": "worker-1"}));
    let rows: [(&str, Cause, bool); 7] = [
        ("nothing", |_| (), true),
        ("a cordoned worker", |it| cordon(it, "worker-1"), true),
        ("a new node", scale_up, true),
        ("a node that leaves", scale_down, true),
        ("an operator, and no drain", degrade_insights, false),
        ("a PDB, and no drain", block_drain, false),
        ("a master, and no drain", |it| cordon(it, "master-0"), false),
    ];
    for (name, cause, drains) in rows {
        assert_eq!(stops_after(cause, drains).await, "", "{name}");
    }
}
