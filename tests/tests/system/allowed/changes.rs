//! `--to current` rolls the changes that wait in paused pools, and no others.

use chrono::{Datelike as _, Timelike as _};
use windlass_activities::openshift::settle_pool::KEPT_BY;
use windlass_cluster::views::MachineConfigPool;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, MACHINECONFIGS, NODES};
use windlass_tests::{assert_rule, on_paused_time};

use super::*;

const GATE: &str = "release-pool-worker";
const MCO: &str = "machineconfiguration.openshift.io";

/// Its pools are paused, as the guide says. Without the guard, only their pauses hold them.
pub(super) async fn cluster(pools: &str, version: &str) -> TestCluster {
    let shape = lean().with_pools(pools).expect("such pools can be");
    let cluster = TestCluster::new("cluster-update", shape.with_version(version), Scenario::calm());
    for pool in pools.split(',').filter_map(|it| it.split('=').next()) {
        let path = format!("/apis/{MCO}/v1/machineconfigpools/{pool}");
        let pause = json!({"spec": {"paused": true}});
        patch_as(&cluster.sim, "", "kubectl-patch", &path, pause).await;
    }
    cluster
}

/// With windows, in the first hour of each day. A node takes about eight minutes.
pub(super) fn input(has_windows: bool) -> Value {
    let mut terms = json!({});
    if has_windows {
        let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
        let slot = json!({"days": days, "from": "00:00", "until": "01:00"});
        let spread = json!({"p50_seconds": 480, "p90_seconds": 720});
        terms["windows"] = json!({"zone": "UTC", "slots": [slot]});
        terms["estimates"] = json!({"hop": spread, "node": spread, "source": []});
    }
    json!({"wanted": "current", "pause_days": 14, "terms": terms})
}

pub(super) fn argument(text: &str) -> Value {
    json!({"kernelArguments": [text]})
}

fn file(path: &str) -> Value {
    let file = json!({"path": path, "contents": {"source": "data:,hunter2"}});
    json!({"config": {"storage": {"files": [file]}}})
}

pub(super) async fn apply(sim: &Sim, name: &str, spec: Value) {
    let metadata = json!({"name": name, "labels": {format!("{MCO}/role"): "worker"}});
    let config = json!({
        "apiVersion": format!("{MCO}/v1"), "kind": "MachineConfig",
        "metadata": metadata, "spec": spec,
    });
    let created = sim.store().create(&MACHINECONFIGS, config);
    created.expect("it is new");
    sim.clock().sleep(MINUTE * 3).await;
}

async fn delete(sim: &Sim, name: &str) {
    let deleted = sim.store().delete(&MACHINECONFIGS, None, name, &Preconditions::default());
    deleted.expect("it exists");
    sim.clock().sleep(MINUTE * 3).await;
}

