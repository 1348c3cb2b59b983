//! Steps and limits that the etcd workflows share.

use std::time::Duration;

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::{
    AwaitEtcdRepair, AwaitEtcdWhole, EtcdStatus, OperatorRepair, TRANSFER_LIMIT,
};
use windlass_engine::{WorkflowContext, WorkflowError, WorkflowResult};

use super::suspension::Suspension;
use crate::declaration::{Activities, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

pub(super) const ACTIVITIES: &[Activities] =
    &[Activities::Always(cards![AwaitEtcdRepair, AwaitEtcdWhole])];

/// Three samples, in which each member may take minutes to hash its keys.
pub(super) const CHECK_LIMIT: Duration = Duration::from_secs(10 * 60);
/// A step copies a database once, and reads it a few times where it is.
pub(super) const DISK_LIMIT: Duration = TRANSFER_LIMIT.saturating_mul(2);
/// The operator's Job waits five minutes for the new member.
const REPAIR_LIMIT: Duration = Duration::from_secs(15 * 60);
/// A new volume is provisioned, and the leader sends up to 8 GiB.
const WHOLE_LIMIT: Duration = Duration::from_secs(20 * 60);

pub(super) async fn await_repair(ctx: &WorkflowContext, cluster: &HostedRef) -> WorkflowResult<()> {
    let wait = AwaitEtcdRepair {
        cluster: cluster.clone(),
    };
    let step = |_| {
        let call = ctx.run(wait.clone()).timeout(REPAIR_LIMIT);
        call.retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, "etcd-repair", step).await.map(drop)
}

pub(super) async fn await_whole(
    ctx: &WorkflowContext,
    wait: &AwaitEtcdWhole,
) -> WorkflowResult<String> {
    let step = |_| {
        let call = ctx.run(wait.clone()).timeout(WHOLE_LIMIT);
        call.retry(WAIT_RETRIES).fail_when_exhausted()
    };
    retry_or_ask(ctx, "etcd-whole", step).await
}

pub(super) fn local_copy_task(path: &str) -> String {
    format!("a copy of etcd, with all Secrets, is at {path}; delete it when it is no longer needed")
}

/// Older operators never delete a failed Job, and start no repair while it exists.
pub(super) fn failed_repair_task(cluster: &HostedRef, before: &EtcdStatus) -> Option<String> {
    (before.repair == OperatorRepair::Failed).then(|| {
        format!(
            "the operator repairs no member while its failed Job exists: `{} delete job \
             etcd-recovery --ignore-not-found`",
            cluster.oc()
        )
    })
}

/// Reverts the suspension, even if the run's one cancellation arrives in the middle of that.
pub(super) async fn revert(suspension: &mut Suspension<'_>) -> WorkflowResult<()> {
    match suspension.revert().await {
        Err(WorkflowError::Cancelled) => {
            suspension.revert().await?;
            Err(WorkflowError::Cancelled)
        }
        outcome => outcome,
    }
}
