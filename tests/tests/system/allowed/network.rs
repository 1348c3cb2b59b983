//! The same for the network migrations and for ovn-central.

use std::sync::Arc;

use chrono::{TimeZone as _, Timelike as _, Utc};
use tokio::sync::Notify;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Before};
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::ovn_central::KubeOvnShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_tests::migration::{OPERATOR, cluster_for, live, patch_by_hand, to_ovn, to_sdn};
use windlass_tests::{Proof, on_paused_time};

use super::*;

/// Every night from midnight to six.
fn nights() -> Value {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": "06:00"}]})
}

fn at_midnight(proof: &Proof) -> TestCluster {
    let midnight = Utc.with_ymd_and_hms(2026, 3, 6, 0, 0, 0).unwrap();
    let mut shape = proof.shape.clone();
    if shape.kube_ovn.is_none() {
        shape.workloads_per_node = 0;
    }
    TestCluster::beginning_at(midnight, proof.workflow, shape, Scenario::default())
}

fn at_night(mut proof: Proof) -> Proof {
    proof.input["windows"] = nights();
    proof
}

fn central(workflow: &'static str, mut input: Value) -> Proof {
    input["terms"] = json!({"windows": nights()});
    let shape = ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() };
    Proof {
        workflow,
        input,
        approvals: vec!["kick-control-plane-2".to_owned()],
        shape: shape.with_nodes("3+2").unwrap(),
        ..to_ovn()
    }
}

