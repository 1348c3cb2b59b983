//! `windlass recover`

use windlass_engine::{OpenRun, RunId};
use windlass_history::report::format::{PushLine as _, count};
use windlass_runner::{Delivery, Failure, FailureClass, RunFate, RunReview, user_request};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::{Format, NEXT};
use crate::steer;

/// Continue or end the runs that are held because the journal was restored from a backup. Shows
/// what the journal, the cluster's lease and the cluster say about each run, then asks.
///
/// A run that has lost nothing continues. One that has lost a change to its cluster, a cancellation
/// or its end is ended, and nothing is repeated or reverted. A fleet and its runs go together.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, or a unique prefix or suffix of it [default: all held runs]
    run: Option<String>,
    /// Also end the runs that could continue
    #[arg(long)]
    end: bool,
    /// Skip the confirmation
    #[arg(long)]
    yes: bool,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let mut reviews = app.runner.review(selected(app, &args).await?).await?;
    for review in reviews.iter_mut().filter(|_| args.end) {
        review.verdict = RunFate::End;
    }
    match app.ui.format {
        Format::Table => app.ui.data(&describe(&reviews))?,
        Format::Json | Format::Yaml => app.ui.value(&reviews)?,
    }
    if reviews.is_empty() {
        app.ui.info("no run is held");
        return Ok(Exit::Done);
    }
    if !args.yes && !app.ui.asks {
        return Err(Failure::new(
            FailureClass::NeedsPerson,
            format!("{} held; nothing was changed", count(reviews.len(), "run")),
            "to do what is shown, repeat the command with --yes",
        ));
    }
    if !args.yes && !app.ui.confirm("Go ahead? [y/N]").await {
        app.ui.info("nothing was changed");
        return Ok(Exit::NeedsPerson);
    }
    let mut incomplete = None;
    for review in &reviews {
        match carry_out(app, review, args.reason.as_deref()).await {
            Ok(()) => {}
            // It needs another approver, who should find this one's approval on each run.
            Err(failure) if failure.kind == FailureClass::NeedsPerson => incomplete = Some(failure),
            Err(failure) => return Err(failure),
        }
    }
    if let Some(failure) = incomplete {
        return Err(failure);
    }
    if reviews.iter().any(|review| review.verdict == RunFate::End) {
        app.ui.info(
            &format!("{NEXT}`windlass apply` or `windlass start` again; a new plan takes each cluster as it is"),
        );
    }
    Ok(Exit::Done)
}

async fn selected(app: &App, args: &Args) -> Result<Vec<RunId>, Failure> {
    app.runner.check_leases().await?;
    let journal = app.runs().await?;
    if let Some(run) = &args.run {
        return Ok(vec![journal.resolve(run)?]);
    }
    let read = journal.open_runs();
    // In etcd, damage is that of one run. In a directory, it hides all later records.
    if let Some(damage) = read.damage.filter(|_| !app.runner.is_shared()) {
        return Err(damage.into());
    }
    let held = read.runs.into_iter().filter(OpenRun::awaits_recovery);
    Ok(held.map(|run| run.run).collect())
}

async fn carry_out(app: &App, review: &RunReview, reason: Option<&str>) -> Result<(), Failure> {
    let run = review.run;
    let action = review.action(&app.runner.user_name(), reason)?;
    let request = user_request(run, reason.map(str::to_owned), action);
    let state = app.runner.first_state(run);
    let clock = state.map_or_else(|| app.clock(), |state| app.runner.clock_of_run(&state));
    let delivery = app.runner.send(request, &clock).await?;
    let done = match review.verdict {
        RunFate::Continue if delivery == Delivery::Worker => "continues".to_owned(),
        RunFate::Continue => format!("can continue: windlass resume {run:#}"),
        RunFate::Pause => format!("paused; `windlass unpause {run:#}` lifts the pause"),
        RunFate::End => "ended".to_owned(),
    };
    steer::print_done(app, run, &done);
    Ok(())
}

fn describe(reviews: &[RunReview]) -> String {
    let mut text = String::new();
    for review in reviews {
        let verdict = match review.verdict {
            RunFate::Continue => "will continue",
            RunFate::Pause => "will be paused, as before the restore",
            RunFate::End => "will be ended; nothing is repeated or reverted",
        };
        let RunReview { name, workflow, run, .. } = review;
        text.line(format!("{name}, run {run:#} ({workflow}): {verdict}"));
        for line in review.lines() {
            text.line(format!("  {line}"));
        }
    }
    text
}
