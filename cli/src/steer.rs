//! Sending a request to a run from the command line.

use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_runner::{Delivery, user_request};

use crate::app::App;
use crate::exit::{Exit, Outcome};

/// Sends a request and prints a confirmation.
pub(crate) async fn send(
    app: &App,
    run: RunId,
    reason: Option<String>,
    what: Action,
    done: &str,
) -> Outcome {
    // Neither advances a run, so there is no next command.
    let moves = !matches!(what, Action::Pause | Action::Note { .. });
    let delivery = app
        .runner
        .send(user_request(run, reason, what), &app.clock())
        .await?;
    app.ui.info(&format!("run {run:#}: {done}"));
    if moves {
        print_next(app, run, delivery);
    }
    Ok(Exit::Done)
}

/// Prints what to type next, if the run does not continue by itself.
pub(crate) fn print_next(app: &App, run: RunId, delivery: Delivery) {
    if delivery == Delivery::Offline {
        app.ui.info(&format!("next: windlass resume {run:#}"));
    }
}
