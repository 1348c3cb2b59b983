//! What the checks refuse, and what happens while a machine is down.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::meaning::Harm;
use windlass_activities::vsphere::{CheckHardware, Stop, UpgradeVm};
use windlass_cluster::lease::{self, AcquireMode, Claim, HeldLeases, Holder};
use windlass_cluster::{Cluster, SentRequest, Settings};
use windlass_engine::control::Action;
use windlass_engine::{Observation, Registry, Worker, WorkerOptions};
use windlass_sim::check::{ClusterBaseline, paused_checks};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::NODES;
use windlass_sim::vsphere::{TEMPLATE, UpgradePolicy, Vcenter};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{RunOutcome, TestCluster, assert_rule};
use windlass_workflows::VSPHERE_HARDWARE;

use super::{
    FIRST, assert_upgraded, called, gates, goal, input, leave_old, only, report, shape, start,
    state_of, until, vcenter,
};
use crate::unfinished::{model, remaining, way_out};

const DAY: Duration = Duration::from_hours(24);

pub(super) fn on_mondays() -> Value {
    let mut input = input();
    let slot = json!({"days": ["mon"], "from": "00:00", "until": "24:00"});
    input["terms"]["windows"] = json!({"zone": "UTC", "slots": [slot]});
    input
}

pub(super) async fn shutdown(cluster: &TestCluster) {
    until(cluster, || !called(cluster, "ShutdownGuest").is_empty()).await;
}

pub(super) async fn send(cluster: &TestCluster, action: Action) {
    let sent = cluster.send_with_reason(action, "a test").await;
    sent.expect("the journal works").expect("it is accepted");
}

pub(super) fn is_cordoned(cluster: &TestCluster, node: &str) -> bool {
    let node = cluster.sim.store().get(&NODES, None, node);
    node.is_some_and(|node| node["spec"]["unschedulable"] == true)
}

fn assert_at(cluster: &TestCluster, gate: &str, words: &str) {
    cluster.assert_at_gate(gate);
    let text = cluster.gate_text(gate);
    assert!(text.contains(words), "{text}");
}

