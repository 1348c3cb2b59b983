//! The steps that the backup, the restore and the move share.

use std::time::Duration;

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::backup::{
    AwaitBackup, BackupScope, CreateBackup, UnpauseObjects, UnpauseScope, object_name,
};
use windlass_activities::hosted::etcd::AwaitEtcdWhole;
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{
    AwaitHostedRemoved, AwaitHostedServing, AwaitRestore, CreateRestore, TearDownHosted,
};
use windlass_engine::{Approval, WorkflowContext, WorkflowError, WorkflowResult};

use super::etcd_steps::await_whole;
use crate::declaration::{Activities, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

pub(super) const BACKUP_ACTIVITIES: &[Activities] =
    &[Activities::Always(cards![AwaitBackup, CreateBackup])];

pub(super) const RESTORE_ACTIVITIES: &[Activities] = &[Activities::Always(cards![
    AwaitEtcdWhole,
    AwaitHostedRemoved,
    AwaitHostedServing,
    AwaitRestore,
    CreateRestore,
    TearDownHosted,
    UnpauseObjects
])];

/// Velero itself gives up on the copy of a volume after four hours.
pub(super) const VELERO_LIMIT: Duration = Duration::from_secs(4 * 3600 + 600);

/// Machines are destroyed, or new ones boot, in parallel.
pub(super) const MACHINES_LIMIT: Duration = Duration::from_secs(3600);

/// Two requests for each machine object, of a few hundred machines.
const TEARDOWN_LIMIT: Duration = Duration::from_secs(20 * 60);

/// Takes this run's backup, and returns the evidence that it is complete.
pub(super) async fn take_backup(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
    scope: BackupScope,
    keep_seconds: u64,
) -> WorkflowResult<String> {
    ctx.status(format!("backing up {cluster}"));
    let name = object_name(&cluster.name, ctx.run_id());
    let create = CreateBackup {
        cluster: cluster.clone(),
        name: name.clone(),
        scope,
        keep_seconds,
    };
    ctx.run(create).await?;
    let cluster = cluster.clone();
    let wait = ctx.run(AwaitBackup { cluster, name });
    wait.timeout(VELERO_LIMIT).retry(WAIT_RETRIES).await
}

/// Restores the parts in order. The hosted cluster ends up paused, with a whole etcd that nothing
/// has written to.
pub(super) async fn restore_paused(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
    backup: &str,
    parts: Vec<RestorePart>,
) -> WorkflowResult<Vec<String>> {
    ctx.status(format!("restoring {cluster}"));
    let mut evidence = Vec::new();
    for part in parts {
        let of = CreateRestore {
            cluster: cluster.clone(),
            backup: backup.to_owned(),
            stem: object_name(&cluster.name, ctx.run_id()),
            part,
        };
        ctx.run(of.clone()).await?;
        let wait = ctx.run(AwaitRestore { of });
        evidence.push(wait.timeout(VELERO_LIMIT).retry(WAIT_RETRIES).await?);
    }
    ctx.status("checking the restored etcd");
    evidence.push(await_whole(ctx, &AwaitEtcdWhole::of(cluster)).await?);
    Ok(evidence)
}

/// Unpauses a restored hosted cluster. The operators then start its API servers and controllers.
pub(super) async fn resume(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
    scope: UnpauseScope,
) -> WorkflowResult<String> {
    ctx.status(format!("starting {cluster}"));
    let unpause = UnpauseObjects {
        cluster: cluster.clone(),
        scope,
    };
    retry_or_ask(ctx, "unpause", |_| ctx.run(unpause.clone())).await?;
    let wait = AwaitHostedServing {
        cluster: cluster.clone(),
        pools_paused: unpause.scope == UnpauseScope::ExceptPools,
    };
    let step = |_| {
        ctx.run(wait.clone())
            .timeout(MACHINES_LIMIT)
            .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, "available", step).await
}

pub(super) async fn tear_down(
    ctx: &WorkflowContext,
    teardown: &TearDownHosted,
    approval: &Approval,
) -> WorkflowResult<String> {
    let step = |_| {
        ctx.run(teardown.clone())
            .timeout(TEARDOWN_LIMIT)
            .approved(approval)
    };
    retry_or_ask(ctx, "teardown", step).await
}

pub(super) async fn await_removed(
    ctx: &WorkflowContext,
    cluster: &HostedRef,
) -> WorkflowResult<()> {
    let wait = AwaitHostedRemoved {
        cluster: cluster.clone(),
    };
    let step = |_| {
        ctx.run(wait.clone())
            .timeout(MACHINES_LIMIT)
            .retry(WAIT_RETRIES)
    };
    retry_or_ask(ctx, "removed", step).await.map(drop)
}

/// Appends notes for the user to the error that ends a run.
pub(super) fn with_notes(error: WorkflowError, notes: &[String]) -> WorkflowError {
    if notes.is_empty() {
        error
    } else if error == WorkflowError::Cancelled {
        WorkflowError::Failed(notes.join("\n"))
    } else {
        WorkflowError::Failed(format!("{error}\n{}", notes.join("\n")))
    }
}