/// The workers that have this annotation of the machine-config operator.
fn nodes_with(sim: &Sim, key: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<Value> {
    let nodes = sim.store().list(&NODES).into_iter();
    let has_it = |node: &Value| {
        let value = node["metadata"]["annotations"][format!("{MCO}/{key}")].as_str();
        value.is_some_and(&is_wanted)
    };
    nodes.map(|it| (*it).clone()).filter(has_it).collect()
}

pub(super) fn sorted_reboots(sim: &Sim) -> Vec<String> {
    let mut nodes = rebooted_workers(sim);
    nodes.sort();
    nodes
}

pub(super) fn assert_untainted(sim: &Sim) {
    for node in sim.store().list(&NODES) {
        assert!(!node["spec"].to_string().contains("UpdateInProgress"));
    }
}

#[test]
fn a_kernel_argument_rolls_over_two_nights_and_through_a_kill() {
    on_paused_time(async {
        let cluster = cluster("worker=8", "4.18.4").await;
        let sim = &cluster.sim;
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let input = input(true);
        let before = version(sim);
        let plan = cluster.plan(&input).await.unwrap();
        let change = "MachineConfig 99-worker-audit: kernel argument audit (new)";
        assert_eq!(plan.blockers, [""; 0]);
        assert_eq!(plan.facts[0], format!("changes: worker: {change}; 8 nodes reboot"));

        cluster.run(&input, &[]).await;
        assert!(cluster.gate_text(GATE).contains(change));
        tokio::select! {
            _ = cluster.approve(GATE) => panic!("it has ended: {:?}", cluster.ending()),
            () = until(sim, || rebooted_workers(sim).len() == 3) => {}
        }
        sim.clock().sleep(DAY / 2).await;
        cluster.resume(None).await.unwrap();

        cluster.assert_completed();
        assert_rule(&cluster, "in the end").await;
        let each_once: Vec<String> = (0..8).map(|it| format!("worker-{it}")).collect();
        assert_eq!(sorted_reboots(sim), each_once);
        assert_eq!(sim.reboots().len(), 8);
        let disruptions = sim.disruptions();
        assert!(disruptions.iter().all(|it| it.at.hour() == 0));
        let mut nights: Vec<u32> = disruptions.iter().map(|it| it.at.day()).collect();
        nights.dedup();
        assert_eq!(nights.len(), 2);
        assert_eq!(version(sim)["spec"], before["spec"]);
        assert!(!paused_pools(sim.store())["worker"] && held(&cluster).is_empty());
    });
}

/// Catches: the pool that is done is unpaused, and takes the change at once.
#[test]
fn a_change_between_the_nights_reaches_no_node_before_its_approval() {
    on_paused_time(async {
        let cluster = cluster("worker=6,infra=1", "4.16.21").await;
        let sim = &cluster.sim;
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let input = input(true);
        let gates = ["release-pool-infra", GATE].map(str::to_owned);
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || rebooted_workers(sim).len() > 1).await;
            until(sim, || sim.clock().now().hour() == 12).await;
            apply(sim, "99-worker-chrony", file("/etc/chrony.conf")).await;
        });
        let first_night = rebooted_workers(sim).len();
        sim.clock().sleep(DAY * 2).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_at_gate(GATE);
        assert!(first_night < 7 && rebooted_workers(sim).len() == first_night);
        let disruptions = sim.disruptions();
        assert!(disruptions.iter().all(|it| it.at.day() == disruptions[0].at.day()));
        let text = cluster.gate_text(GATE);
        for part in ["99-worker-chrony", "file /etc/chrony.conf"] {
            assert!(text.contains(part), "{text}");
        }

        cluster.approve(GATE).await.unwrap();
        cluster.assert_at_gate(&gates[0]);
        assert!(paused_pools(sim.store())["worker"]);
        cluster.approve(&gates[0]).await.unwrap();
        cluster.assert_completed();
        assert_rule(&cluster, "in the end").await;
        assert_eq!(rebooted_workers(sim).len(), first_night + 7);
        assert!(paused_pools(sim.store()).values().all(|it| !it));
        assert!(!format!("{:?}", cluster.history()).contains("hunter2"));
    });
}

/// upstream: failed-change-goes-back
#[test]
fn a_bad_change_stops_at_its_first_node_and_can_be_taken_back() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.18.4").await;
        let sim = &cluster.sim;
        let input = input(false);
        let gates = [GATE.to_owned()];
        let degraded = || nodes_with(sim, "state", |it| it == "Degraded");
        apply(sim, "99-worker-bad", file("/usr/bin/tool")).await;
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || !degraded().is_empty()).await;
            sim.clock().sleep(MINUTE * 60).await;
            send(&cluster, Action::Cancel).await;
        });
        cluster.assert_failed();
        assert_eq!((degraded().len(), sim.disruptions().len()), (1, 1));

        delete(sim, "99-worker-bad").await;
        let node = degraded().remove(0);
        let current = &node["metadata"]["annotations"][format!("{MCO}/currentConfig")];
        let back = json!({"metadata": {"annotations": {format!("{MCO}/desiredConfig"): current}}});
        let name = node["metadata"]["name"].as_str().unwrap();
        let path = format!("/api/v1/nodes/{name}");
        patch_as(sim, "", "kubectl-annotate", &path, back).await;
        until(sim, || degraded().is_empty()).await;
        sim.clock().sleep(MINUTE * 5).await;
        let mut rest = input.clone();
        rest["terms"]["left_paused"] = json!(["worker"]);
        let cluster = cluster.next_run("cluster-update");
        let sim = &cluster.sim;
        cluster.run(&rest, &[]).await;
        cluster.assert_completed();
        assert!(sim.reboots().is_empty() && paused_checks(sim.store()).is_empty());
        assert!(!paused_pools(sim.store())["worker"]);
        assert_untainted(sim);
    });
}

