//! `windlass watch`

use crate::app::App;
use crate::exit::Outcome;
use crate::live::drive::{follow_started, require_worker};

/// Follow an update that someone else drives, and write nothing to the cluster.
///
/// Picks up an update that is under way, or waits for the next one. Ends when all pools have the new
/// release. After Ctrl-C or a crash, the same command continues the same watch.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Why, for the record of a new watch
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Hand the watch to a running `windlass serve`, and return at once
    #[arg(long)]
    detach: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if args.detach {
        require_worker(app).await?;
    }
    let access = app.cluster_access();
    let (run, started) = app.runner.watch(&access, args.reason.as_deref()).await?;
    app.ui.info("this watch only reads: it writes nothing to the cluster");
    follow_started(app, run, started, args.detach).await
}
