//! Two of five members have lost their nodes, on real Raft. Skipped with a notice if there are no
//! database servers.

use anyhow::{Result, ensure};
use futures::FutureExt as _;
use serde_json::json;
use windlass_sim::ClusterShape;
use windlass_sim::ovn_central::real::RealSettings;
use windlass_sim::ovn_central::{KubeOvn, KubeOvnShape};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::NODES;
use windlass_tests::raft::{DirectStatus, real_raft, until};
use windlass_tests::real::try_all;
use windlass_tests::{RunOutcome, TestCluster};

async fn await_healthy(ovn: &KubeOvn, members: usize) -> Result<()> {
    until("ovn-central to be healthy", async || {
        let violations = ovn.violations().await;
        ensure!(violations.is_empty(), "{violations:?}");
        ensure!(ovn.central_nodes().len() == members, "other pods");
        Ok(())
    })
    .await
}

async fn remove_two() -> Result<()> {
    let Some(raft) = real_raft(RealSettings::default()) else {
        return Ok(());
    };
    let kube_ovn = KubeOvnShape { address_base: raft.address(1), ..KubeOvnShape::default() };
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() };
    let shape = shape.with_nodes("5+2").map_err(anyhow::Error::msg)?;
    let cluster =
        TestCluster::on_backend("ovn-central-remove", shape, 20.0, DirectStatus::of(&raft));
    let ovn = cluster.sim.kube_ovn().expect("a Kube-OVN cluster");
    await_healthy(ovn, 5).await?;
    for node in ["control-plane-3", "control-plane-4"] {
        cluster.sim.disturb(WorldFault::NodeOff {
            when: When::default(),
            node: node.to_owned(),
            minutes: None,
        });
        let store = cluster.sim.store();
        store.delete(&NODES, None, node, &Preconditions::default())?;
    }
    let input = json!({"node": raft.address(4).to_string()});
    let gates = until("the removal to be accepted", async || {
        let plan = cluster.plan(&input).await?;
        ensure!(plan.blockers.is_empty(), "{:?}", plan.blockers);
        Ok(plan.gates())
    })
    .await?;
    cluster.start(&input, &gates, None, None).await?;
    let ending = cluster.ending();
    let failure = cluster.last_failure();
    ensure!(ending == RunOutcome::Completed, "{ending:?}: {failure}");
    let kicks = ovn.accepted_kicks();
    ensure!(kicks.len() == 4, "{kicks:?}");
    await_healthy(ovn, 3).await
}

#[test]
fn members_without_a_node_are_removed_while_the_others_keep_a_quorum() -> Result<()> {
    try_all(&[("two of five", || remove_two().boxed_local())])
}
