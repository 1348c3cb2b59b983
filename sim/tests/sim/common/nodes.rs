//! Node faults.

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::ledger::Deleter;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{CLUSTEROPERATORS, MACHINES, NODES, PDBS, PODS};

use crate::support::{
    advance_minutes, calm, completed, condition, condition_status, get, hop, node, patch, pause,
    pause_health_check, pool, prepare, request_update, rolled_out, set_channel, start, until,
    version,
};

const MCO: &str = "machineconfiguration.openshift.io/";

fn annotation(object: &Value, key: &str) -> String {
    object["metadata"]["annotations"][format!("{MCO}{key}")].as_str().unwrap_or_default().to_owned()
}

/// The reason, if the operator is degraded.
fn degraded_for(sim: &windlass_sim::Sim, operator: &str) -> Option<String> {
    let (status, reason, _) = condition(&get(sim, &CLUSTEROPERATORS, None, operator), "Degraded");
    (status == "True").then_some(reason)
}

/// What the two operators say that have a pod on every node.
fn daemon_faults(sim: &windlass_sim::Sim) -> Vec<String> {
    ["network", "machine-config"].iter().filter_map(|it| degraded_for(sim, it)).collect()
}

/// A cluster whose workers wait, paused, for 4.17.11.
async fn waiting_workers(faults: Vec<WorldFault>) -> windlass_sim::Sim {
    let sim = start(ClusterShape::default(), faults);
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    sim
}

#[tokio::test(start_paused = true)]
async fn a_blocked_drain_degrades_the_pool_after_an_hour_and_resolves_with_the_budget() {
    let fault =
        WorldFault::DrainBlocked { when: When::default(), node: "worker/0".into(), minutes: None };
    let sim = waiting_workers(vec![fault]).await;
    let started = sim.clock().now();
    pause(&sim, "worker", false).await;
    until(&sim, 30, "the drain", |sim| {
        annotation(&node(sim, "worker-0"), "desiredDrain").starts_with("drain-")
    })
    .await;
    until(&sim, 2, "the cordon", |sim| node(sim, "worker-0")["spec"]["unschedulable"] == true)
        .await;
    advance_minutes(&sim, 45).await;
    assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), "False");
    assert_ne!(
        annotation(&node(&sim, "worker-0"), "lastAppliedDrain"),
        annotation(&node(&sim, "worker-0"), "desiredDrain")
    );
    let degraded = until(&sim, 60, "the report", |sim| {
        condition_status(&pool(sim, "worker"), "Degraded") == "True"
    })
    .await;
    assert!(degraded - started >= TimeDelta::hours(1));
    let stuck = node(&sim, "worker-0");
    assert_eq!(annotation(&stuck, "state"), "Degraded");
    assert!(
        annotation(&stuck, "reason").starts_with("failed to drain node: worker-0 after 1 hour")
    );
    let message = condition(&pool(&sim, "worker"), "NodeDegraded").2;
    assert!(message.starts_with("Node worker-0 is reporting: \"failed to drain node"), "{message}");
    assert_eq!(pool(&sim, "worker")["status"]["degradedMachineCount"], 1);
    // An unready pod is protected too, while its budget is not met.
    let pod = &sim.store().list_in(&PODS, "legacy")[0];
    sim.store()
        .modify(
            &PODS,
            Some("legacy"),
            pod["metadata"]["name"].as_str().expect("it has a name"),
            |pod| {
                pod["status"]["conditions"] = json!([{ "type": "Ready", "status": "False" }]);
            },
        )
        .expect("the pod is there");
    advance_minutes(&sim, 24 * 60).await;
    assert_eq!(sim.reboot_counts()["worker-0"], 0, "it waits indefinitely");
    sim.store()
        .delete(&PDBS, Some("legacy"), "till-worker-0", &Preconditions::default())
        .expect("the budget is there");
    until(&sim, 24 * 60, "the pool", |sim| rolled_out(sim, "worker")).await;
    assert_eq!(condition_status(&pool(&sim, "worker"), "Degraded"), "False");
    assert_eq!(sim.reboot_counts()["worker-0"], 1);
}

