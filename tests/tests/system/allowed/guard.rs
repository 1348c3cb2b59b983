//! With the admission policies, the cluster keeps the promise: against other clients, and without a worker.

use windlass_activities::openshift::guard::policy::{TICKETS, VERSION};
use windlass_activities::openshift::guard::{GUARDED, HELD};
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultScript, FaultTrigger, Match};
use windlass_sim::store::resources::{BINDINGS, MACHINECONFIGPOOLS, POLICIES};
use windlass_tests::{assert_rule, on_paused_time};

use super::pools::{create_gpu_pool, move_node_to_gpu};
use super::*;
use crate::shapes::quick;

const WORKERS: usize = 4;
const GATE: &str = "release-pool-worker";

pub(super) fn cluster() -> TestCluster {
    cluster_of(lean())
}

fn cluster_of(shape: ClusterShape) -> TestCluster {
    let shape = shape.with_pools(&format!("worker={WORKERS}"));
    let shape = shape.expect("such a pool can be").with_version("4.18.4");
    TestCluster::new("cluster-update", shape, Scenario::calm())
}

/// With windows, in the first four hours of each day.
pub(super) fn input(has_windows: bool) -> Value {
    let mut terms = json!({});
    if has_windows {
        let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
        let slot = json!({"days": days, "from": "00:00", "until": "04:00"});
        terms["windows"] = json!({"zone": "UTC", "slots": [slot]});
    }
    json!({"wanted": "newest", "pause_days": 14, "terms": terms})
}

/// As 0.7 planned it without windows: the health checks are paused from the start, and a pool rolls
/// as a whole.
pub(super) fn input_without_rounds() -> Value {
    let mut input = input(false);
    input["terms"]["rounds"] = json!(false);
    input
}

/// Drives the update to the gate of its pool.
async fn start(cluster: &TestCluster, has_windows: bool) {
    let input = input(has_windows);
    cluster.run(&input, &[]).await;
    cluster.assert_at_gate(GATE);
}

fn is_paused(sim: &Sim, pool: &str) -> bool {
    paused_pools(sim.store())[pool]
}

async fn lift(sim: &Sim, policy: &str) {
    let policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
    let request = http::Request::delete(format!("{policies}/{policy}")).body(Vec::new());
    let client = kube::Client::new(sim.service(), "default");
    let deleted = client.request_text(request.expect("it is a request"));
    deleted.await.expect("it exists");
}

fn assert_guard_is_gone(sim: &Sim) {
    let store = sim.store();
    assert!(store.list(&POLICIES).is_empty() && store.list(&BINDINGS).is_empty());
    for pool in store.list(&MACHINECONFIGPOOLS) {
        let annotations = &pool["metadata"]["annotations"];
        assert_eq!(annotations.get(HELD).or(annotations.get(GUARDED)), None);
    }
}

async fn assert_each_rebooted_once(cluster: &TestCluster) {
    cluster.assert_completed();
    assert_rule(cluster, "in the end").await;
    assert_eq!(rebooted_workers(&cluster.sim).len(), WORKERS);
    assert!(held(cluster).is_empty());
    assert_eq!(super::accounts::reported(cluster), [""; 0]);
    assert_guard_is_gone(&cluster.sim);
}

/// upstream: tickets-hold-a-node
#[test]
fn a_pool_that_is_unpaused_while_no_worker_runs_waits_for_its_gate() {
    for has_windows in [false, true] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            start(&cluster, has_windows).await;
            let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
            let text = pool.unwrap()["metadata"]["annotations"][HELD].to_string();
            assert!(text.contains("oc delete validatingadmissionpolicy windlass-tickets"));

            unpause_workers(sim).await;
            sim.clock().sleep(DAY).await;
            assert_eq!(rebooted_workers(sim), [""; 0]);
            cluster.approve(GATE).await.unwrap();
            assert_each_rebooted_once(&cluster).await;
        });
    }
}

