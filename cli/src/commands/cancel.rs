//! `windlass cancel`

use windlass_engine::control::Action;

use crate::app::App;
use crate::exit::Outcome;
use crate::steer;

/// Cancel a run: it stops waiting, reverts its temporary changes and ends.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, or a unique prefix or suffix of it [default: the only open run]
    run: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let run = app.runs().await?.resolve_or_open(args.run.as_deref())?;
    steer::send(
        app,
        run,
        args.reason,
        Action::Cancel,
        "cancellation recorded",
    )
    .await
}
