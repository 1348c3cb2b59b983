//! `windlass note`

use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_history::run::note::Note;
use windlass_history::run::recorded::moved_to;
use windlass_runner::{Failure, FailureCause, current_user};

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::{Exit, Outcome};
use crate::steer;

/// Add a note to the history of a run. After the run's end, the note is kept beside its history.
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
    if !has_ended(app, run).await? {
        let note = Action::Note { text: text.clone() };
        match steer::send(app, run, None, note, "note added").await {
            // The run may have ended just now.
            Err(failure)
                if failure.cause == FailureCause::RunEnded && has_ended(app, run).await? => {}
            outcome => return outcome,
        }
    }
    let note = Note { by: current_user(), text, at: app.clock().now() };
    app.runner.add_note_after_end(run, note).await?;
    let done = "note added; the run has ended, so the note is no part of its history or exports";
    steer::print_done(app, run, done);
    Ok(Exit::Done)
}

/// A run that has moved to another journal takes its notes there.
async fn has_ended(app: &App, run: RunId) -> Result<bool, Failure> {
    let state = app.runs().await?.state(run);
    Ok(state.is_some_and(|it| it.ended.is_some() && moved_to(&it).is_none()))
}