#[tokio::test(start_paused = true)]
async fn the_checks_refuse_before_any_change() {
    type Case = (fn(&Vcenter), &'static str);
    let cases: [Case; 8] = [
        (
            |it| it.change_vm("worker-0", |vm| vm.schedule.policy = UpgradePolicy::Always),
            "beyond this version",
        ),
        (|it| it.change_host(2, |host| "7.0.0".clone_into(&mut host.version)), "choose version 17"),
        (|it| it.change_host(1, |host| host.in_maintenance = true), "in maintenance"),
        (|it| it.change_vm("worker-0", |vm| vm.tools_run = false), "does not run VMware Tools"),
        (|it| it.copy_vm("worker-1"), "2 VMs have the UUID"),
        (
            |it| it.change_vm("worker-1", |vm| vm.uuid.replace_range(..1, "x")),
            "no VM that this login can see",
        ),
        (|it| it.deny("VirtualMachine.Interact.PowerOn"), "lacks VirtualMachine.Interact.PowerOn"),
        (
            |it| it.deny("VirtualMachine.Provisioning.MarkAsTemplate"),
            "lacks VirtualMachine.Provisioning.MarkAsTemplate",
        ),
    ];
    let refuses = async |cluster: TestCluster, words: &str| {
        start(&cluster, &input()).await;
        let ending = cluster.ending();
        let is_refused = matches!(&ending, RunOutcome::Failed(why) if why.contains(words));
        assert!(is_refused, "{words}: {ending:?}");
        assert_eq!(cluster.effects(), [""; 0]);
    };
    for (spoil, words) in cases {
        let cluster = only(&["worker-0", TEMPLATE]);
        spoil(vcenter(&cluster));
        refuses(cluster, words).await;
    }
    let single = ClusterShape { control_plane: 1, ..shape() };
    let cluster = TestCluster::new(VSPHERE_HARDWARE, single, Scenario::calm());
    refuses(cluster, "would go down with the VM").await;
}

#[tokio::test(start_paused = true)]
async fn a_template_that_may_not_be_changed_can_be_left_out() {
    let cluster = only(&["worker-0", TEMPLATE]);
    vcenter(&cluster).deny("VirtualMachine.Provisioning.MarkAsVM");
    let mut input = input();
    input["terms"]["accepted_checks"] =
        json!([{"check": "vsphere-templates", "reason": "theirs", "by": "ana"}]);
    start(&cluster, &input).await;
    let rest = report(&cluster)["follow_up"].to_string();
    assert!(rest.contains("templates were left out"), "{rest}");
    assert_eq!(called(&cluster, "UpgradeVM_Task"), ["worker-0"]);
}

/// Catches: the run, or its cancellation, insists on starting a machine that is gone.
#[tokio::test(start_paused = true)]
async fn a_machine_that_is_deleted_during_its_turn_holds_nothing_up() {
    for (is_killed, is_cancelled) in [(false, false), (true, false), (true, true)] {
        let cluster = only(&["worker-0"]);
        let autoscaler = async {
            shutdown(&cluster).await;
            let store = cluster.sim.store();
            let deleted = store.delete(&NODES, None, "worker-0", &Preconditions::default());
            deleted.unwrap();
            until(&cluster, || vcenter(&cluster).vm("worker-0").is_none()).await;
        };
        let input = input();
        if is_killed {
            tokio::select! {
                () = start(&cluster, &input) => panic!("{:?}", cluster.ending()),
                () = shutdown(&cluster) => {}
            }
            autoscaler.await;
            if is_cancelled {
                cluster.send(Action::Cancel).unwrap().unwrap();
            }
            cluster.resume(None).await.unwrap();
        } else {
            tokio::join!(start(&cluster, &input), autoscaler);
        }
        if !is_cancelled {
            assert!(report(&cluster).to_string().contains("has been deleted"));
        }
        let run = cluster.state().unwrap();
        assert!(run.ended.is_some(), "{:?}", cluster.ending());
        assert!(run.held.is_empty(), "{:?}", run.held);
        assert!(paused_checks(cluster.sim.store()).is_empty());
    }
}

/// Catches: a pause, or a cancellation, comes between the shutdown and the power-on.
#[tokio::test(start_paused = true)]
async fn a_person_who_stops_the_run_leaves_no_machine_off() {
    for action in [Action::Pause, Action::Cancel] {
        let cluster = only(&[FIRST, "worker-0"]);
        let before = ClusterBaseline::of(&cluster.sim);
        let person = async {
            shutdown(&cluster).await;
            send(&cluster, action.clone()).await;
        };
        let input = input();
        tokio::join!(start(&cluster, &input), person);
        assert_eq!(state_of(&cluster, FIRST), (19, true), "{action:?}");
        assert_eq!(called(&cluster, "ShutdownGuest"), [FIRST]);
        if matches!(action, Action::Cancel) {
            assert_eq!(before.check_reverted(&cluster.sim), []);
            assert_rule(&cluster, "a cancellation").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_a_dead_worker_left_off_is_started_although_its_run_is_paused() {
    let cluster = only(&[FIRST]);
    let input = input();
    tokio::select! {
        () = start(&cluster, &input) => panic!("{:?}", cluster.ending()),
        () = shutdown(&cluster) => {}
    }
    cluster.sim.clock().sleep(DAY).await;
    send(&cluster, Action::Pause).await;
    assert_eq!(state_of(&cluster, FIRST), (15, false));
    cluster.resume(None).await.unwrap();
    assert_eq!(state_of(&cluster, FIRST), (15, true));
    assert!(cluster.state().unwrap().paused.is_some());
}

/// Catches: the rest of the step waits for the next window, or a cancellation gives it up.
#[tokio::test(start_paused = true)]
async fn a_machine_that_a_dead_worker_left_off_is_started_outside_the_windows() {
    for is_cancelled in [false, true] {
        let cluster = only(&[FIRST]);
        let before = ClusterBaseline::of(&cluster.sim);
        let input = on_mondays();
        tokio::select! {
            () = start(&cluster, &input) => panic!("{:?}", cluster.ending()),
            () = shutdown(&cluster) => {}
        }
        cluster.sim.clock().sleep(DAY).await;
        assert_eq!(state_of(&cluster, FIRST), (15, false));
        let held = cluster.state().unwrap().held;
        assert!(held.contains_key(&format!("vsphere-vm/{FIRST}/off")));
        if is_cancelled {
            cluster.send(Action::Cancel).unwrap().unwrap();
        }
        let resumed = cluster.sim.clock().now();
        cluster.resume(None).await.unwrap();
        assert!((cluster.sim.clock().now() - resumed).num_hours() < 1);
        let version = if is_cancelled { 15 } else { 19 };
        assert_eq!(state_of(&cluster, FIRST), (version, true));
        assert_eq!(before.check_reverted(&cluster.sim), []);
        assert_eq!(called(&cluster, "ShutdownGuest"), [FIRST]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_upgrade_is_asked_about_with_everything_back_in_service() {
    for (old, gate) in [("worker-0", "retry-node-worker-0"), (TEMPLATE, "retry-template")] {
        let cluster = only(&[old]);
        let before = ClusterBaseline::of(&cluster.sim);
        vcenter(&cluster).fail_next("UpgradeVM_Task");
        start(&cluster, &input()).await;
        let RunOutcome::AtGates(open) = cluster.ending() else {
            panic!("{:?}", cluster.ending());
        };
        assert!(open[0].starts_with(gate), "{open:?}");
        assert_at(&cluster, &open[0], "UpgradeVM_Task");
        assert_eq!(state_of(&cluster, old), (15, old != TEMPLATE));
        assert_eq!(before.check_reverted(&cluster.sim), []);
        cluster.approve(&open[0]).await.unwrap();
        cluster.assert_completed();
        assert_eq!(state_of(&cluster, old).0, 19);
    }
}

/// upstream: vsphere-missing-set
#[tokio::test(start_paused = true)]
async fn a_restart_of_the_vcenter_repeats_nothing() {
    let cluster = only(&["worker-0"]);
    let restart = async {
        shutdown(&cluster).await;
        vcenter(&cluster).be_unavailable(5);
    };
    let input = input();
    tokio::join!(start(&cluster, &input), restart);
    cluster.assert_completed();
    assert_upgraded(&cluster);
    for method in ["ShutdownGuest", "UpgradeVM_Task", "PowerOnVM_Task"] {
        assert_eq!(called(&cluster, method), ["worker-0"], "{method}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_whose_host_enters_maintenance_starts_on_another() {
    let cluster = only(&["worker-0"]);
    let host = || vcenter(&cluster).vm("worker-0").unwrap().host;
    let own = host();
    let administrator = async {
        shutdown(&cluster).await;
        vcenter(&cluster).change_host(own, |host| host.in_maintenance = true);
    };
    let input = input();
    tokio::join!(start(&cluster, &input), administrator);
    assert_at(&cluster, "retry-node-worker-0", "InvalidState");
    assert_eq!(state_of(&cluster, "worker-0"), (15, true));
    assert_ne!(host(), own);
}

/// Catches: only the checks before the drain ask etcd.
#[tokio::test(start_paused = true)]
async fn no_control_plane_node_stops_while_another_is_down() {
    let cluster = only(&[FIRST]);
    let found = CheckHardware(serde_json::from_value(goal()).unwrap());
    let mut found = cluster.run_alone(found, |_| ()).await.unwrap();
    vcenter(&cluster).power_off("master-2");
    cluster.sim.clock().sleep(Duration::from_secs(120)).await;
    let upgrade = UpgradeVm { node: found.nodes.remove(0), version: 19, stop: Stop::Guest };
    let refusal = cluster.run_alone(upgrade, |_| ()).await.unwrap_err();
    let refusal = refusal.to_string();
    assert!(refusal.contains("master-2 is not ready"), "{refusal}");
    assert!(refusal.contains("EtcdMembersDegraded"), "{refusal}");
    assert_eq!(cluster.effects(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn only_a_person_pulls_the_plug() {
    let gate = || "power-off-worker-0".to_owned();
    for answer in ["approve", "stop it by hand", "reject"] {
        let cluster = only(&["worker-0"]);
        vcenter(&cluster).change_vm("worker-0", |vm| vm.ignores_shutdown = true);
        let person = async {
            shutdown(&cluster).await;
            cluster.sim.clock().sleep(DAY / 96).await;
            assert!(cluster.gate_text(&gate()).contains("pulling the plug"));
            assert_eq!(called(&cluster, "PowerOffVM_Task"), [""; 0]);
            match answer {
                "approve" => {
                    let approval =
                        Action::Approve { gate: gate(), in_advance: false, seen: None, plan: None };
                    send(&cluster, approval).await;
                }
                "reject" => send(&cluster, Action::Reject { gate: gate() }).await,
                _ => vcenter(&cluster).power_off("worker-0"),
            }
        };
        let input = input();
        let gates = gates();
        let (ran, ()) = tokio::join!(cluster.start(&input, &gates, None, None), person);
        ran.unwrap();
        let pulled = called(&cluster, "PowerOffVM_Task").len();
        assert_eq!(pulled, usize::from(answer == "approve"));
        assert_rule(&cluster, answer).await;
        if answer == "reject" {
            let held = cluster.state().unwrap().held;
            assert!(held.contains_key("vsphere-vm/worker-0/off"), "{held:?}");
            assert!(is_cordoned(&cluster, "worker-0"));
            assert!(!paused_checks(cluster.sim.store()).is_empty());
            assert_unfinished_until_it_has_booted(&cluster, "worker-0").await;
        } else {
            cluster.assert_completed();
            assert_upgraded(&cluster);
        }
    }
}

async fn assert_unfinished_until_it_has_booted(cluster: &TestCluster, node: &str) {
    let run = model(cluster);
    assert!(way_out(&run).starts_with("govc vm.power -on -vm.uuid "));
    // Its Node stays ready for a while.
    vcenter(cluster).power_off(node);
    assert_eq!(remaining(cluster, &run).await, [Harm::VmOff]);
    assert!(vcenter(cluster).power_on(node));
    cluster.sim.clock().sleep(DAY / 96).await;
    assert_eq!(remaining(cluster, &run).await, []);
}

/// Catches: the power-on waits for an API that waits for this machine.
#[tokio::test(start_paused = true)]
async fn without_its_lease_a_worker_upgrades_nothing_but_powers_on() {
    let no_lease = ApiFault {
        on: Match { resource: Some("leases*".to_owned()), ..Match::default() },
        when: FaultTrigger { from_seconds: Some(3600.0), ..FaultTrigger::default() },
        effect: FaultEffect::ResetBefore,
    };
    let scenario = Scenario { api: vec![no_lease], ..Scenario::calm() };
    let cluster = TestCluster::new(VSPHERE_HARDWARE, shape(), scenario);
    leave_old(&cluster, &[FIRST]);
    let clock = cluster.sim.clock();
    let last_minute = clock.now() + Duration::from_mins(59);
    let input = input();
    tokio::select! {
        () = start(&cluster, &input) => panic!("{:?}", cluster.ending()),
        () = shutdown(&cluster) => {}
    }
    clock.sleep_until(last_minute).await;
    assert_eq!(state_of(&cluster, FIRST), (15, false));
    let client = kube::Client::new(cluster.sim.service(), "default");
    let connection = Cluster::from_client(client, Settings::simulated(cluster.clock().clone()));
    let connection = Arc::new(connection.await.unwrap());
    let claim = Claim {
        holder: Holder {
            home: "laptop".to_owned(),
            journal: "journal".to_owned(),
            start: "1".to_owned(),
        },
        who: "ana".to_owned(),
        pid: 1,
        held: HeldLeases::default(),
    };
    let taken = lease::take(&connection, &claim, &AcquireMode::IfFree, &[], &|_| ());
    let _lease = taken.await.unwrap();
    clock.sleep(Duration::from_secs(61)).await;

    let registry = windlass_workflows::register(Registry::new(), &connection);
    let journal = Box::new(cluster.journal.reopen());
    let options = WorkerOptions::default();
    let worker = Worker::new(journal, registry, cluster.clock().clone(), options);
    tokio::select! {
        _ = worker.run() => panic!("{:?}", cluster.ending()),
        () = clock.sleep(DAY / 24) => panic!("it is still off: {}", cluster.last_failure()),
        () = until(&cluster, || state_of(&cluster, FIRST).1) => {}
    }
    assert_eq!(state_of(&cluster, FIRST), (15, true));
    let history = cluster.history();
    let seen = history.iter().filter_map(|it| Observation::of(&it.event));
    let sent = seen.filter_map(|it| it.read::<SentRequest>(SentRequest::KIND)?.body);
    let calls: Vec<String> =
        sent.filter_map(|body| Some(body["call"].as_str()?.to_owned())).collect();
    assert_eq!(calls, ["ShutdownGuest", "PowerOnVM_Task"]);
}