/// Catches: no round begins or ends, because the pool is never found paused.
#[test]
fn the_rounds_go_on_beside_a_client_that_unpauses_twice_a_second() {
    on_paused_time(async {
        let cluster = cluster_of(quick());
        let sim = &cluster.sim;
        start(&cluster, true).await;
        let meddle = async {
            loop {
                if is_paused(sim, "worker") {
                    unpause_workers(sim).await;
                }
                sim.clock().sleep(Duration::from_millis(500)).await;
            }
        };
        tokio::select! {
            approved = cluster.approve(GATE) => approved.unwrap(),
            () = meddle => {}
            () = sim.clock().sleep(MINUTE * 90) => panic!("it gets nowhere"),
        }
        assert_ne!(undone(&cluster.history()), [""; 0]);
        assert_each_rebooted_once(&cluster).await;
    });
}

/// Catches: the guard goes first, and the open pool rolls.
#[test]
fn a_cancel_pauses_every_pool_that_only_the_guard_held_before_it_lifts_that() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        start(&cluster, false).await;
        unpause_workers(sim).await;
        create_gpu_pool(sim).await;
        move_node_to_gpu(sim).await;
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        assert_guard_is_gone(sim);
        assert_eq!(held(&cluster), ["pool/gpu/paused", "pool/worker/paused"]);
        sim.clock().sleep(DAY).await;
        assert_eq!(rebooted_workers(sim), [""; 0]);
    });
}

#[test]
fn a_pool_that_is_created_during_the_hop_waits_for_a_gate_of_its_own() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        tokio::join!(start(&cluster, false), async {
            until(sim, || is_updating(sim)).await;
            let request = &cluster.state().unwrap().held["update-request"].text;
            assert!(request.ends_with("accepts it: oc adm upgrade --clear"));
            create_gpu_pool(sim).await;
            move_node_to_gpu(sim).await;
        });
        assert_eq!(rebooted_workers(sim), [""; 0]);
        cluster.approve(GATE).await.unwrap();
        cluster.assert_at_gate("release-pool-gpu");
        assert_eq!(rebooted_workers(sim).len(), WORKERS - 1);
        cluster.approve("release-pool-gpu").await.unwrap();
        assert_each_rebooted_once(&cluster).await;
    });
}

#[test]
fn a_guard_that_a_person_has_lifted_stays_lifted_and_the_run_goes_on() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        start(&cluster, true).await;
        lift(sim, TICKETS).await;
        let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
            until(sim, || rebooted_workers(sim).len() == 2).await;
            assert!(sim.store().get(&POLICIES, None, TICKETS).is_none());
            let held = cluster.state().unwrap().held;
            assert!(held["admission-policy/windlass-tickets"].text.contains("was lifted"));
        });
        approved.unwrap();
        assert_each_rebooted_once(&cluster).await;
    });
}

#[test]
fn a_new_pool_does_not_bring_back_a_policy_that_a_person_has_lifted() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        start(&cluster, true).await;
        lift(sim, VERSION).await;
        create_gpu_pool(sim).await;
        let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
            until(sim, || is_paused(sim, "gpu")).await;
            until(sim, || rebooted_workers(sim).len() == 1).await;
            assert!(sim.store().get(&POLICIES, None, VERSION).is_none());
        });
        approved.unwrap();
        assert_each_rebooted_once(&cluster).await;
    });
}

/// Catches: the policies, or the pauses of the health checks, stay for good.
#[test]
fn the_next_run_finds_and_lifts_the_guard_of_one_that_was_lost_in_its_last_rollout() {
    on_paused_time(async {
        let cluster = cluster();
        start(&cluster, false).await;
        tokio::select! {
            _ = cluster.approve(GATE) => panic!("it has ended"),
            () = until(&cluster.sim, || rebooted_workers(&cluster.sim).len() == WORKERS) => {}
        }
        cluster.sim.clock().sleep(DAY).await;
        let pool = cluster.sim.store().get(&MACHINECONFIGPOOLS, None, "worker");
        assert_eq!(pool.unwrap()["metadata"]["annotations"][GUARDED], "true");
        assert!(!paused_checks(cluster.sim.store()).is_empty());

        let release = version(&cluster.sim)["status"]["desired"]["version"].clone();
        let cluster = cluster.next_run("cluster-update");
        let mut input = input(false);
        input["wanted"] = json!({"version": release});
        assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
        cluster.run(&input, &[GATE.to_owned()]).await;
        cluster.assert_completed();
        assert!(paused_checks(cluster.sim.store()).is_empty() && held(&cluster).is_empty());
        assert_guard_is_gone(&cluster.sim);
    });
}

