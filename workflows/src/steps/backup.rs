//! `--etcd-backup`: saves etcd off the cluster.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use windlass_activities::backup::{
    AwaitEtcdBackup, BACKUP_FAILED, BackupHost, BackupSettings, CopyEtcdBackup, FindBackupHost,
    FindBackupProblems, RemoveBackupScratch, SCRATCH, StartEtcdBackup, UploadEtcdBackup,
};
use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use crate::declaration::{Activities, Purpose, cards};
use crate::run::{Change, Rank, Reverted, Run};
use crate::settings::UpdateSettings;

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

/// How long a backup serves its hop.
const HOLDS: Duration = Duration::from_secs(2 * 3600);

/// One that was slow also serves the next night, or the hop might never start.
const SLOW_HOLDS: Duration = Duration::from_secs(26 * 3600);

/// Refuses a run that could not take or keep its backups.
pub(crate) async fn check_backup(
    run: &Run,
    settings: Option<&BackupSettings>,
) -> WorkflowResult<()> {
    let Some(settings) = settings.cloned() else {
        return Ok(());
    };
    let blockers = run
        .step(FindBackupProblems { settings })
        .await?
        .blockers(&[]);
    if blockers.is_empty() {
        return Ok(());
    }
    Err(WorkflowError::Failed(blockers.join("; ")))
}

/// Takes a backup, and names it on any ending of the run. `occasion` is like `before hop-1`.
pub(crate) async fn back_up_etcd(
    run: &Run,
    settings: &BackupSettings,
    occasion: &str,
) -> WorkflowResult<()> {
    timed_backup(run, settings, occasion).await.map(drop)
}

/// Returns how long the try that succeeded took.
async fn timed_backup(
    run: &Run,
    settings: &BackupSettings,
    occasion: &str,
) -> WorkflowResult<Duration> {
    run.status(format!("backing up etcd {occasion}"));
    let name = format!("{KEY}-{}", occasion.replace(' ', "-"));
    let line = run.retry_or_ask(&name, |_| async {
        let began = run.now();
        let line = on_some_host(run, settings, occasion).await?;
        Ok((line, run.now().since(began)))
    });
    let (line, took) = Box::pin(line).await?;
    run.note(line.clone());
    run.notice(line);
    Ok(took)
}

async fn on_some_host(
    run: &Run,
    settings: &BackupSettings,
    occasion: &str,
) -> WorkflowResult<String> {
    let mut failed = Vec::new();
    loop {
        let find = FindBackupHost {
            access: settings.access.clone(),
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
            settings: settings.clone(),
        };
        let key = format!("{KEY}/{node}");
        run.change(Change::new(&key, text, Rank::Scratch), |run| async move {
            run.step(remove).fail_when_exhausted().await?;
            Ok(Reverted::Done)
        })?;
        let outcome = match take_and_copy(run, settings, &host, occasion).await {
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
    settings: &BackupSettings,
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
        settings: settings.clone(),
    };
    let mut place = run.step(copy.clone()).fail_when_exhausted().await?;
    if let Some(program) = settings.upload.clone() {
        let on_disk = settings
            .dir
            .as_ref()
            .map(|_| backup.describe(host.node(), &place));
        let kept = settings.dir.as_ref().map_or(&backup.name, |_| &place);
        place = format!("{kept}, uploaded with {program}");
        let upload = UploadEtcdBackup { copy, program };
        let uploaded = run.step(upload).fail_when_exhausted().await;
        uploaded.inspect_err(|_| on_disk.into_iter().for_each(|line| run.note(line)))?;
    }
    Ok(backup.describe(host.node(), &place))
}

/// The backups for one hop.
#[derive(Default)]
pub(super) struct LastBackup(Mutex<Taken>);

#[derive(Clone, Copy, Default)]
struct Taken {
    ended_at: Option<Timestamp>,
    /// How many took longer than a window allows for them.
    slow: u32,
    /// A person has accepted the last one, whatever its age.
    is_accepted: bool,
}

/// Takes the hop's backup, unless it has a recent one. A hop that slips to another window gets
/// another, unless backups are what makes it slip.
pub(super) async fn back_up_before(
    run: &Run,
    settings: &UpdateSettings,
    name: &str,
    last: &LastBackup,
) -> WorkflowResult<()> {
    let Some(backup) = &settings.etcd_backup else {
        return Ok(());
    };
    let last = || last.0.lock().unwrap_or_else(PoisonError::into_inner);
    let taken = *last();
    let began = run.now();
    let holds = if taken.slow > 0 { SLOW_HOLDS } else { HOLDS };
    if taken.is_accepted || taken.ended_at.is_some_and(|at| began.since(at) < holds) {
        return Ok(());
    }
    if let Some(at) = taken.ended_at.filter(|_| taken.slow > 1) {
        let question = format!(
            "Start {name} with the etcd backup of {at}?\nThe last two backups took longer than \
             planned, and the hop did not start after either. A restore loses every change \
             since its backup. Rejecting ends the run; plan again with a longer window."
        );
        run.ask(format!("old-{KEY}-{name}"), question).await?;
        last().is_accepted = true;
        return Ok(());
    }
    let took = timed_backup(run, backup, &format!("before {name}")).await?;
    let is_slow = settings.windows.is_some() && took > backup.needs();
    *last() = Taken {
        ended_at: Some(run.now()),
        slow: taken.slow + u32::from(is_slow),
        is_accepted: false,
    };
    Ok(())
}
