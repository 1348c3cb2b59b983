//! `windlass pause`

use windlass_engine::control::Action;
use windlass_history::report::aftermath::Stop;
use windlass_runner::JournalView;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::located::{Located, Purpose};
use crate::{steer, stop};

/// Pause a run: it comes to rest safely, and begins nothing new.
///
/// A fleet's pause reaches the runs of its clusters. It also works for a run of another machine,
/// with only a login to its cluster.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Changes nothing: a fleet's pause always reaches the runs of its clusters
    #[arg(long, hide = true)]
    children: bool,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let select = |runs: &JournalView| runs.resolve_or_open(args.run.as_deref());
    let local = app.runs().await.and_then(|runs| select(&runs));
    // For a run that this journal lacks, `Located::find` says what to do.
    if let Ok(fleet) = local
        && let Some(children) = stop::runs_of_fleet(app, fleet, false)?
    {
        let runs = [vec![fleet], children].concat();
        if !steer::agrees_to(app, &runs, None, Stop::Pause).await? {
            return Ok(Exit::NeedsPerson);
        }
        return stop::pause_fleet(app, fleet, args.reason).await;
    }
    let found = Located::find(app, Purpose::Stop, args.run.as_deref(), select).await?;
    found.refuse_ended()?;
    let app = found.app();
    let run = found.run;
    if !steer::agrees_to(app, &[run], found.standing(), Stop::Pause).await? {
        return Ok(Exit::NeedsPerson);
    }
    let done = format!("paused; `windlass unpause {run:#}` lifts the pause");
    stop::send(&found, Some(args.reason), Action::Pause, &done).await
}