/// Catches: the control plane has the release and no pool is paused, so "nothing is left to do".
#[test]
fn a_plan_says_to_pause_a_pool_that_only_the_guard_of_a_lost_run_holds() {
    on_paused_time(async {
        let cluster = cluster();
        // With windows, no health check is left paused.
        start(&cluster, true).await;
        unpause_workers(&cluster.sim).await;
        cluster.sim.clock().sleep(MINUTE).await;
        let release = version(&cluster.sim)["status"]["desired"]["version"].clone();
        let cluster = cluster.next_run("cluster-update");
        let mut input = input(false);
        input["wanted"] = json!({"version": release});
        let blockers = cluster.blockers(&input).await.unwrap().join("\n");
        assert!(
            blockers.contains("windlass-tickets holds its nodes; pause it: oc patch mcp/worker"),
            "{blockers}"
        );
    });
}

#[test]
fn the_plan_states_the_weaker_promise_only_without_tickets() {
    on_paused_time(async {
        let cluster = cluster();
        for is_off in [false, true] {
            let mut input = input(false);
            input["terms"]["no_enforce_pause"] = json!(is_off);
            let plan = cluster.plan(&input).await.unwrap();
            assert!(!plan.restores.concat().contains("requested"));
            let warnings = plan.warnings.concat();
            assert_eq!(warnings.contains("reboot if others unpause"), is_off);
        }
    });
}

#[test]
fn a_login_that_may_not_write_the_policies_is_told_the_role_and_can_still_cancel() {
    on_paused_time(async {
        let cluster = cluster();
        start(&cluster, true).await;
        let forbidden = ApiFault {
            on: Match { resource: Some("validatingadmission*".to_owned()), ..Match::default() },
            when: FaultTrigger::default(),
            effect: FaultEffect::Forbidden,
        };
        cluster.sim.faults().add(FaultScript { api: vec![forbidden] });
        cluster.approve(GATE).await.unwrap();
        let text = cluster.gate_text("retry-rollout-worker");
        assert!(text.contains("has the admission policies"), "{text}");
        send(&cluster, Action::Cancel).await;
        cluster.resume(None).await.unwrap();
        assert!(cluster.assert_failed().contains("`windlass rbac` prints"));
        assert!(held(&cluster).iter().any(|it| it.ends_with(TICKETS)));
        assert_eq!(rebooted_workers(&cluster.sim).len(), WORKERS);
    });
}

/// Catches: a tool that only the policy has refused writes the old release back after the run.
#[test]
fn the_policies_outlast_the_commit_of_a_managed_version() {
    for is_cancelled in [false, true] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            let mark =
                json!({"metadata": {"annotations": {"argocd.argoproj.io/tracking-id": "a:x"}}});
            let path = "/apis/config.openshift.io/v1/clusterversions/version";
            patch_as(sim, "", "argocd-controller", path, mark).await;
            let mut input = input(false);
            input["terms"]["accepted_checks"] =
                json!([{"check": "reconcilers", "reason": "a test", "by": "tester"}]);
            cluster.run(&input, &[GATE.to_owned()]).await;
            if is_cancelled {
                send(&cluster, Action::Cancel).await;
                cluster.resume(None).await.unwrap();
                assert!(cluster.assert_failed().contains("Commit clusterversion"));
                return;
            }
            let (approved, ()) = tokio::join!(cluster.approve("commit-version"), async {
                sim.clock().sleep(MINUTE * 3).await;
                assert!(sim.store().get(&POLICIES, None, VERSION).is_some());
            });
            approved.unwrap();
            assert_each_rebooted_once(&cluster).await;
        });
    }
}
