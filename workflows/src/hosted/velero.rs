//! The steps that the backup, the restore and the move share.

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::backup::{
    AwaitBackup, BackupScope, CreateBackup, OADP, PoolPauses, UnpauseObjects, UnpauseScope,
    object_name,
};
use windlass_activities::hosted::etcd::AwaitEtcdHealthy;
use windlass_activities::hosted::restore::selection::RestorePart;
use windlass_activities::hosted::restore::{
    AwaitHostedRemoved, AwaitHostedServing, AwaitRestore, CreateRestore,
};
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::etcd_steps::await_healthy;
use crate::activities::{Activities, cards};
use crate::patch::Patch;
use crate::run::{Clearance, Run};

pub(super) const BACKUP_ACTIVITIES: &[Activities] =
    &[Activities::Always(cards! { hosted::backup::{AwaitBackup, CreateBackup} })];

pub(super) const RESTORE_ACTIVITIES: &[Activities] = &[Activities::Always(cards! {
    hosted::backup::{UnpauseObjects},
    hosted::etcd::{AwaitEtcdHealthy},
    hosted::restore::{AwaitHostedRemoved, AwaitHostedServing, AwaitRestore, CreateRestore,
        TearDownHosted},
})];

/// Takes this run's backup, and returns the evidence that it is complete.
pub(super) async fn take_backup(
    run: &Run,
    cluster: &HostedRef,
    scope: BackupScope,
    keep_seconds: u64,
    disruption: Option<&Clearance<'_>>,
) -> WorkflowResult<String> {
    run.status(format!("backing up {cluster}"));
    let name = object_name(&cluster.name, run.run_id());
    let create = CreateBackup { cluster: cluster.clone(), name: name.clone(), scope, keep_seconds };
    run.step(create).starts_if(disruption).await?;
    let text = revert_with_caveat(
        format!(
            "backup {name} may still run, and older plugins then pause and unpause hosted \
             clusters"
        ),
        "withdraw it",
        "only before it is InProgress",
        format!("{} delete backups.velero.io {name}", cluster.oc_in(OADP)),
    );
    run.name_request("backup", text)?;
    let cluster = cluster.clone();
    let taken = run.step(AwaitBackup { cluster, name }).await;
    let has_failed = matches!(&taken, Err(WorkflowError::Activity { error, .. }) if error.code == "backup-incomplete");
    if taken.is_ok() || has_failed {
        run.settle_request("backup");
    }
    taken
}

/// Restores the parts in order. The hosted cluster ends up paused, with a whole etcd that nothing
/// has written to.
pub(super) async fn restore_paused(
    run: &Run,
    cluster: &HostedRef,
    backup: &str,
    parts: Vec<RestorePart>,
    paused: &PoolPauses,
) -> WorkflowResult<Vec<String>> {
    run.status(format!("restoring {cluster}"));
    let mut evidence = Vec::new();
    for part in parts {
        let of = CreateRestore {
            cluster: cluster.clone(),
            backup: backup.to_owned(),
            stem: object_name(&cluster.name, run.run_id()),
            part,
            paused: paused.clone(),
        };
        // A move that fails here starts its source again.
        if cluster.on.is_none() && run.patched_onward(Patch::RestoresAskForRights) {
            run.step(of.clone()).or_ask("restore").await?;
        } else {
            run.step(of.clone()).await?;
        }
        evidence.push(run.step(AwaitRestore { of }).await?);
    }
    run.status("checking the restored etcd");
    evidence.push(await_healthy(run, AwaitEtcdHealthy::of(cluster)).await?);
    Ok(evidence)
}

/// Unpauses a restored hosted cluster. The operators then start its API servers and controllers.
pub(super) async fn resume(
    run: &Run,
    cluster: &HostedRef,
    scope: UnpauseScope,
) -> WorkflowResult<String> {
    run.status(format!("starting {cluster}"));
    let pools_paused = scope == UnpauseScope::ExceptPools;
    let unpause = UnpauseObjects { cluster: cluster.clone(), scope };
    run.step(unpause).or_ask("unpause").await?;
    let wait = AwaitHostedServing { cluster: cluster.clone(), pools_paused };
    run.step(wait).or_ask("available").await
}

pub(super) async fn await_removed(run: &Run, cluster: &HostedRef) -> WorkflowResult<String> {
    let cluster = cluster.clone();
    run.step(AwaitHostedRemoved { cluster }).or_ask("removed").await
}
