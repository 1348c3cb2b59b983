//! One command per file: its arguments, whose doc comments are the help text, and a function that
//! runs it.

mod adopt;
mod adopt_procedure;
mod apply;
mod approve;
mod bug_report;
mod cancel;
mod check;
mod completion;
mod config;
mod explain;
mod export;
mod freeze;
mod history;
mod import;
mod journal;
mod leftovers;
mod list;
mod man;
mod mark_done;
mod note;
mod pause;
mod plan;
mod preflight;
mod rbac;
mod recover;
mod reject;
mod repair;
mod replay;
mod reschedule;
mod resume;
mod retry;
mod serve;
mod set_timeout;
mod skip;
mod snapshot;
mod start;
mod status;
mod unpause;
mod verify;
mod version;
mod watch;

use clap::Subcommand;
use windlass_cluster::read_once;
use windlass_runner::Failure;

use crate::app::App;
use crate::elsewhere;
use crate::exit::Outcome;
use crate::sim::{self, rehearse};

/// The commands. `help.rs` groups them.
#[derive(Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub(crate) enum CliCommand {
    /// Check that the cluster is ready for a workflow
    Preflight(preflight::Args),
    /// Show what a workflow would do; change nothing
    Plan(plan::Args),
    /// Print the minimum RBAC that a workflow needs
    Rbac(rbac::Args),
    /// Follow an update that someone else drives; write nothing
    Watch(watch::Args),
    /// Bring clusters to the goal in a file; safe to repeat
    Apply(apply::Args),
    /// Plan, ask, and run a workflow; Ctrl-C leaves it resumable
    Start(start::Args),
    /// Continue open runs where they stopped
    Resume(resume::Args),
    /// Drive all runs until stopped, with a web page and an API
    Serve(serve::Args),
    /// Continue the runs of a lost machine from their replica
    Adopt(adopt::Args),
    /// Continue a network migration that was started by hand
    AdoptProcedure(adopt_procedure::Args),
    /// List the runs
    #[command(alias = "ls")]
    List(list::Args),
    /// Show where a run stands and what it waits for
    Status(status::Args),
    /// Explain why a run is stuck, and what you can do
    Explain(explain::Args),
    /// Print the history of a run
    History(history::Args),
    /// List temporary changes that have not been reverted
    Leftovers(leftovers::Args),
    /// Approve an open gate
    Approve(approve::Args),
    /// Reject an open gate, which usually ends the run
    Reject(reject::Args),
    /// Pause one run: running steps finish, no new ones start
    Pause(pause::Args),
    /// Let a paused run continue
    Unpause(unpause::Args),
    /// Hold every disruption on a cluster; list or lift freezes
    Freeze(freeze::Args),
    /// Change the windows or blackouts of an open run
    Reschedule(reschedule::Args),
    /// Revert the temporary changes of a run, then end it
    Cancel(cancel::Args),
    /// Add a note to the history of a run
    Note(note::Args),
    /// Retry a step now
    Retry(retry::Args),
    /// Mark a step as done without running it
    Skip(skip::Args),
    /// Record that a step was done by hand, with evidence
    MarkDone(mark_done::Args),
    /// Set the timeout of a step
    SetTimeout(set_timeout::Args),
    /// Rehearse a workflow on a simulated cluster, in seconds
    #[command(hide = !sim::IS_BUILT)]
    Rehearse(rehearse::Args),
    /// Serve a simulated cluster for practice with kubectl
    #[command(hide = !sim::IS_BUILT)]
    Sim(sim::serve::Args),
    /// Export the cluster's layout (no secrets) for rehearsals
    Snapshot(snapshot::Args),
    /// Check that this version can continue every open run
    Check(check::Args),
    /// Verify every record of the journal, or an exported file
    Verify(verify::Args),
    /// Salvage the valid part of a damaged journal
    Repair(repair::Args),
    /// Continue or end runs after a restore of the journal
    Recover(recover::Args),
    /// Export the history of a run to a signed file
    Export(export::Args),
    /// Write a run to one file without private names
    BugReport(bug_report::Args),
    /// Replay an exported history with this version
    Replay(replay::Args),
    /// Import the exported history of a finished run
    Import(import::Args),
    /// Copy runs between a directory and etcd, or remove old runs
    Journal(journal::Args),
    /// Show the config file and what it sets
    Config(config::Args),
    /// Print the completion script for a shell
    Completion(completion::Args),
    /// Write the man pages to a directory
    Man(man::Args),
    /// Print the version
    Version,
}

impl CliCommand {
    /// Whether the command depends on the config file, for a plan's defaults or for notifications.
    pub(crate) const fn needs_config(&self) -> bool {
        matches!(
            self,
            Self::Preflight(_)
                | Self::Plan(_)
                | Self::Apply(_)
                | Self::Start(_)
                | Self::Serve(_)
                | Self::Watch(_)
                | Self::AdoptProcedure(_)
                | Self::Rehearse(_)
        )
    }

