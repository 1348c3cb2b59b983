//! The premises about nodes and pools that several subjects have.

use windlass_cluster::views::{MachineConfigPool, Node};
use windlass_cluster::{NodeName, PoolName};
use windlass_common::card::ClusterActivity as _;
use windlass_common::condition::is_scaled_down;
use windlass_common::meaning::Premise;

use crate::wave::CreateWavePool;

/// A node that the run is to drain, or to move into a wave, has no cordon but the operator's.
pub fn uncordoned(node: &NodeName) -> Premise {
    Premise::about::<Node>(None, node.as_str(), "spec.unschedulable")
        .broken_if_listed(format!("node {node} was cordoned"), |it| {
            it.spec.unschedulable
                && !is_scaled_down(it)
                && !it.is_drained_by_operator()
                && !it.has_pending_drain_request()
        })
        .yields_to_repairs()
}

/// A node that the run works on is not in service after another boot than this one.
pub fn not_back(node: &NodeName, boot: &str) -> Premise {
    let boot = boot.to_owned();
    let clause = format!("node {node} has rebooted and is in service");
    Premise::about::<Node>(None, node.as_str(), "status.nodeInfo").broken_if(clause, move |node| {
        node.is_some_and(|it| it.status.node_info.boot_id != boot && !it.spec.unschedulable)
    })
}

/// The pool that the run waits for is not paused.
pub fn pool_open(pool: &PoolName) -> Premise {
    Premise::about::<MachineConfigPool>(None, pool.as_str(), "spec.paused")
        .broken_if_listed(format!("pool {pool} was paused"), |it| it.spec.paused)
        .yields_to_repairs()
}

/// The pool of a canary wave does not exist until the run begins to create its waves.
pub fn no_pool(pool: &PoolName) -> Premise {
    Premise::about::<MachineConfigPool>(None, pool.as_str(), "metadata.uid")
        .broken_if(format!("pool {pool} was created"), |it| it.is_some())
        .also_until(CreateWavePool::NAME)
        .yields_to_repairs()
}
