//! Takes one node out of service, for a reboot that the run makes itself.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::cordon::{CordonNode, UncordonNode};
use windlass_activities::openshift::evict::DrainNode;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_cluster::NodeName;
use windlass_engine::{ActivityError, WorkflowError, WorkflowResult};

use crate::run::{Change, Clearance, Rank, Run};

/// Most drains take minutes. One that takes this long waits for a PDB.
const DRAIN_MINUTES: u32 = 30;

/// Cordons a node, and keeps it so until [`Rank::Cordon`] is reverted.
pub(crate) async fn cordon(run: &Run, node: &NodeName) -> WorkflowResult<()> {
    let key = cordon_key(node);
    let change = Change::new(&key, cordon_text(node), Rank::Cordon);
    run.change_undone_by(change, UncordonNode { node: node.clone() })?;
    run.make_and_keep(key, CordonNode { node: node.clone() }).await
}

/// Evicts all its pods, which starts the disruption. Fails as a step does if some stay.
pub(crate) async fn drain(
    run: &Run,
    node: &NodeName,
    clearance: &Clearance<'_>,
) -> WorkflowResult<()> {
    let drain = DrainNode { node: node.clone(), limit_minutes: DRAIN_MINUTES, evicts_bare: true };
    let summary = drain.summary();
    let drained = run.step(drain).starts(clearance).interruptible().await?;
    if !drained.is_blocked {
        return Ok(());
    }
    let error = ActivityError::permanent("drain-blocked", drained.left.join("; "));
    Err(WorkflowError::Activity { summary, error })
}

pub(crate) fn cordon_key(node: &NodeName) -> String {
    format!("node/{node}/cordon")
}

pub(crate) fn cordon_text(node: &NodeName) -> String {
    revert_with_caveat(
        format!("node {node} is cordoned"),
        "uncordon it",
        "once it is healthy",
        format!("oc adm uncordon {node}"),
    )
}
