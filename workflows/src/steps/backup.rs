//! `--etcd-backup`: saves etcd off the cluster.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use windlass_activities::backup::{
    AwaitEtcdBackup, BACKUP_FAILED, BackupHost, BackupTerms, CopyEtcdBackup, FindBackupHost,
    FindBackupProblems, RemoveBackupScratch, SCRATCH, StartEtcdBackup, UploadEtcdBackup,
};
use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use super::update::Update;
use crate::declaration::{Activities, Purpose, cards};
use crate::run::{Change, Rank, Reverted, Run};

pub(crate) const ACTIVITIES: &[Activities] = &[Activities::Optional(
    Purpose::EtcdBackup,
    cards! {
        backup::{AwaitEtcdBackup, CopyEtcdBackup, FindBackupHost, FindBackupProblems,
            RemoveBackupScratch, StartEtcdBackup, UploadEtcdBackup},
    },
)];

const KEY: &str = "etcd-backup";

/// How many backups may fail before a person is asked.
const TRIES: usize = 3;

/// Refuses a run that could not take or keep its backups.
pub(crate) async fn check_backup(run: &Run, terms: Option<&BackupTerms>) -> WorkflowResult<()> {
    let Some(terms) = terms.cloned() else {
        return Ok(());
    };
    let blockers = run.step(FindBackupProblems { terms }).await?.blockers(&[]);
    if blockers.is_empty() {
        return Ok(());
    }
    Err(WorkflowError::Failed(blockers.join("; ")))
}

/// Takes a backup, and names it on any ending of the run. `occasion` is like `before hop-1`.
pub(crate) async fn back_up_etcd(
    run: &Run,
    terms: &BackupTerms,
    occasion: &str,
) -> WorkflowResult<()> {
    run.status(format!("backing up etcd {occasion}"));
    let name = format!("{KEY}-{}", occasion.replace(' ', "-"));
    let line = run.retry_or_ask(&name, |_| on_some_host(run, terms, occasion));
    let line = Box::pin(line).await?;
    run.note(line.clone());
    run.notice(line);
    Ok(())
}

async fn on_some_host(run: &Run, terms: &BackupTerms, occasion: &str) -> WorkflowResult<String> {
    let mut failed = Vec::new();
    loop {
        let find = FindBackupHost {
            access: terms.access.clone(),
            failed: failed.clone(),
        };
        let host = run.step(find).fail_when_exhausted().await?;
        let node = host.node();
        let text = format!(
            "an etcd backup, with every Secret, is in a directory on {node}. To delete it by \
             hand: oc debug node/{node} -- chroot /host sh -c 'rm -rf {SCRATCH}*'"
        );
        let remove = RemoveBackupScratch {
            host: host.clone(),
            terms: terms.clone(),
        };
        let key = format!("{KEY}/{node}");
        run.change(Change::new(&key, text, Rank::Scratch), |run| async move {
            run.step(remove).fail_when_exhausted().await?;
            Ok(Reverted::Done)
        })?;
        let outcome = match take_and_copy(run, terms, &host, occasion).await {
            outcome @ (Ok(_) | Err(WorkflowError::Activity { .. })) => outcome,
            Err(ending) => return Err(ending),
        };
        match run.revert_one(&key).await {
            // A host that is away does not spoil the backup. The run's end tries again.
            Ok(()) | Err(WorkflowError::Activity { .. }) => {}
            Err(ending) => return Err(ending),
        }
        failed.push(node.clone());
        match outcome {
            Err(WorkflowError::Activity { error, .. })
                if error.code == BACKUP_FAILED && failed.len() < TRIES => {}
            outcome => return outcome,
        }
    }
}

async fn take_and_copy(
    run: &Run,
    terms: &BackupTerms,
    host: &BackupHost,
    occasion: &str,
) -> WorkflowResult<String> {
    let start = StartEtcdBackup {
        host: host.clone(),
        occasion: occasion.to_owned(),
    };
    let wait = AwaitEtcdBackup {
        host: host.clone(),
        attempt: run.step(start).fail_when_exhausted().await?,
    };
    let backup = run.step(wait).fail_when_exhausted().await?;
    let copy = CopyEtcdBackup {
        host: host.clone(),
        backup: backup.clone(),
        terms: terms.clone(),
    };
    let mut place = run.step(copy.clone()).fail_when_exhausted().await?;
    if let Some(program) = terms.upload.clone() {
        let kept = terms.dir.as_ref().map_or(&backup.name, |_| &place);
        place = format!("{kept}, uploaded with {program}");
        let upload = UploadEtcdBackup { copy, program };
        run.step(upload).fail_when_exhausted().await?;
    }
    Ok(backup.describe(host.node(), &place))
}

/// When the backup for a hop was started.
#[derive(Default)]
pub(super) struct LastBackup(Mutex<Option<Timestamp>>);

impl Update<'_> {
    /// Takes the hop's backup, unless it has a recent one. A hop that slips to another window waits
    /// for longer than its own P90, so it gets another.
    pub(super) async fn back_up_before(&self, name: &str, last: &LastBackup) -> WorkflowResult<()> {
        let Self { run, terms, .. } = *self;
        let Some(backup) = &terms.etcd_backup else {
            return Ok(());
        };
        let holds = Duration::from_secs(terms.estimates().hop.p90_seconds.min(2 * 3600));
        let last = || last.0.lock().unwrap_or_else(PoisonError::into_inner);
        let taken = *last();
        let now = run.now();
        if taken.is_none_or(|taken| now.since(taken) >= holds) {
            back_up_etcd(run, backup, &format!("before {name}")).await?;
            *last() = Some(now);
        }
        Ok(())
    }
}
