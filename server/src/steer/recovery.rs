//! Continues or ends a run that is held after a restore of the journal.

use windlass_engine::control::Refusal;
use windlass_runner::{Failure, RunFate};

use super::approval::submit;
use crate::tracker::{TrackedRun, Tracker};

/// A fleet takes the held runs of its clusters along.
pub(super) async fn recover(
    tracker: &Tracker,
    run: &TrackedRun,
    reason: Option<&str>,
    ends: bool,
) -> Result<(), Failure> {
    let id = run.state().run;
    let mut reviews = tracker.runner().review(vec![id]).await?;
    if let Some(stale) = reviews.iter().rfind(|it| it.verdict == RunFate::End && !ends) {
        let message = format!("run {:#} can't continue; lease: {}", stale.run, stale.lease);
        let next = "end it, then start or apply it again";
        return Err(Failure::usage(message, next));
    }
    for review in &mut reviews {
        if ends {
            review.verdict = RunFate::End;
        }
        let action = review.action(&tracker.caller().name, reason)?;
        match submit(tracker, &*tracker.run(review.run)?, reason, action).await? {
            Ok(()) | Err(Refusal::RunEnded { .. }) => {}
            Err(refusal) => return Err(refusal.into()),
        }
    }
    tracker.refresh().await;
    Ok(())
}
