//! Pools that have no nodes when the run starts, or do not exist yet.

use windlass_sim::store::resources::{MACHINECONFIGPOOLS, NODES};
use windlass_tests::assert_rule;
use windlass_workflows::NEWS;

use super::*;
use crate::shapes::short_timing;

const GPU: &str = "release-pool-gpu";

fn small_update() -> TestCluster {
    let shape = ClusterShape { timing: short_timing(), ..lean() };
    let shape = shape.with_nodes("3+2").expect("a shape");
    TestCluster::new("eus-update", shape, Scenario::calm())
}

pub(super) async fn create_gpu_pool(sim: &Sim) {
    let roles = json!({
        "key": "machineconfiguration.openshift.io/role",
        "operator": "In",
        "values": ["worker", "gpu"],
    });
    let pool = json!({"metadata": {"name": "gpu"}, "spec": {
        "machineConfigSelector": {"matchExpressions": [roles]},
        "nodeSelector": {"matchLabels": {"node-role.kubernetes.io/gpu": ""}},
    }});
    let created = sim.store().create(&MACHINECONFIGPOOLS, pool);
    created.expect("it is new");
    sim.clock().sleep(MINUTE * 2).await;
}

pub(super) async fn move_node_to_gpu(sim: &Sim) {
    let label =
        |node: &mut Value| node["metadata"]["labels"]["node-role.kubernetes.io/gpu"] = json!("");
    let labelled = sim.store().modify(&NODES, None, "worker-1", label);
    labelled.expect("it exists");
    sim.clock().sleep(MINUTE * 2).await;
}

fn is_gpu_paused(sim: &Sim) -> bool {
    let pool = sim.store().get(&MACHINECONFIGPOOLS, None, "gpu");
    pool.expect("it exists")["spec"]["paused"] == true
}

/// Catches: the node reboots in each hop; an approval in advance covers a pool that no plan showed.
#[tokio::test(start_paused = true)]
async fn a_pool_that_was_empty_waits_for_its_gate() {
    let cluster = small_update();
    let sim = &cluster.sim;
    create_gpu_pool(sim).await;
    let join = async {
        until(sim, || is_updating(sim)).await;
        move_node_to_gpu(sim).await;
    };
    drive(&cluster, json!({}), &[&GATES[..], &[GPU]].concat(), join).await;
    cluster.assert_at_gate(GPU);
    assert!(cluster.gate_text(GPU).contains(NEWS));
    assert_eq!(rebooted_workers(sim), ["worker-0"]);
    cluster.approve(GPU).await.unwrap();
    cluster.assert_completed();
    assert_eq!(rebooted_workers(sim), ["worker-0", "worker-1"]);
    assert_eq!(held(&cluster), [""; 0]);
    assert_rule(&cluster, "in the end").await;
}

#[tokio::test(start_paused = true)]
async fn a_new_pool_is_paused_before_the_next_hop_and_needs_no_gate_if_it_stays_empty() {
    let cluster = small_update();
    let sim = &cluster.sim;
    drive(&cluster, json!({}), &["ack-hop-1"], async {}).await;
    create_gpu_pool(sim).await;
    cluster.approve("ack-hop-2").await.unwrap();
    assert!(is_gpu_paused(sim));
    cluster.approve("release-pool-worker").await.unwrap();
    cluster.assert_completed();
    assert!(!is_gpu_paused(sim));
    assert_eq!(held(&cluster), [""; 0]);
}

/// Catches: the pool's status shows nothing to roll out, because it was empty during the hop.
#[tokio::test(start_paused = true)]
async fn a_cancel_unpauses_an_empty_pool_but_not_one_that_has_got_a_node() {
    for gets_node in [false, true] {
        let cluster = small_update();
        let sim = &cluster.sim;
        create_gpu_pool(sim).await;
        drive(&cluster, json!({}), &["ack-hop-1"], async {}).await;
        assert!(is_gpu_paused(sim));
        if gets_node {
            move_node_to_gpu(sim).await;
        }
        send(&cluster, Action::Cancel).await;
        cluster.resume(None).await.unwrap();
        assert_eq!(is_gpu_paused(sim), gets_node);
        let is_listed = held(&cluster).contains(&"pool/gpu/paused".to_owned());
        assert_eq!(is_listed, gets_node);
    }
}

/// Catches: the update that the run has left behind reboots a node that joins the pool.
#[tokio::test(start_paused = true)]
async fn a_cancel_in_a_hop_leaves_an_empty_pool_paused() {
    let cluster = small_update();
    let sim = &cluster.sim;
    create_gpu_pool(sim).await;
    let cancel = async {
        until(sim, || is_updating(sim)).await;
        send(&cluster, Action::Cancel).await;
    };
    drive(&cluster, json!({}), &["ack-hop-1"], cancel).await;
    assert!(held(&cluster).contains(&"pool/gpu/paused".to_owned()));
    move_node_to_gpu(sim).await;
    sim.clock().sleep(MINUTE * 120).await;
    assert_eq!(rebooted_workers(sim), [""; 0]);
}

/// Catches: the policy exempts the pool, and the node reboots while no runner is active.
#[tokio::test(start_paused = true)]
async fn the_next_run_guards_an_empty_pool_that_was_left_paused() {
    let cluster = super::guard::cluster();
    let input = super::guard::input(false);
    create_gpu_pool(&cluster.sim).await;
    let cancel = async {
        until(&cluster.sim, || is_updating(&cluster.sim)).await;
        send(&cluster, Action::Cancel).await;
    };
    tokio::join!(cluster.run(&input, &[]), cancel);
    until(&cluster.sim, || !is_updating(&cluster.sim)).await;

    let cluster = cluster.next_run("cluster-update");
    let sim = &cluster.sim;
    cluster.run(&input, &[]).await;
    cluster.assert_at_gate("release-pool-worker");
    move_node_to_gpu(sim).await;
    let gpu = WORKER_POOL.replace("/worker", "/gpu");
    patch_as(sim, "", "argocd", &gpu, json!({"spec": {"paused": false}})).await;
    sim.clock().sleep(MINUTE * 60).await;
    assert_eq!(rebooted_workers(sim), [""; 0]);

    cluster.approve("release-pool-worker").await.unwrap();
    cluster.assert_at_gate(GPU);
    cluster.approve(GPU).await.unwrap();
    cluster.assert_completed();
    assert_eq!(held(&cluster), [""; 0]);
}