#[test]
fn the_pause_that_a_cancelled_run_has_found_is_no_news_to_the_next() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.18.4").await;
        let sim = &cluster.sim;
        let (mut input, gates) = (input(false), [GATE.to_owned()]);
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || sim.reboots().len() == 1).await;
            send(&cluster, Action::Cancel).await;
        });
        sim.clock().sleep(MINUTE * 30).await;

        input["terms"]["left_paused"] = json!(["worker"]);
        let cluster = cluster.next_run("cluster-update");
        cluster.run(&input, &gates).await;
        cluster.assert_completed();
        assert_eq!(rebooted_workers(&cluster.sim).len(), 3);
    });
}

/// Catches: the pool's status has its target again, so the node that has left it is overlooked.
#[test]
fn a_change_that_is_taken_back_half_way_reboots_only_the_nodes_that_have_it() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.18.4").await;
        let sim = &cluster.sim;
        let mut input = input(false);
        let gates = [GATE.to_owned()];
        input["terms"]["keep_paused"] = json!(true);
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || sim.reboots().len() == 1).await;
            send(&cluster, Action::Cancel).await;
        });
        sim.clock().sleep(MINUTE * 30).await;
        delete(sim, "99-worker-audit").await;

        input["terms"]["left_paused"] = json!(["worker"]);
        let cluster = cluster.next_run("cluster-update");
        let sim = &cluster.sim;
        cluster.run(&input, &[]).await;
        let text = cluster.gate_text(GATE);
        for part in ["kernel argument audit (removed)", "1 of its 3 nodes"] {
            assert!(text.contains(part), "{text}");
        }
        cluster.approve(GATE).await.unwrap();
        cluster.assert_completed();
        let rebooted = rebooted_workers(sim);
        assert!(rebooted.len() == 2 && rebooted[0] == rebooted[1]);
        assert_kept(&cluster);
    });
}

fn assert_kept(cluster: &TestCluster) {
    let pool = cluster.sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
    let pool = serde_json::from_value((*pool.expect("it exists")).clone());
    let pool: MachineConfigPool = pool.expect("it is a pool");
    assert_eq!(pool.paused_by().map(|(by, _)| by), Some(KEPT_BY));
    assert_eq!(held(cluster), [""; 0]);
    assert_untainted(&cluster.sim);
}

/// No pool was exempt from the policy, which went after the last pause.
fn assert_guarded_to_the_end(sim: &Sim) {
    let records = sim.audit().records().into_iter();
    let writes: Vec<String> =
        records.map(|it| format!("{} {} {}", it.verb, it.path, it.body)).collect();
    let is_lift = |it: &String| it.starts_with("delete") && it.contains("windlass-tickets");
    let paused = writes.iter().rposition(|it| it.contains(KEPT_BY));
    assert!(paused.is_some() && paused < writes.iter().rposition(is_lift));
    let is_release = |it: &&String| it.contains("/spec/variables/1") && it.contains(r#"\"worker"#);
    assert_eq!(writes.iter().find(is_release), None);
}

#[test]
fn a_canary_goes_first_and_its_source_stays_paused() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.18.4").await;
        let sim = &cluster.sim;
        let mut input = input(false);
        let spec = windlass_activities::update::canary::CanarySpec::from_flag("scout=worker-2");
        input["terms"]["canary"] = json!(spec.unwrap());
        input["terms"]["keep_paused"] = json!(true);
        let refusal = cluster.plan(&input).await.unwrap_err().to_string();
        assert!(refusal.contains("would prove nothing"), "{refusal}");

        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let gates = cluster.plan(&input).await.unwrap().gates();
        assert_eq!(gates, ["release-pool-workerpool-scout", GATE]);
        cluster.run(&input, &[]).await;
        cluster.assert_at_gate(&gates[0]);
        assert!(sim.disruptions().is_empty());
        cluster.approve(&gates[0]).await.unwrap();
        assert_eq!(rebooted_workers(sim), ["worker-2"]);
        assert!(!cluster.gate_text(GATE).contains("New:"));
        cluster.approve(GATE).await.unwrap();

        cluster.assert_completed();
        assert_rule(&cluster, "in the end").await;
        assert_eq!(sorted_reboots(sim), ["worker-0", "worker-1", "worker-2"]);
        assert!(nodes_with(sim, "currentConfig", |it| it.contains("scout")).is_empty());
        assert_kept(&cluster);
        assert_guarded_to_the_end(sim);
    });
}

