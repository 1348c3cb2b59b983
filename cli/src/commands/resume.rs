//! `windlass resume`

pub(super) mod overtaken;
mod takeover;

use windlass_engine::{OpenRun, RunId};
use windlass_runner::{ResumeOptions, Resumed};

use self::takeover::Takeover;
use crate::app::App;
use crate::args::replica::ReplicaArgs;
use crate::exit::{Exit, Outcome};
use crate::live::WatchEnd;
use crate::live::drive::{conclude, drive, follow_handed_over};
use crate::output::ui::NEXT;
use crate::{elsewhere, steer};

/// Continue open runs from where they stopped: one, or those of all known clusters.
///
/// At a terminal, it checks a run that waits, asks for what its next window needs, and says when
/// it will work.
///
/// With --context, only the runs of that cluster continue. If a runner is active, a named run is
/// handed to it.
///
/// A journal from a backup first catches up from its replica. For the run of a machine that has
/// stopped, a terminal offers the takeover.
///
/// A parked run continues only if it is named, a paused one only after `windlass unpause`. If
/// people have finished or undone its work by hand, it is held, and you can plan the rest. A
/// terminal offers the same for a run that this version can't replay.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: all open runs]
    run: Option<String>,
    /// Pre-approve every gate in the plan
    #[arg(long)]
    yes: bool,
    /// Start the waiting step now, outside its maintenance window; needs --reason
    #[arg(long, requires = "reason")]
    now: bool,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// If the run is handed to an active runner, return at once
    #[arg(long)]
    detach: bool,
    #[command(flatten)]
    pub(super) replica: ReplicaArgs,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let mut options = ResumeOptions {
        run: args.run.clone(),
        approve_all: args.yes,
        override_window: args.now,
        reason: args.reason.clone(),
        replica: args.replica.options(),
    };
    let asks = app.ui.asks && !args.detach;
    if asks {
        match Box::pin(takeover::offer(app, &options)).await? {
            Takeover::NotOffered => {}
            Takeover::Declined => return Ok(Exit::NeedsPerson),
            Takeover::Done(run) => options.run = Some(run.to_string()),
        }
    }
    resume(app, &options, args.detach, asks.then_some(&args.replica)).await
}

/// With `way_out`, it offers to replace a run that can't go on with one that has this replica.
pub(super) async fn resume(
    app: &App,
    options: &ResumeOptions,
    detach: bool,
    way_out: Option<&ReplicaArgs>,
) -> Outcome {
    let offer_if_parked = async |runs: &[RunId], exit: Exit| {
        if let ([run], Some(replica)) = (runs, way_out)
            && let Some(state) = app.runner.view()?.state(*run)
            && app.runner.stays_parked(&state)
        {
            return Box::pin(overtaken::offer_to_abandon(app, *run, replica)).await;
        }
        Ok(exit)
    };
    match app.runner.resume(&app.cluster_access(), options).await? {
        Resumed::Ready(session) => {
            let runs = session.runs().to_vec();
            let mut driver = app.with_runner(app.runner.clone());
            // No answer at a gate reaches a run that is about to park for its history.
            driver.ui.asks = app.ui.asks && !runs.iter().all(|run| app.runner.cannot_replay(*run));
            let exit = drive(&driver, *session).await?.conclude(app)?;
            offer_if_parked(&runs, exit).await
        }
        Resumed::HandedOver(run) => follow_handed_over(app, run, detach).await,
        Resumed::Suspended(runs) => {
            if let ([run], Some(replica)) = (runs.as_slice(), way_out)
                && run.is_overtaken()
            {
                return Box::pin(overtaken::offer(app, run.run, replica)).await;
            }
            let exit = conclude_suspended(app, &runs).await?;
            let runs: Vec<RunId> = runs.iter().map(|it| it.run).collect();
            offer_if_parked(&runs, exit).await
        }
        Resumed::AdoptedElsewhere => Ok(Exit::Done),
        Resumed::Forwarded { run, delivery } => {
            steer::print_done(app, run, "no longer waiting for the window");
            steer::print_next(app, run, delivery);
            Ok(Exit::Done)
        }
        Resumed::NothingOpen { unreverted } => {
            app.ui.hint("no run is open; `windlass list` shows all runs");
            if let Some(run) = unreverted {
                app.ui.info(&format!("run {run:#} ended with changes still in place"));
                let next = format!("{NEXT}windlass explain {run:#}    # says how to finish");
                app.ui.info(&app.hints(run).complete(&next));
            }
            if let Some(next) = elsewhere::introduce_any(app, &options.replica).await {
                app.ui.notice(&format!("{NEXT}{next}"));
            }
            Ok(Exit::Done)
        }
    }
}

pub(super) async fn conclude_suspended(app: &App, runs: &[OpenRun]) -> Outcome {
    let (held, others): (Vec<_>, Vec<_>) = runs.iter().cloned().partition(OpenRun::is_overtaken);
    let mut exit = conclude(app, &others, WatchEnd::Settled);
    for run in held {
        overtaken::explain(app, run.run).await?;
        exit = Exit::NeedsPerson;
    }
    Ok(exit)
}
