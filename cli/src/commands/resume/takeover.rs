//! Offers to take over the run of a machine that has stopped.

use windlass_engine::RunId;
use windlass_runner::{AdoptOptions, Failure, JournalView, ResumeOptions};

use crate::app::App;
use crate::args::local_consent::{ConsentPrompt, LocalConsent};
use crate::commands::status;
use crate::located::{Located, Purpose};

pub(super) enum Takeover {
    /// The run is this journal's, or can't be taken over by a question.
    NotOffered,
    Declined,
    Done(RunId),
}

/// Shows the run, asks, and adopts it. `--yes` is no answer.
pub(super) async fn offer(app: &App, options: &ResumeOptions) -> Result<Takeover, Failure> {
    let text = options.run.as_deref();
    let select = |runs: &JournalView| runs.resolve_or_open(text);
    // The resumption itself says why there is no such run.
    let Ok(found) = Located::find(app, Purpose::View, text, select).await.map(Located::into_visit)
    else {
        return Ok(Takeover::NotOffered);
    };
    let Some((run, visit)) = found else {
        return Ok(Takeover::NotOffered);
    };
    let other = visit.run(run)?;
    if !other.standing.is_offered() {
        return Ok(Takeover::NotOffered);
    }
    status::print_from(&app.with_runner(visit.runner.clone()), run, Some(other), true).await?;
    let question = format!(
        "The runner on {} is not active. Take run {run:#} over, and continue it here? [y/N]",
        other.machine()
    );
    if !app.ui.confirm(&question).await {
        app.ui.info("nothing was changed");
        return Ok(Takeover::Declined);
    }
    let adoption = AdoptOptions {
        from: other.place.clone(),
        run: Some(run.to_string()),
        force: false,
        reason: options.reason.clone(),
        backup_dir: None,
        replica: options.replica.clone(),
    };
    let prompt = ConsentPrompt { ui: &app.ui, consent: &LocalConsent::default() };
    let adopted = app.runner.adopt(visit.access(), &adoption, &prompt).await?;
    adopted.session.close().await?;
    Ok(Takeover::Done(run))
}
