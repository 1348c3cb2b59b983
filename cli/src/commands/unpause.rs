//! `windlass unpause`

use crate::app::App;
use crate::exit::Outcome;
use crate::stop;

/// Let a paused run continue. Timers that are overdue fire now.
///
/// It lifts one pause: your own, if several people have paused the run.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Changes nothing: a fleet's unpause always reaches the runs of its clusters
    #[arg(long, hide = true)]
    children: bool,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let run = app.runs().await?.resolve_or_open(args.run.as_deref())?;
    if stop::runs_of_fleet(app, run, true)?.is_some() {
        return stop::unpause_fleet(app, run, args.reason).await;
    }
    stop::unpause(app, run, args.reason).await
}
