//! `windlass skip`

use windlass_engine::control::Action;
use windlass_runner::JournalView;
use windlass_workflows::fleet::ClusterAction;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::Outcome;
use crate::steer;

/// Mark a step as done without running it; the run continues with the next one.
///
/// Refused while an attempt that changes the cluster is running, and where later steps need a
/// result that only the cluster can give.
#[derive(clap::Args)]
#[command(override_usage = "windlass skip [OPTIONS] [RUN] <STEP> --reason <TEXT>")]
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
    let select = |runs: &JournalView| RequestTarget::step(runs, &args.run, args.step.as_deref());
    let (run, step) = select(&app.runs().await?)?;
    if let Some(fleet) = app.runner.fleet_table(run)? {
        return steer::cluster(app, run, &fleet, step, ClusterAction::Skip, &args.reason).await;
    }
    let done = format!("step {step} skipped");
    steer::send(app, run, Some(args.reason), Action::Skip { step }, &done).await
}