#[tokio::test(start_paused = true)]
async fn a_health_check_that_is_not_paused_deletes_a_slow_node() {
    for paused in [true, false] {
        let fault = WorldFault::NodeStuck {
            when: When::default(),
            node: "worker/0".into(),
            minutes: Some(25.0),
        };
        let sim = waiting_workers(vec![fault]).await;
        let before = sim.store().list(&MACHINES).len();
        pause_health_check(&sim, paused).await;
        pause(&sim, "worker", false).await;
        until(&sim, 24 * 60, "the pool", |sim| {
            rolled_out(sim, "worker") && sim.reboots().len() >= 6
        })
        .await;
        advance_minutes(&sim, 30).await;
        let deletions = sim.ledger().machine_deletions;
        let of_node: Vec<Deleter> =
            deletions.iter().filter(|d| d.node == "worker-0").map(|d| d.by).collect();
        assert_eq!(sim.store().list(&MACHINES).len(), before, "a deleted machine is replaced");
        if paused {
            assert!(deletions.is_empty(), "{deletions:?}");
        } else {
            assert_eq!(of_node, [Deleter::HealthCheck]);
            assert!(sim.store().get(&NODES, None, "worker-0").is_none());
            let newcomer = get(&sim, &NODES, None, "worker-4");
            assert_eq!(condition_status(&newcomer, "Ready"), "True");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rebooting_node_is_not_ready_after_the_grace_period_and_comes_back_with_another_boot_id()
{
    let sim = waiting_workers(vec![]).await;
    let old = node(&sim, "worker-0");
    pause(&sim, "worker", false).await;
    let silent = until(&sim, 60, "NotReady", |sim| {
        condition_status(&node(sim, "worker-0"), "Ready") == "Unknown"
    })
    .await;
    assert_eq!(condition(&node(&sim, "worker-0"), "Ready").1, "NodeStatusUnknown");
    let back = until(&sim, 60, "Ready", |sim| {
        assert!(daemon_faults(sim).is_empty());
        condition_status(&node(sim, "worker-0"), "Ready") == "True"
    })
    .await;
    assert!(back - silent > TimeDelta::seconds(30), "{}", back - silent);
    let info = |n: &Value, key: &str| n["status"]["nodeInfo"][key].clone();
    let new = node(&sim, "worker-0");
    assert_ne!(info(&new, "bootID"), info(&old, "bootID"));
    assert!(info(&new, "kubeletVersion").as_str().is_some_and(|v| v.starts_with("v1.30.")));
    assert_ne!(info(&new, "osImage"), info(&old, "osImage"));
}

#[tokio::test(start_paused = true)]
async fn external_cordon_counts_against_the_budget() {
    let fault = WorldFault::NodeCordoned {
        when: When::default(),
        node: "worker/1".into(),
        minutes: Some(12.0 * 60.0),
    };
    let sim = waiting_workers(vec![fault]).await;
    pause(&sim, "worker", false).await;
    advance_minutes(&sim, 120).await;
    let worker = pool(&sim, "worker");
    assert_eq!(condition_status(&worker, "Updating"), "True");
    assert_eq!(worker["status"]["unavailableMachineCount"], 1);
    assert!(
        sim.reboot_counts().iter().all(|(n, times)| !n.starts_with("worker") || *times == 0),
        "nothing moves"
    );
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
    patch(&sim, path, json!({ "spec": { "maxUnavailable": 2 } })).await;
    advance_minutes(&sim, 120).await;
    let status = &pool(&sim, "worker")["status"];
    assert_eq!(status["updatedMachineCount"], 3, "a spare slot is used");
    assert_eq!(sim.reboot_counts()["worker-1"], 0);
    assert_eq!(status["configuration"], worker["status"]["configuration"]);
    until(&sim, 24 * 60, "the pool", |sim| rolled_out(sim, "worker")).await;
}

#[tokio::test(start_paused = true)]
async fn a_machine_config_in_the_middle_of_an_update_costs_a_second_reboot() {
    let fault = WorldFault::MachineConfigAdded {
        when: When { update: Some(1), after_minutes: 150.0, ..When::default() },
        pool: "infra".into(),
    };
    let sim = start(ClusterShape::default(), vec![fault]);
    pause_health_check(&sim, true).await;
    set_channel(&sim, "eus-4.18").await;
    pause(&sim, "worker", true).await;
    pause(&sim, "infra", true).await;
    advance_minutes(&sim, 1).await;
    hop(&sim, "4.17.11").await;
    let first = pool(&sim, "infra")["spec"]["configuration"]["name"].clone();
    pause(&sim, "infra", false).await;
    until(&sim, 600, "another render", |sim| {
        pool(sim, "infra")["spec"]["configuration"]["name"] != first
    })
    .await;
    until(&sim, 24 * 60, "the pool", |sim| rolled_out(sim, "infra")).await;
    assert!(
        sim.reboot_counts().iter().any(|(n, times)| n.starts_with("infra") && *times == 2),
        "{:?}",
        sim.reboot_counts()
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_that_never_returns_holds_its_pool_and_the_update() {
    let fault =
        WorldFault::NodeStuck { when: When::default(), node: "master/0".into(), minutes: None };
    let sim = start(ClusterShape::default(), vec![fault]);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 8 * 60, "the timeout", |sim| degraded_for(sim, "machine-config").is_some()).await;
    let (_, reason, message) =
        condition(&get(&sim, &CLUSTEROPERATORS, None, "machine-config"), "Degraded");
    assert_eq!(reason, "RequiredPoolsFailed");
    assert!(
        message.contains("MachineConfigPool master has not progressed to latest configuration"),
        "{message}"
    );
    advance_minutes(&sim, 8 * 60).await;
    assert_eq!(condition(&version(&sim), "Failing").1, "ClusterOperatorDegraded");
    assert_eq!(degraded_for(&sim, "machine-config").as_deref(), Some("MachineConfigDaemonFailed"));
    assert_eq!(pool(&sim, "master")["status"]["unavailableMachineCount"], 1);
    assert_eq!(sim.reboot_counts().values().sum::<usize>(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_operator_that_stays_degraded_fails_the_update_until_it_recovers() {
    let fault = WorldFault::OperatorDegraded {
        when: When { update: Some(1), after_minutes: 1.0, ..When::default() },
        operator: "etcd".into(),
        reason: "EtcdMembers_UnhealthyMembers".into(),
        message: "EtcdMembersDegraded: 2 of 3 members are available, master-1 is unhealthy".into(),
        minutes: Some(90.0),
    };
    let sim = start(ClusterShape::default(), vec![fault]);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 120, "the failure", |sim| condition_status(&version(sim), "Failing") == "True")
        .await;
    assert_eq!(condition(&version(&sim), "Failing").1, "ClusterOperatorDegraded");
    until(&sim, 24 * 60, "the hop", |sim| completed(sim, "4.17.11")).await;
    assert_eq!(condition_status(&version(&sim), "Failing"), "False");
}

/// Expiry times of a signer's certificates, as listed by the `worker` pool.
fn expiry_of(sim: &windlass_sim::Sim, signer: &str) -> Vec<String> {
    let listed = pool(sim, "worker")["status"]["certExpirys"].clone();
    let found = listed
        .as_array()
        .into_iter()
        .flatten()
        .filter(|c| c["subject"].to_string().contains(signer));
    found.map(|c| c["expiry"].as_str().unwrap_or_default().to_owned()).collect()
}

/// upstream: client-ca-rotates
#[tokio::test(start_paused = true)]
async fn client_signers_rotate_without_a_rollout() {
    let sim = calm();
    let target =
        |sim: &windlass_sim::Sim| pool(sim, "worker")["spec"]["configuration"]["name"].clone();
    let first = expiry_of(&sim, "kube-csr-signer_@");
    let rendered = target(&sim);
    assert_eq!(first.len(), 2, "the present one and the one before: {first:?}");
    advance_minutes(&sim, 16 * 24 * 60).await;
    let later = expiry_of(&sim, "kube-csr-signer_@");
    assert!(later.len() == 2 && later[0] == first[1], "{first:?}, then {later:?}");
    assert_eq!((target(&sim), sim.reboots().len()), (rendered, 0));
    let old = ClusterShape {
        version: "4.13.21".into(),
        channel: "stable-4.13".into(),
        ..ClusterShape::default()
    };
    assert!(
        pool(&start(old, vec![]), "worker")["status"]["certExpirys"].is_null(),
        "4.13 does not list them"
    );
}

#[tokio::test(start_paused = true)]
async fn scripted_pool_faults_begin_and_end() {
    let when = When { after_minutes: 10.0, ..When::default() };
    let minutes = Some(30.0);
    let reason = "unexpected on-disk state validating against rendered-infra";
    let faults = vec![
        WorldFault::PoolDegraded { when, pool: "infra".into(), reason: reason.into(), minutes },
        WorldFault::PoolPaused { when, pool: "worker".into(), minutes },
        WorldFault::SignerEnds { when, days: 20 },
    ];
    let sim = start(ClusterShape::default(), faults);
    let seen = |sim: &windlass_sim::Sim| {
        let infra = pool(sim, "infra");
        let worker = pool(sim, "worker");
        (
            condition_status(&infra, "Degraded"),
            condition(&infra, "NodeDegraded").2.contains(reason),
            worker["spec"]["paused"] == true,
        )
    };
    advance_minutes(&sim, 5).await;
    let calm = ("False".to_owned(), false, false);
    let harsh = ("True".to_owned(), true, true);
    assert_eq!(seen(&sim), calm);
    advance_minutes(&sim, 10).await;
    assert_eq!(seen(&sim), harsh);
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "DegradedPool");
    assert_eq!(expiry_of(&sim, "kube-apiserver-to-kubelet-signer"), ["2026-03-22T06:10:00Z"]);
    advance_minutes(&sim, 30).await;
    assert_eq!(seen(&sim), calm);
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "");
}

/// upstream: network-needs-every-node, daemon-needs-every-node
#[tokio::test(start_paused = true)]
async fn a_dead_worker_of_a_paused_pool_hangs_a_hop_until_it_is_back_or_removed() {
    let sim = calm();
    let silence = |minutes| {
        sim.disturb(WorldFault::NodeSilent {
            when: When::default(),
            node: "worker/2".into(),
            minutes,
        });
    };
    let both = ["RolloutHung", "MachineConfigDaemonFailed"];
    prepare(&sim).await;
    silence(Some(300.0));
    advance_minutes(&sim, 10).await;
    assert!(daemon_faults(&sim).is_empty());
    advance_minutes(&sim, 2).await;
    assert_eq!(daemon_faults(&sim), both);
    request_update(&sim, "4.17.11").await;
    // It holds the hop for some minutes longer than the node does.
    sim.disturb(WorldFault::OperatorDegraded {
        when: When::default(),
        operator: "dns".into(),
        reason: "Blip".into(),
        message: String::new(),
        minutes: Some(293.0),
    });
    advance_minutes(&sim, 280).await;
    let awaited = condition(&version(&sim), "Progressing").2;
    assert!(awaited.starts_with("Unable to apply") && awaited.contains("network"), "{awaited}");
    until(&sim, 10, "the node's return", |sim| daemon_faults(sim).is_empty()).await;

    // The hop is past the network operator, and has not reached the nodes.
    silence(None);
    advance_minutes(&sim, 240).await;
    assert_eq!(
        condition(&version(&sim), "Failing").2,
        "Cluster operator machine-config is degraded"
    );
    assert_eq!(daemon_faults(&sim), both);
    assert_eq!(sim.reboots(), []);
    pause_health_check(&sim, false).await;
    until(&sim, 120, "the hop", |sim| completed(sim, "4.17.11")).await;
    assert!(daemon_faults(&sim).is_empty());
    assert!(sim.store().get(&NODES, None, "worker-2").is_none());
    let ready =
        sim.store().list(&NODES).iter().filter(|n| condition_status(n, "Ready") == "True").count();
    assert_eq!(ready, 9);
    let stranded =
        sim.store().list(&PODS).iter().filter(|p| p["spec"]["nodeName"] == "worker-2").count();
    assert_eq!(stranded, 0);
    assert_eq!(sim.ledger().machine_deletions.len(), 1);
    assert_eq!(json!(pool(&sim, "worker")["status"]["machineCount"]), 4);
}
