//! `windlass note`

use windlass_engine::control::Action;
use windlass_runner::Failure;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::Outcome;
use crate::steer;

/// Add a note to the history of a run.
#[derive(clap::Args)]
#[command(override_usage = "windlass note [OPTIONS] [RUN] <TEXT>")]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name; optional if one is open
    #[arg(value_name = "RUN")]
    run: String,
    /// The note
    #[arg(value_name = "TEXT")]
    text: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let RequestTarget { run, part } =
        RequestTarget::of(&app.runs().await?, Some(&args.run), args.text.as_deref())?;
    let text = part.ok_or_else(|| {
        Failure::usage("the note has no text", format!("windlass note {run:#} '…'"))
    })?;
    steer::send(app, run, None, Action::Note { text }, "note added").await
}
