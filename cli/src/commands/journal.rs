//! `windlass journal`

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use serde_json::json;
use windlass_cluster::shell::quote;
use windlass_engine::{Clock, SystemClock};
use windlass_history::report::format;
use windlass_runner::{CopyOutcome, Failure, JournalLocation, PrunePlan, Runner};

use crate::app::{App, runner_at};
use crate::exit::{Exit, Outcome};
use crate::files::damaged_keys;
use crate::files::retention::Retention;
use crate::output::ui::{Format, NEXT};

/// Copy runs between a directory and etcd, remove old runs, or set a damaged one aside.
#[derive(clap::Args)]
#[command(disable_help_subcommand = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: JournalAction,
}

#[derive(clap::Subcommand)]
enum JournalAction {
    /// Copy ended runs between a directory and etcd, and move paused ones
    ///
    /// A run that moves is ended in FROM, and stays paused in TO. Stop its runner first. After an
    /// interruption, run the same command again.
    Copy {
        /// A directory, or an address in etcd
        from: PathBuf,
        /// The journal of the other kind; created if missing
        to: PathBuf,
        /// The runs: ids, parts of them, or names of clusters or fleets [default: all]
        #[arg(value_name = "RUN")]
        runs: Vec<String>,
    },
    /// Export old ended runs to signed files, then remove them
    ///
    /// Runs that left temporary changes stay. The exports are not redacted, so that `windlass
    /// import` accepts them.
    Prune {
        /// How long ago a run must have ended, as in 90d
        #[arg(long, value_name = "DURATION")]
        older_than: String,
        /// Where the exports go; created if missing
        #[arg(long, value_name = "DIR")]
        export_to: PathBuf,
        /// Only show what would be removed
        #[arg(long)]
        dry_run: bool,
    },
    /// Export the keys of a damaged run in etcd, then end it, so that its cluster is free again
    ///
    /// The run keeps its readable events, and an open one fails. Nothing is reverted on its cluster.
    SetAside {
        /// The run, as `windlass verify` names it
        run: String,
        /// Where the export goes; created if missing [default: set-aside in this machine's directory
        /// for the journal]
        #[arg(long, value_name = "DIR")]
        export_to: Option<PathBuf>,
    },
}

#[derive(Serialize)]
struct CopiedRun {
    run: String,
    #[serde(flatten)]
    outcome: CopyOutcome,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if app.cluster_access().named_context().is_some() {
        return Err(Failure::usage(
            "`windlass journal` works on the runs of all clusters, and can't select by --context",
            "leave out --context",
        ));
    }
    match &args.action {
        JournalAction::Copy { from, to, runs } => copy(app, from, to, runs),
        JournalAction::SetAside { run, export_to } => set_aside(app, run, export_to.as_deref()),
        JournalAction::Prune { older_than, export_to, dry_run } => {
            let retention = Retention::new(older_than, export_to)?;
            let mut cutoff = retention.cutoff();
            let needed = Box::pin(app.runner.first_with_unrecorded()).await?;
            if let Some(run) = needed.filter(|run| run.last_at < cutoff) {
                app.ui.notice(&format!(
                    "run {:#} and later runs stay: its lost steps have left changes, which \
                     `windlass leftovers` lists",
                    run.run
                ));
                cutoff = run.last_at;
            }
            if *dry_run {
                let plan = app.runner.plan_prune(cutoff)?;
                print_plan(app, &plan, "would be removed")?;
            } else {
                print_plan(app, &retention.apply(&app.runner, cutoff)?, "removed")?;
                app.ui.info(&retention.describe(&app.runner)?);
            }
            Ok(Exit::Done)
        }
    }
}

fn set_aside(app: &App, run: &str, export_to: Option<&Path>) -> Outcome {
    let journal = app.runner.view()?;
    let run = journal.resolve(run)?;
    let dir = export_to.map_or(app.journal()?.join("set-aside"), Path::to_owned);
    let export = |damaged: &_| damaged_keys::export(damaged, &dir);
    let path = app.runner.set_aside(run, export)?;
    if app.ui.format == Format::Table {
        let text = format!("{run:#}  set aside; its keys are in {}\n", path.display());
        app.ui.data(&text)?;
    } else {
        let export = path.display().to_string();
        app.ui.value(&json!({"run": run.to_string(), "export": export}))?;
    }
    let state = journal.run(run)?.view.state;
    if !state.held.is_empty() {
        let changes = format::count(state.held.len(), "temporary change");
        let text = format!("it has left {changes}; next: windlass leftovers");
        app.ui.notice(&app.runner.hints(&state).complete(&text));
    }
    Ok(Exit::Done)
}

fn copy(app: &App, from: &Path, to: &Path, named: &[String]) -> Outcome {
    let open = |place: &Path| -> Result<Runner, Failure> {
        let location = JournalLocation::parse(place.as_os_str())?;
        Ok(runner_at(&app.ui, Some(location)))
    };
    let from = open(from)?;
    let to = open(to)?;
    if from.is_shared() == to.is_shared() {
        return Err(Failure::usage(
            "one journal must be a directory, and the other in etcd",
            "go through a journal of the other kind, in two steps",
        ));
    }
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut done = Vec::new();
    let copied = from.copy_to(&to, named, &clock, &mut |run, outcome| {
        done.push((run, outcome));
    });
    let has_moved = done.iter().any(|(_, outcome)| *outcome == CopyOutcome::Moved);
    if app.ui.format == Format::Table {
        for (run, outcome) in &done {
            let text = match outcome {
                CopyOutcome::Copied => "copied".to_owned(),
                CopyOutcome::Moved => "moved".to_owned(),
                CopyOutcome::AlreadyThere => "already there".to_owned(),
                CopyOutcome::Stays(why) => format!("stays: {why}"),
            };
            app.ui.data(&format!("{run:#}  {text}\n"))?;
        }
    } else {
        let rows =
            done.into_iter().map(|(run, outcome)| CopiedRun { run: run.to_string(), outcome });
        app.ui.value(&rows.collect::<Vec<_>>())?;
    }
    copied?;
    if has_moved {
        let windlass = format!("windlass --journal {}", quote(to.journal_location()?));
        app.ui.info(&format!("{NEXT}`{windlass} unpause RUN`, then `{windlass} resume`"));
    }
    Ok(Exit::Done)
}

fn print_plan(app: &App, plan: &PrunePlan, verb: &str) -> Result<(), Failure> {
    if app.ui.format != Format::Table {
        let removed: Vec<String> = plan.removed.iter().map(ToString::to_string).collect();
        let kept = plan.kept.iter();
        let kept: Vec<_> =
            kept.map(|(run, why)| json!({"run": run.to_string(), "reason": why})).collect();
        return app.ui.value(&json!({"removed": removed, "kept": kept}));
    }
    for run in &plan.removed {
        app.ui.data(&format!("{run:#}  {verb}\n"))?;
    }
    for (run, why) in &plan.kept {
        app.ui.data(&format!("{run:#}  stays: {why}\n"))?;
    }
    let runs = format::count(plan.removed.len(), "run");
    app.ui.info(&format!("{runs} {verb}"));
    Ok(())
}
