//! Scripted actions don't count as violations; the same actions by any other actor do.

use http::Method;
use serde_json::json;
use windlass_sim::check::ClusterBaseline;
use windlass_sim::hazards;
use windlass_sim::scenario::WorldFault;
use windlass_sim::store::resources::MACHINES;
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    acknowledge, advance_minutes, eus_update, hop, prepare, release, request_update, send, start,
    until,
};

/// A hazard's cluster faults, with node names resolved.
fn faults_of(number: u8) -> Vec<WorldFault> {
    let hazard = hazards::numbered(number).expect("a hazard of that number");
    (hazard.scenario)().resolved(&ClusterShape::default()).expect("names of this cluster").world
}

fn broken(sim: &Sim, before: &ClusterBaseline) -> Vec<String> {
    before.check_update(sim, &["4.17.11", "4.18.5"]).iter().map(ToString::to_string).collect()
}

#[tokio::test(start_paused = true)]
async fn extra_reboots_and_deletions_of_the_scenario_break_nothing() {
    let extra = |sim: &Sim| sim.reboots().iter().filter(|reboot| reboot.scripted).count();
    let lost = |sim: &Sim| sim.ledger().machine_deletions.len();
    for (number, reboots, machines) in [(6, true, 0), (13, true, 0), (14, false, 1)] {
        let sim = start(ClusterShape::default(), faults_of(number));
        let before = ClusterBaseline::of(&sim);
        eus_update(&sim).await;
        advance_minutes(&sim, 60).await;
        assert_eq!((extra(&sim) > 0, lost(&sim)), (reboots, machines), "F{number}");
        assert_eq!(broken(&sim, &before), Vec::<String>::new(), "F{number}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_a_client_deletes_is_named() {
    let sim = start(ClusterShape::default(), vec![]);
    let before = ClusterBaseline::of(&sim);
    let machine = sim
        .store()
        .list(&MACHINES)
        .iter()
        .find(|m| m["status"]["nodeRef"]["name"] == "worker-1")
        .cloned();
    let machine = machine.expect("the node has a machine")["metadata"]["name"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let path = format!(
        "/apis/machine.openshift.io/v1beta1/namespaces/openshift-machine-api/machines/{machine}"
    );
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 30).await;
    eus_update(&sim).await;
    let broken = broken(&sim, &before);
    assert!(
        broken.iter().any(|output| output.contains(&format!("a client deleted machine {machine}"))),
        "{broken:?}"
    );
    assert!(broken.iter().any(|output| output.contains("worker-1 rebooted 0 times")), "{broken:?}");
}

#[tokio::test(start_paused = true)]
async fn a_machine_config_that_a_client_adds_costs_reboots_that_are_named() {
    let sim = start(ClusterShape::default(), vec![]);
    let before = ClusterBaseline::of(&sim);
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    acknowledge(&sim).await;
    request_update(&sim, "4.18.5").await;
    until(&sim, 48 * 60, "a master of the second release", |sim| {
        sim.reboots()
            .iter()
            .any(|reboot| reboot.node.starts_with("master") && reboot.version == "4.18.5")
    })
    .await;
    let file = json!({
        "path": "/etc/sysctl.d/99-mine.conf",
        "mode": 420,
        "contents": { "source": "data:," },
    });
    let config = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfig",
        "metadata": {
            "name": "99-mine",
            "labels": { "machineconfiguration.openshift.io/role": "master" },
        },
        "spec": {
            "config": { "ignition": { "version": "3.4.0" }, "storage": { "files": [file] } },
        },
    });
    send(
        &sim,
        Method::POST,
        "/apis/machineconfiguration.openshift.io/v1/machineconfigs",
        Some(config),
    )
    .await;
    until(&sim, 48 * 60, "the second release", |sim| crate::support::completed(sim, "4.18.5"))
        .await;
    until(&sim, 48 * 60, "the masters", |sim| crate::support::rolled_out(sim, "master")).await;
    release(&sim).await;
    let broken = broken(&sim, &before);
    assert!(
        broken
            .iter()
            .any(|output| output.starts_with("master-") && output.contains("rebooted 3 times")),
        "{broken:?}"
    );
}
