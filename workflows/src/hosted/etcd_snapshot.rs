//! A snapshot of a hosted cluster's etcd, as a step of other workflows.

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::{
    EtcdSnapshot, RemoveEtcdScratch, SaveEtcdSnapshot, scratch_file,
};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_steps::DISK_LIMIT;
use crate::declaration::{Activities, cards};
use crate::retry_or_ask::retry_or_ask;

pub(super) const SNAPSHOT_ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    RemoveEtcdScratch,
    SaveEtcdSnapshot
])];

/// Saves a snapshot beside the journal, and deletes its temporary file on every ending.
pub(super) async fn take_snapshot(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
) -> WorkflowResult<EtcdSnapshot> {
    ctx.status("taking a snapshot of etcd");
    let key = format!("etcd-scratch/{cluster}");
    let text = format!(
        "an etcd pod of {cluster} holds a temporary snapshot. To delete it by hand, for each \
         pod: {} exec POD -c etcd -- rm -f {}",
        cluster.oc(),
        scratch_file()
    );
    ctx.hold(&key, text, &None::<String>)?;
    let save = SaveEtcdSnapshot {
        cluster: cluster.clone(),
    };
    let step = |_| ctx.run(save.clone()).timeout(DISK_LIMIT);
    let saved = retry_or_ask(ctx, "snapshot", step).await;
    let remove = RemoveEtcdScratch {
        cluster: cluster.clone(),
    };
    let mut removed = ctx.run(remove.clone()).await;
    let is_cancelled = matches!(removed, Err(WorkflowError::Cancelled));
    if is_cancelled {
        removed = ctx.run(remove).await;
    }
    let source = saved.as_ref().ok().map(|snapshot| &snapshot.member);
    if removed
        .as_ref()
        .is_ok_and(|unreached| source.is_none_or(|it| !unreached.contains(it)))
    {
        ctx.mark_reverted(key);
    }
    if is_cancelled {
        return Err(WorkflowError::Cancelled);
    }
    saved.and_then(|snapshot| removed.map(|_| snapshot))
}
