//! Without tickets, a run pauses new pools, and names every node that rebooted unasked.

use windlass_tests::{assert_rule, on_paused_time};

use super::pools::{create_gpu_pool, move_node_to_gpu};
use super::*;

const GATE: &str = "release-pool-worker";

fn cluster() -> TestCluster {
    let shape = ClusterShape::default().with_pools("worker=3");
    let mut shape = shape.expect("such a pool can be").with_version("4.18.4");
    // The health check works at a gate, and would replace a node that reboots slowly.
    shape.timing.reboot_minutes = 1.0;
    TestCluster::new("cluster-update", shape, Scenario::calm())
}

async fn start(cluster: &TestCluster) {
    let terms = json!({"no_enforce_pause": true});
    let input = json!({"wanted": "newest", "pause_days": 14, "terms": terms});
    cluster.run(&input, &[]).await;
}

/// What the history says about nodes that drained or rebooted unasked.
pub(super) fn reported(cluster: &TestCluster) -> Vec<String> {
    let history = cluster.history();
    let news = history.iter().filter_map(|it| windlass_workflows::news_in(&it.event));
    news.filter(|it| it.key == "nodes-unasked").map(|it| it.what).collect()
}

#[test]
fn nodes_that_rebooted_while_no_worker_ran_are_named_once_however_the_run_goes_on() {
    for is_cancelled in [false, true] {
        on_paused_time(async {
            let cluster = cluster();
            start(&cluster).await;
            unpause_workers(&cluster.sim).await;
            cluster.sim.clock().sleep(DAY).await;
            if is_cancelled {
                cluster.send(Action::Cancel).unwrap().unwrap();
            }
            cluster.resume(None).await.unwrap();
            let line = "nodes worker-0, worker-1, worker-2 rebooted unasked, with a new \
                        configuration (likely cause: pool worker was unpaused by compliance-operator)";
            assert_eq!(reported(&cluster), [line]);
            if !is_cancelled {
                cluster.approve(GATE).await.unwrap();
            }
            let end = format!("{:?}", cluster.state().unwrap().ended.unwrap());
            assert_eq!(end.matches(line).count(), 1, "{end}");
        });
    }
}

#[test]
fn a_pool_that_is_created_during_the_hop_is_paused_and_goes_on_record() {
    for is_cancelled in [false, true] {
        on_paused_time(async {
            let cluster = cluster();
            let sim = &cluster.sim;
            tokio::join!(start(&cluster), async {
                until(sim, || is_updating(sim)).await;
                assert!(held(&cluster).contains(&"update-request".to_owned()));
                create_gpu_pool(sim).await;
                move_node_to_gpu(sim).await;
                if is_cancelled {
                    send(&cluster, Action::Cancel).await;
                }
            });
            sim.clock().sleep(DAY).await;
            assert_eq!(rebooted_workers(sim), [""; 0]);
            assert!(held(&cluster).contains(&"pool/gpu/paused".to_owned()));
            if !is_cancelled {
                cluster.approve(GATE).await.unwrap();
                cluster.approve("release-pool-gpu").await.unwrap();
                cluster.assert_completed();
            }
            assert_rule(&cluster, "in the end").await;
            assert_eq!(reported(&cluster), [""; 0]);
        });
    }
}
