//! What else happens to a cluster in the weeks of its update.

use windlass_activities::openshift::guard::HELD;
use windlass_activities::openshift::guard::urgent::{ROLL_NOW, urgent_commands};
use windlass_cluster::views::MachineConfigPool;
use windlass_sim::check::{paused_checks, paused_pools};
use windlass_sim::store::resources::MACHINECONFIGPOOLS;
use windlass_tests::on_paused_time;

use super::accounts::reported;
use super::guard::{cluster, input};
use super::pools::create_gpu_pool;
use super::*;

const GATE: &str = "release-pool-worker";

fn pool(sim: &Sim, name: &str) -> Value {
    let pool = sim.store().get(&MACHINECONFIGPOOLS, None, name);
    (*pool.expect("it exists")).clone()
}

fn is_paused(sim: &Sim) -> bool {
    paused_pools(sim.store())["worker"]
}

async fn disturb(sim: &Sim, fault: Value) {
    sim.disturb(serde_json::from_value(fault).expect("it is a fault"));
    sim.clock().sleep(MINUTE * 20).await;
}

/// Sends the requests of [`urgent_commands`].
async fn roll_by_hand(sim: &Sim) {
    let pool = pool(sim, "worker");
    let config = pool["spec"]["configuration"]["name"].as_str().expect("it has one");
    let mark = json!({"metadata": {"annotations": {ROLL_NOW: config}}});
    patch_as(sim, "", "kubectl-annotate", WORKER_POOL, mark).await;
    let ticket = json!({config: "2999-01-01T00:00:00Z"}).to_string();
    let patch = json!([{"op": "replace", "path": "/spec/variables/0/expression", "value": ticket}]);
    let policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
    let request = http::Request::patch(format!("{policies}/windlass-tickets"))
        .header("content-type", "application/json-patch+json")
        .body(patch.to_string().into_bytes());
    let client = kube::Client::new(sim.service(), "default");
    let patched = client.request::<Value>(request.expect("it is a request"));
    patched.await.expect("it is accepted");
    unpause_workers(sim).await;
}

/// Catches: the runner's return, or the end of the run, pauses the pool in mid-rollout.
#[test]
fn an_urgent_fix_rolls_to_its_end() {
    for (has_windows, is_cancelled) in [(false, false), (true, false), (true, true)] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            cluster.run(&input(has_windows), &[]).await;
            let text = pool(sim, "worker")["metadata"]["annotations"][HELD].clone();
            assert!(text.as_str().unwrap().contains(&urgent_commands("worker")));
            disturb(sim, json!({"kind": "machine-config-added", "pool": "worker"})).await;
            roll_by_hand(sim).await;
            until(sim, || rebooted_workers(sim).len() == 1).await;
            if is_cancelled {
                send(&cluster, Action::Cancel).await;
            }
            cluster.resume(None).await.unwrap();
            sim.clock().sleep(DAY / 8).await;
            assert_eq!(rebooted_workers(sim).len(), 4);
            if !is_cancelled {
                cluster.resume(None).await.unwrap();
                assert!(is_paused(sim));
                cluster.approve(GATE).await.unwrap();
                if has_windows {
                    let text = cluster.gate_text(GATE);
                    assert!(text.contains("None of its nodes has to reboot"), "{text}");
                    cluster.approve(GATE).await.unwrap();
                }
                cluster.assert_completed();
            }
            let line = "pool worker was released by hand with windlass.dev/roll-now, so its nodes \
                        update without the run";
            assert_eq!(reported(&cluster), [line]);
            assert_eq!(rebooted_workers(sim).len(), 4);
            assert!(!is_paused(sim) && held(&cluster).is_empty());
        });
    }
}

/// Catches: the next round closes the pool, or withdraws the administrator's ticket.
#[test]
fn the_rounds_give_way_to_a_rollout_by_hand() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        cluster.run(&input(true), &[]).await;
        let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
            until(sim, || rebooted_workers(sim).len() == 1).await;
            roll_by_hand(sim).await;
            until(sim, || is_paused(sim) || rebooted_workers(sim).len() == 4).await;
            assert!(!is_paused(sim));
        });
        approved.unwrap();
        cluster.assert_completed();
    });
}