    pub(crate) async fn run(self, app: &App) -> Outcome {
        let needs_owner = self.needs_owner();
        let is_resume = matches!(self, Self::Resume(_));
        let replica = if let Self::Resume(args) = &self {
            args.replica.options()
        } else {
            windlass_runner::ReplicaOptions::default()
        };
        let names_other_journals = matches!(self, Self::Journal(_));
        let mut outcome = Box::pin(self.dispatch(app)).await;
        if !names_other_journals {
            outcome = outcome.map_err(|failure| app.runner.with_replica_advice(failure));
        }
        app.runner.replicate_requests().await;
        if needs_owner && let Err(failure) = &mut outcome {
            elsewhere::name_owner(app, &replica, is_resume, failure).await;
        }
        // A look that was given up may have left a login at its prompt.
        windlass_cluster::await_login_prompts().await;
        outcome
    }

    /// Whether the command works only in the journal that owns the run.
    const fn needs_owner(&self) -> bool {
        matches!(
            self,
            Self::Resume(_)
                | Self::Approve(_)
                | Self::Reject(_)
                | Self::Unpause(_)
                | Self::Reschedule(_)
                | Self::Retry(_)
                | Self::Skip(_)
                | Self::MarkDone(_)
                | Self::SetTimeout(_)
                | Self::Note(_)
        )
    }

    async fn dispatch(self, app: &App) -> Outcome {
        if app.global.is_runbook() && !matches!(self, Self::Plan(_) | Self::Status(_)) {
            let message = "only `windlass plan` and `windlass status` print a runbook";
            return Err(Failure::usage(message, "use -o table, json or yaml"));
        }
        if app.global.is_markdown() && !matches!(self, Self::Plan(_) | Self::History(_)) {
            let message = "only `windlass plan` and `windlass history` print Markdown";
            return Err(Failure::usage(message, "use -o table, json or yaml"));
        }
        let once = || app.with_runner(app.runner.reading_once());
        match self {
            Self::Rehearse(args) => Box::pin(rehearse::run(app, args)).await,
            Self::Plan(args) => plan::run(app, &args).await,
            Self::Preflight(args) => preflight::run(app, &args).await,
            Self::Apply(args) => Box::pin(apply::run(app, &args)).await,
            Self::Start(args) => Box::pin(start::run(app, &args)).await,
            Self::Watch(args) => watch::run(app, &args).await,
            Self::Resume(args) => resume::run(app, &args).await,
            Self::Serve(args) => serve::run(app, &args).await,
            Self::Adopt(args) => adopt::run(app, &args).await,
            Self::AdoptProcedure(args) => Box::pin(adopt_procedure::run(app, &args)).await,
            Self::List(args) => list::run(app, &args).await,
            Self::Status(args) if args.watch => status::run(app, &args).await,
            Self::Status(args) => read_once(Box::pin(status::run(&once(), &args))).await,
            Self::History(args) if args.follow => history::run(app, &args).await,
            Self::History(args) => read_once(Box::pin(history::run(&once(), &args))).await,
            Self::Explain(args) => read_once(Box::pin(explain::run(&once(), &args))).await,
            Self::Leftovers(args) => leftovers::run(app, &args).await,
            Self::Approve(args) => approve::run(app, args).await,
            Self::Reject(args) => reject::run(app, args).await,
            Self::Cancel(args) => cancel::run(app, args).await,
            Self::Pause(args) => pause::run(app, args).await,
            Self::Unpause(args) => unpause::run(app, args).await,
            Self::Freeze(args) => Box::pin(freeze::run(app, &args)).await,
            Self::Reschedule(args) => reschedule::run(app, args).await,
            Self::Retry(args) => retry::run(app, args).await,
            Self::Skip(args) => skip::run(app, args).await,
            Self::MarkDone(args) => mark_done::run(app, args).await,
            Self::SetTimeout(args) => set_timeout::run(app, args).await,
            Self::Note(args) => note::run(app, args).await,
            Self::Check(args) => check::run(app, &args).await,
            Self::Verify(args) => verify::run(app, &args),
            Self::Repair(args) => repair::run(app, &args).await,
            Self::Recover(args) => recover::run(app, args).await,
            Self::Export(args) => export::run(app, &args).await,
            Self::BugReport(args) => bug_report::run(app, &args).await,
            Self::Replay(args) => replay::run(app, &args),
            Self::Import(args) => import::run(app, &args),
            Self::Journal(args) => journal::run(app, &args).await,
            Self::Sim(args) => sim::serve::run(app, &args).await,
            Self::Snapshot(args) => snapshot::run(app, &args).await,
            Self::Rbac(args) => rbac::run(app, &args),
            Self::Config(args) => config::run(app, &args),
            Self::Completion(args) => completion::run(app, &args),
            Self::Man(args) => man::run(app, &args),
            Self::Version => version::run(app),
        }
    }
}
