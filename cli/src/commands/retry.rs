//! `windlass retry`

use windlass_engine::control::Action;
use windlass_workflows::fleet::ClusterAction;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::Outcome;
use crate::steer;

/// Retry a step now: one that waits for its next attempt, that has used up its attempts, or whose
/// outcome is unknown.
///
/// A wait that is running starts over. A step whose outcome is unknown is checked again, never
/// simply repeated.
#[derive(clap::Args)]
#[command(override_usage = "windlass retry [OPTIONS] [RUN] <STEP> --reason <TEXT>")]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name; optional if one is open
    #[arg(value_name = "RUN")]
    run: String,
    /// The step: its number as `windlass status` shows it, or its activity if only one such step is
    /// open; for a fleet, the name of a cluster
    #[arg(value_name = "STEP")]
    step: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let (run, step) = RequestTarget::step(&app.runs().await?, &args.run, args.step.as_deref())?;
    if let Some(fleet) = app.runner.fleet_table(run)? {
        return steer::cluster(app, run, &fleet, step, ClusterAction::Retry, &args.reason).await;
    }
    let done = format!("retrying step {step}");
    steer::send(app, run, Some(args.reason), Action::Retry { step }, &done).await
}
