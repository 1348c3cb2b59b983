//! `--etcd-backup` in an update: each hop starts with a recent backup.

use std::time::Duration;

use parking_lot::Mutex;
use windlass_engine::{Timestamp, WorkflowResult};

use super::settings::UpdateSettings;
use crate::run::Run;
use crate::steps::backup::{KEY, timed_backup};

/// How long a backup serves its hop.
const HOLDS: Duration = Duration::from_hours(2);

/// One that was slow also serves the next night, or the hop might never start.
const SLOW_HOLDS: Duration = Duration::from_hours(26);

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
    let last = || last.0.lock();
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
        // The gate `old-etcd-backup-hop-N` opens when the backup has grown old twice before the hop.
        run.ask(format!("old-{KEY}-{name}"), question).await?;
        last().is_accepted = true;
        return Ok(());
    }
    let id = format!("before-{name}");
    let took = timed_backup(run, backup, &id, &format!("before {name}")).await?;
    let is_slow = settings.windows.is_some() && took > backup.needs();
    *last() = Taken {
        ended_at: Some(run.now()),
        slow: taken.slow + u32::from(is_slow),
        is_accepted: false,
    };
    Ok(())
}
