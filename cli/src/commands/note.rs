//! `windlass note`

use windlass_engine::control::What;

use crate::app::App;
use crate::books::Books;
use crate::failure::{Failure, Outcome};
use crate::target::Target;
use crate::tell;

/// Add a note to the history of a run.
#[derive(clap::Args)]
#[command(override_usage = "windlass note [OPTIONS] [RUN] <TEXT>")]
pub(crate) struct Args {
    /// The run: its id, or a unique prefix or suffix of it; may be left out if one run is open
    #[arg(value_name = "RUN")]
    run: String,
    /// The note
    #[arg(value_name = "TEXT")]
    text: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let Target { run, part } = Target::of(&Books::open(&app.journal()?)?, Some(&args.run), args.text.as_deref())?;
    let text = part.ok_or_else(|| Failure::usage("the note has no text", format!("windlass note {run:#} '…'")))?;
    tell::carry_out(app, run, None, What::Note { text }, "note added").await
}
