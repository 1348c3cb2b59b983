//! `windlass adopt`

use std::path::{Path, PathBuf};

use windlass_activities::backup::BackupSettings;
use windlass_engine::RunId;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::run::recorded::{PauseCause, START_HOLD};
use windlass_history::run::replica::IN_CLUSTER;
use windlass_runner::{AdoptOptions, Adopted, Failure};

use crate::app::App;
use crate::args::local_consent::{ConsentPrompt, LocalConsent};
use crate::args::replica::ReplicaArgs;
use crate::commands::status;
use crate::exit::{Exit, Outcome};
use crate::live::drive::drive;
use crate::output::ui::NEXT;

/// Take over the open runs of a colleague or a lost machine from their replica, and continue them.
///
/// This is for scripts, and for a replica in a directory: at a terminal, `windlass resume` offers
/// the same.
///
/// The runs go on if the cluster's lease proves their replica complete, or the replica was
/// required. Otherwise they are taken over paused, so that you can check the cluster first.
///
/// For a migration that was started by hand, without a run, use `windlass adopt-procedure`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The replica: the directory that was given to --replica, or `cluster`
    #[arg(long, value_name = "PLACE", default_value = IN_CLUSTER)]
    from: String,
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: all open runs]
    run: Option<String>,
    /// Take over the cluster even if another runner is active; needs --reason
    #[arg(long, requires = "reason")]
    force: bool,
    /// Only take the runs over; `windlass resume` continues them
    #[arg(long)]
    no_drive: bool,
    /// Put the runs' next etcd backups into this directory
    #[arg(long, value_name = "DIR")]
    etcd_backup: Option<PathBuf>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    local: LocalConsent,
    #[command(flatten)]
    replica: ReplicaArgs,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let options = AdoptOptions {
        from: args.from.clone(),
        run: args.run.clone(),
        force: args.force,
        reason: args.reason.clone(),
        backup_dir: args.etcd_backup.as_deref().map(backup_dir).transpose()?,
        replica: args.replica.options(),
    };
    let prompt = ConsentPrompt { ui: &app.ui, consent: &args.local };
    let Adopted { session, runs, paused, is_handover } =
        app.runner.adopt(&app.cluster_access(), &options, &prompt).await?;
    let mut goes_on = Ok(!args.no_drive && paused < runs.len());
    if is_handover && app.ui.asks && matches!(goes_on, Ok(true)) {
        goes_on = offer_to_continue(app, &runs).await;
    }
    if !matches!(goes_on, Ok(true)) {
        session.close().await?;
        goes_on?;
        return print_next(app, &runs, paused).await;
    }
    drive(app, session).await?.conclude(app)
}

async fn offer_to_continue(app: &App, runs: &[RunId]) -> Result<bool, Failure> {
    for run in runs {
        status::print_from(app, *run, None, true).await?;
    }
    Ok(app.ui.confirm("Continue on this machine? [y/N]").await)
}

fn backup_dir(dir: &Path) -> Result<PathBuf, Failure> {
    let dir = std::path::absolute(dir).map_err(|error| Failure::io("finding", dir, &error))?;
    let settings =
        BackupSettings { dir: Some(dir.display().to_string()), ..BackupSettings::default() };
    let advice = "give --etcd-backup a directory that you may write to";
    settings.check().map_err(|why| Failure::usage(why, advice))?;
    Ok(dir)
}

/// Reports runs that were adopted but not driven, and the next command.
async fn print_next(app: &App, runs: &[RunId], paused: usize) -> Outcome {
    for run in runs {
        let state = app.runner.view()?.run(*run)?.view.state;
        if state.is_overtaken() {
            super::resume::overtaken::explain(app, *run).await?;
            continue;
        }
        if PauseCause::of_run(&state) == Some(PauseCause::PlanUnapproved) {
            app.ui.notice(&format!("it waits: {START_HOLD}"));
        }
        let next = Adviser::of_own(&state).next(Suggestion::Resume);
        app.ui.info(&format!("{NEXT}`{next}`"));
    }
    if paused > 0 { Ok(Exit::NeedsPerson) } else { Ok(Exit::Done) }
}
