//! `windlass pause`

use windlass_engine::control::Action;
use windlass_runner::report::aftermath::Stop;
use windlass_runner::report::format::count;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::steer;

/// Pause a run: running steps finish, no new steps or attempts start.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// For a fleet: also pause the runs of its clusters
    #[arg(long)]
    children: bool,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let run = app.runs().await?.resolve_or_open(args.run.as_deref())?;
    let mut runs = vec![run];
    if args.children
        && let Some(fleet) = app.runner.fleet_table(run)?
    {
        runs.extend(fleet.open_children(false));
    }
    if !steer::agrees_to(app, &runs, Stop::Pause).await? {
        return Ok(Exit::NeedsPerson);
    }
    if args.children {
        return steer::with_children(app, run, Some(args.reason), Action::Pause).await;
    }
    let done = format!("paused; `windlass unpause {run:#}` lifts the pause");
    let exit = steer::send(app, run, Some(args.reason), Action::Pause, &done).await?;
    let fleet = app.runner.fleet_table(run)?;
    let unpaused = fleet.map_or(0, |fleet| fleet.open_children(false).len());
    if unpaused > 0 {
        let text = format!(
            "not paused, and free to disrupt: {} of its clusters; next: windlass pause {run:#} \
             --children --reason '…'",
            count(unpaused, "run")
        );
        app.ui.notice(&app.hints(run).complete(&text));
    }
    Ok(exit)
}