/// Catches: the accounts begin only when the waves are formed, so these reboots go unreported.
#[test]
fn a_pool_that_is_unpaused_while_a_wave_forms_is_reported() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.16.21").await;
        let sim = &cluster.sim;
        let mut input = input(false);
        let spec = windlass_activities::update::canary::CanarySpec::from_flag("scout=worker-2");
        input["terms"]["canary"] = json!(spec.unwrap());
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let has_wave = async {
            while !paused_pools(sim.store()).contains_key("workerpool-scout") {
                sim.clock().sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::select! {
            () = cluster.run(&input, &[]) => panic!("it has stopped"),
            () = has_wave => {}
        }
        let path = format!("/apis/{MCO}/v1/machineconfigpools/worker");
        let unpause = json!({"spec": {"paused": false}});
        patch_as(sim, "", "kubectl-patch", &path, unpause).await;
        sim.clock().sleep(MINUTE * 60).await;
        cluster.resume(None).await.unwrap();
        let reported = super::accounts::reported(&cluster).join("; ");
        assert!(reported.contains("worker-0"), "{reported}");
    });
}

/// Catches: the wave's pool is unpaused at the end, or for its soak on the way back, and takes the
/// next change at once.
#[test]
fn a_wave_that_outlasts_a_cancel_stays_paused() {
    on_paused_time(async {
        let cluster = cluster("worker=3", "4.18.4").await;
        let sim = &cluster.sim;
        let mut input = input(false);
        let spec = windlass_activities::update::canary::CanarySpec::from_flag("scout=worker-2");
        input["terms"]["canary"] = json!(spec.unwrap());
        input["terms"]["keep_paused"] = json!(true);
        apply(sim, "99-worker-audit", argument("audit=1")).await;
        let gates = ["release-pool-workerpool-scout".to_owned()];
        cluster.run(&input, &gates).await;
        cluster.assert_at_gate(GATE);
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        assert!(paused_pools(sim.store())["workerpool-scout"]);

        delete(sim, "99-worker-audit").await;
        sim.clock().sleep(MINUTE * 30).await;
        assert_eq!(rebooted_workers(sim), ["worker-2"]);

        input["terms"]["left_paused"] = json!(["worker"]);
        let cluster = cluster.next_run("cluster-update");
        let sim = &cluster.sim;
        tokio::join!(cluster.run(&input, &gates), async {
            until(sim, || sim.reboots().len() == 2).await;
            sim.clock().sleep(MINUTE * 15).await;
            apply(sim, "99-worker-corrected", argument("audit=0")).await;
        });
        cluster.assert_at_gate(&gates[0]);
        assert_eq!(rebooted_workers(sim), ["worker-2"; 2]);
    });
}

/// Catches: an update unpauses a wave's pool for its soak, so a new change reboots it at once.
#[test]
fn a_change_during_the_soak_of_an_update_has_its_gate() {
    on_paused_time(async {
        let cluster = update(Scenario::calm());
        let sim = &cluster.sim;
        let spec = windlass_activities::update::canary::CanarySpec::from_flag("scout=worker-1");
        let mut windows = input(true)["terms"]["windows"].take();
        windows["slots"][0]["until"] = json!("23:00");
        let settings = json!({"canary": spec.unwrap(), "windows": windows});
        let gate = "release-pool-workerpool-scout";
        drive(&cluster, settings, &[&GATES[..], &[gate]].concat(), async {
            until(sim, || !rebooted_workers(sim).is_empty()).await;
            sim.clock().sleep(MINUTE * 15).await;
            assert!(paused_pools(sim.store())["workerpool-scout"]);
            apply(sim, "99-worker-audit", argument("audit=1")).await;
        })
        .await;
        cluster.assert_at_gate(gate);
        assert!(paused_pools(sim.store())["workerpool-scout"]);
        assert_eq!(rebooted_workers(sim), ["worker-1"]);
    });
}