#[test]
fn a_pull_secret_is_no_reboot_and_a_new_node_is_a_replacement() {
    on_paused_time(async {
        let cluster = cluster();
        let sim = &cluster.sim;
        cluster.run(&input(true), &[]).await;
        disturb(sim, json!({"kind": "node-replaced", "node": "worker-3"})).await;
        let (approved, ()) = tokio::join!(cluster.approve(GATE), async {
            until(sim, || rebooted_workers(sim).len() == 1).await;
            disturb(sim, json!({"kind": "pull-secret-changed"})).await;
        });
        approved.unwrap();
        let text = cluster.gate_text(GATE);
        for part in [
            "worker?\nNew: the pool has another",
            "3 of its 4 nodes will",
            "changed: the pull secret)",
            "without a drain",
        ] {
            assert!(text.contains(part), "{text}");
        }
        cluster.approve(GATE).await.unwrap();
        cluster.assert_completed();
        assert_eq!(rebooted_workers(sim).len(), 4);
        assert_eq!(reported(&cluster), [""; 0]);
    });
}

#[test]
fn a_continuing_run_keeps_the_date_of_the_pause_and_resumes_the_health_checks() {
    on_paused_time(async {
        let since = |sim: &Sim| {
            let pool: MachineConfigPool = serde_json::from_value(pool(sim, "worker")).unwrap();
            pool.paused_by().unwrap().1
        };
        let cluster = cluster();
        let mut input = input(true);
        let ((), first) = tokio::join!(cluster.run(&input, &[]), async {
            until(&cluster.sim, || is_updating(&cluster.sim)).await;
            let first = since(&cluster.sim);
            send(&cluster, Action::Cancel).await;
            first
        });
        cluster.sim.clock().sleep(DAY * 20).await;
        assert!(!paused_checks(cluster.sim.store()).is_empty());

        let cluster = cluster.next_run("cluster-update");
        let sim = &cluster.sim;
        input["wanted"] = json!({"version": version(sim)["status"]["desired"]["version"]});
        cluster.run(&input, &[]).await;
        cluster.assert_at_gate(GATE);
        assert!(paused_checks(sim.store()).is_empty());
        tokio::select! {
            _ = cluster.approve(GATE) => panic!("it has ended"),
            () = until(sim, || rebooted_workers(sim).len() == 4) => {}
        }
        assert_eq!(since(sim), first);

        // The pool finishes under the pause, and a lost journal knows nothing of that.
        sim.clock().sleep(MINUTE * 30).await;
        assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
        cluster.resume(None).await.unwrap();
        let annotations = &pool(sim, "worker")["metadata"]["annotations"];
        assert_eq!(annotations.get(MachineConfigPool::PAUSED_SINCE), None);
    });
}

#[test]
fn a_fight_over_a_pause_slows_down_only_under_the_policy() {
    for (has_policy, expect) in [(true, 4..8), (false, 60..200)] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            let mut input = input(false);
            input["terms"]["no_enforce_pause"] = json!(!has_policy);
            let fight = async {
                until(sim, || is_updating(sim)).await;
                let mut pauses = 0;
                for _ in 0..360 {
                    if is_paused(sim) {
                        pauses += 1;
                        unpause_workers(sim).await;
                    }
                    sim.clock().sleep(Duration::from_millis(500)).await;
                }
                pauses
            };
            tokio::select! {
                () = cluster.run(&input, &[]) => panic!("the hop is over"),
                pauses = fight => assert!(expect.contains(&pauses), "{pauses}"),
            }
        });
    }
}

#[test]
fn a_new_pool_gets_its_annotation_with_its_pause() {
    on_paused_time(async {
        let cluster = cluster();
        cluster.run(&input(true), &[]).await;
        create_gpu_pool(&cluster.sim).await;
        cluster.resume(None).await.unwrap();
        let text = pool(&cluster.sim, "gpu")["metadata"]["annotations"][HELD].clone();
        assert!(text.as_str().unwrap().contains(&urgent_commands("gpu")));
    });
}

#[test]
fn the_manual_has_the_commands_of_the_annotation() {
    let page = include_str!("../../../../docs/on-call/README.md");
    assert!(page.contains(&urgent_commands("infra")));
}