struct StopBefore(&'static str, Notify);

impl AttemptHook for StopBefore {
    fn before(&self, info: &AttemptInfo) -> Before {
        if info.activity != self.0 {
            return Before::Proceed;
        }
        self.1.notify_one();
        Before::Fail(ActivityError::transient("stopped", "the worker is gone"))
    }
}

/// Starts the run, and drops its worker before an activity has done anything.
async fn start_until(cluster: &TestCluster, proof: &Proof, activity: &'static str) {
    let hook = Arc::new(StopBefore(activity, Notify::new()));
    let start = cluster.start(&proof.input, &proof.approvals, None, Some(hook.clone()));
    tokio::select! {
        _ = start => panic!("it never came to {activity}: {:?}", cluster.ending()),
        () = hook.1.notified() => {}
    }
}

async fn until_noon(cluster: &TestCluster) {
    until(&cluster.sim, || cluster.sim.clock().now().hour() == 12).await;
}

/// The hours at which an activity has succeeded.
fn hours_of(cluster: &TestCluster, wanted: &str) -> Vec<u32> {
    let mut commands = Vec::new();
    let mut hours = Vec::new();
    for record in cluster.history() {
        match record.event {
            Event::ActivityScheduled { command, activity, .. } if activity == wanted => {
                commands.push(command);
            }
            Event::ActivityCompleted { command, .. } if commands.contains(&command) => {
                hours.push(record.at.to_datetime().hour());
            }
            _ => {}
        }
    }
    hours
}

/// Loses the worker from just before `activity` until noon. Returns when the activity then ran.
async fn delayed(cluster: &TestCluster, proof: &Proof, activity: &'static str) -> Vec<u32> {
    start_until(cluster, proof, activity).await;
    until_noon(cluster).await;
    let sim = &cluster.sim;
    let (resumed, ()) = tokio::join!(cluster.resume(None), async {
        sim.clock().sleep(MINUTE * 10).await;
        assert!(paused_checks(sim.store()).is_empty(), "{activity} by day");
        if !proof.workflow.starts_with("ovn-central") {
            let reboots = sim.reboots().len();
            until(sim, || sim.reboots().len() > reboots).await;
            assert!(!paused_checks(sim.store()).is_empty(), "{activity}");
        }
    });
    resumed.unwrap();
    assert_eq!(cluster.ending(), RunOutcome::Completed, "{activity}");
    hours_of(cluster, activity)
}

#[test]
fn a_disruptive_step_that_missed_its_window_waits_for_the_next() {
    let replace = json!({"node": "control-plane-2", "with": "worker-0"});
    let add_first = json!({"node": "control-plane-2", "with": "worker-0", "add_first": true});
    let add = json!({"node": "worker-0"});
    for (proof, activity) in [
        (at_night(to_ovn()), "prepare-network-migration"),
        (at_night(to_ovn()), "switch-network-plugin"),
        (at_night(live(to_ovn())), "start-live-migration"),
        (at_night(to_sdn()), "switch-network-plugin"),
        (at_night(to_sdn()), "release-pool"),
        (central("ovn-central-replace", replace), "kick-ovn-server"),
        (central("ovn-central-replace", add_first), "kick-ovn-server"),
        (central("ovn-central-add", add), "set-central-members"),
    ] {
        let hours = on_paused_time(async { delayed(&at_midnight(&proof), &proof, activity).await });
        assert!(
            hours.iter().all(|hour| *hour < 6),
            "{} ran {activity} at {hours:?}",
            proof.workflow
        );
    }
}

#[test]
fn ending_an_earlier_migration_waits_for_the_next_window_too() {
    on_paused_time(async {
        let mut proof = at_night(to_ovn());
        proof.approvals.push("take-back-migration".to_owned());
        let cluster = at_midnight(&proof);
        let request = json!({"spec": {"migration": {"networkType": "OVNKubernetes"}}});
        patch_by_hand(&cluster, OPERATOR, request).await;
        cluster.sim.clock().sleep(MINUTE * 90).await;
        let hours = delayed(&cluster, &proof, "end-network-migration").await;
        assert!(hours[0] < 6, "{hours:?}");
    });
}

#[test]
fn the_reboots_that_end_an_outage_wait_for_no_window_and_a_paused_run_rests_after_them() {
    on_paused_time(async {
        let proof = at_night(to_ovn());
        let cluster = at_midnight(&proof);
        let sim = &cluster.sim;
        start_until(&cluster, &proof, "arm-reboot").await;
        until_noon(&cluster).await;
        let reboots = sim.reboots().len();
        let (resumed, ()) = tokio::join!(cluster.resume(None), async {
            until(sim, || is_open(&cluster, "await-reboots")).await;
            send(&cluster, Action::Pause).await;
            until(sim, || sim.reboots().len() == reboots + 5).await;
            assert!(!paused_checks(sim.store()).is_empty());
        });
        resumed.unwrap();
        assert!(paused_checks(sim.store()).is_empty());
        send(&cluster, Action::Unpause).await;
        cluster.resume(None).await.unwrap();
        cluster.assert_completed();
        assert_eq!(hours_of(&cluster, "arm-reboot"), [12; 5]);
    });
}

#[test]
fn an_extra_reboot_asks_despite_an_approval_in_advance_and_waits_for_a_window() {
    on_paused_time(async {
        let mut proof = at_night(to_ovn());
        proof.approvals.push("reboot-again".to_owned());
        let cluster = at_midnight(&proof);
        cluster.sim.disturb(WorldFault::PodsStranded {
            when: When::default(),
            node: "worker-0".to_owned(),
        });
        proof.run_on(&cluster).await;
        cluster.assert_at_gate("reboot-again");
        until_noon(&cluster).await;
        cluster.approve("reboot-again").await.unwrap();
        cluster.assert_completed();
        assert_eq!(hours_of(&cluster, "arm-reboot")[5..], [0]);
    });
}

#[test]
fn a_late_approval_is_followed_by_a_new_health_check_without_windows_too() {
    for (proof, gate) in [
        (to_ovn(), "prepare-nodes"),
        (to_ovn(), "switch-network"),
        (to_sdn(), "switch-network"),
        (live(to_ovn()), "start-live-migration"),
    ] {
        on_paused_time(async {
            let cluster = at_midnight(&proof);
            let mut others = proof.approvals.clone();
            others.retain(|it| it != gate);
            cluster.run(&proof.input, &others).await;
            assert!(paused_checks(cluster.sim.store()).is_empty(), "{gate}");
            until_noon(&cluster).await;
            let writes = cluster.sim.audit().records().len();
            cluster.approve(gate).await.unwrap();
            // Three samples, 30 seconds apart.
            let first = cluster.sim.audit().records()[writes].at;
            assert!(first.minute() >= 1, "{gate}: it wrote at {first}");
        });
    }
}

/// Catches: the pools are asked whether nodes will reboot, a minute before they know.
#[test]
fn a_cancel_right_after_the_request_leaves_the_health_checks_paused() {
    on_paused_time(async {
        let proof = to_ovn();
        let cluster = cluster_for(&proof);
        start_until(&cluster, &proof, "await-network-operator").await;
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        let error = cluster.assert_failed();
        assert!(error.contains("adopt-procedure sdn-to-ovn"), "{error}");
        assert!(!paused_checks(cluster.sim.store()).is_empty());
    });
}

/// Catches: a switch that has expired counts as made.
#[test]
fn a_cancel_while_the_switch_waits_again_resumes_the_health_checks() {
    on_paused_time(async {
        let proof = at_night(to_ovn());
        let cluster = at_midnight(&proof);
        start_until(&cluster, &proof, "switch-network-plugin").await;
        until_noon(&cluster).await;
        let (resumed, ()) = tokio::join!(cluster.resume(None), async {
            cluster.sim.clock().sleep(MINUTE * 10).await;
            send(&cluster, Action::Cancel).await;
        });
        resumed.unwrap();
        assert_eq!(held(&cluster), ["network-migration"]);
    });
}

#[test]
fn a_pool_that_is_unpaused_during_a_rollback_is_paused_again() {
    on_paused_time(async {
        let proof = to_sdn();
        let cluster = cluster_for(&proof);
        let sim = &cluster.sim;
        let start = cluster.start(&proof.input, &proof.approvals, None, None);
        let (started, ()) = tokio::join!(start, async {
            until(sim, || is_open(&cluster, "await-network-operator")).await;
            unpause_workers(sim).await;
            sim.clock().sleep(Duration::from_secs(3)).await;
            assert!(paused_pools(sim.store())["worker"]);
        });
        started.unwrap();
        cluster.assert_completed();
        assert_eq!(undone(&cluster.history()).len(), 1);
        (proof.hooks.after)(&cluster).await;
    });
}

#[test]
fn a_migration_that_the_operator_has_not_accepted_is_withdrawn() {
    for is_cancelled in [true, false] {
        on_paused_time(async {
            let proof = to_ovn();
            let cluster = at_midnight(&proof);
            let sim = &cluster.sim;
            let manage = |state| json!({"spec": {"managementState": state}});
            start_until(&cluster, &proof, "prepare-network-migration").await;
            patch_by_hand(&cluster, OPERATOR, manage("Unmanaged")).await;
            let (resumed, ()) = tokio::join!(cluster.resume(None), async {
                until(sim, || is_open(&cluster, "await-network-operator")).await;
                if is_cancelled {
                    send(&cluster, Action::Cancel).await;
                }
            });
            resumed.unwrap();
            let blockers = cluster.blockers(&proof.input).await.unwrap().join("\n");
            assert!(blockers.contains("operator is Unmanaged"), "{blockers}");
            patch_by_hand(&cluster, OPERATOR, manage("Managed")).await;
            sim.clock().sleep(DAY).await;
            assert!(sim.reboots().is_empty());
            if is_cancelled {
                assert_eq!(held(&cluster), [""; 0]);
            } else {
                cluster.approve("retry-operator-accepted").await.unwrap();
                cluster.assert_completed();
            }
        });
    }
}

#[test]
fn the_command_that_a_cancelled_run_names_withdraws_its_request() {
    for (proof, activity) in
        [(to_ovn(), "switch-network-plugin"), (live(to_ovn()), "start-live-migration")]
    {
        on_paused_time(async {
            let cluster = at_midnight(&proof);
            let sim = &cluster.sim;
            let manage = |state| json!({"spec": {"managementState": state}});
            start_until(&cluster, &proof, activity).await;
            patch_by_hand(&cluster, OPERATOR, manage("Unmanaged")).await;
            let (resumed, ()) = tokio::join!(cluster.resume(None), async {
                until(sim, || !hours_of(&cluster, activity).is_empty()).await;
                assert!(held(&cluster).iter().any(|it| windlass_workflows::is_request(it)));
                send(&cluster, Action::Cancel).await;
            });
            resumed.unwrap();
            let error = cluster.assert_failed();
            let (_, patch) = error.split_once("network.config cluster --type=merge -p '").unwrap();
            let patch = serde_json::from_str(patch.split('\'').next().unwrap()).unwrap();
            patch_as(sim, "", "kubectl", "/apis/config.openshift.io/v1/networks/cluster", patch)
                .await;
            let before = sim.disruptions().len();
            patch_by_hand(&cluster, OPERATOR, manage("Managed")).await;
            sim.clock().sleep(DAY).await;
            assert_eq!(sim.disruptions().len(), before, "{activity}");
        });
    }
}

#[test]
fn a_rollout_after_the_switch_is_reported_and_the_reboots_of_the_switch_are_not() {
    on_paused_time(async {
        let proof = to_ovn();
        let cluster = at_midnight(&proof);
        start_until(&cluster, &proof, "end-network-migration").await;
        assert_eq!(super::accounts::reported(&cluster), [""; 0]);
        cluster.sim.disturb(WorldFault::MachineConfigAdded {
            when: When::default(),
            pool: "worker".into(),
        });
        cluster.sim.clock().sleep(DAY).await;
        cluster.resume(None).await.unwrap();
        let end = format!("{:?}", cluster.state().unwrap().ended.unwrap());
        // The run has rebooted them too, so their boot IDs prove nothing.
        assert!(end.contains("worker-1 got a new configuration unasked"), "{end}");
    });
}
