//! Cancelling a child only if it has changed nothing.

use std::collections::BTreeSet;

use windlass_activities::fleet::Withdrawal;
use windlass_engine::control::{Action, Request};
use windlass_engine::{ActivityError, Effect, Event, OpenRun, Record, RunId};

use crate::failure::Failure;
use crate::report::parent::requester;
use crate::runner::Runner;

impl Runner {
    /// Cancels a fleet's child unless it has begun a step that changes its cluster. The child is
    /// paused first, so that it can't begin one between the look at its history and the cancel.
    ///
    /// Each request follows from the history alone, so a repeat finishes an interrupted call, and
    /// two calls may overlap. `send` returns once its request is durable.
    pub async fn withdraw_child<Sent: Future<Output = Result<(), Failure>>>(
        &self,
        fleet: RunId,
        run: RunId,
        send: impl Fn(Request) -> Sent,
    ) -> Result<Withdrawal, Failure> {
        let reason = "its fleet was rejected or replaced, or its cluster skipped";
        self.withdraw(run, &requester(fleet), reason, send).await
    }

    /// Whether a run has begun a step that changes its cluster.
    pub fn has_changed_cluster(&self, run: RunId) -> Result<bool, Failure> {
        let records = self.view()?.records_of(run);
        Ok(has_changed(&records.collect::<Result<Vec<Record>, _>>()?))
    }

    /// The same as [`Self::withdraw_child`], for any run and requester.
    pub async fn withdraw<Sent: Future<Output = Result<(), Failure>>>(
        &self,
        run: RunId,
        by: &str,
        reason: &str,
        send: impl Fn(Request) -> Sent,
    ) -> Result<Withdrawal, Failure> {
        let mut refused = None;
        loop {
            let records = self.view()?.records_of(run);
            let history = records.collect::<Result<Vec<Record>, _>>()?;
            // A request may be refused because the run has moved on; only then is it worth another.
            if let Some((_, failure)) = refused.take_if(|(seen, _)| *seen == history.len()) {
                return Err(failure);
            }
            let state = OpenRun::fold(&history);
            let Some(state) = state.filter(|state| state.ended.is_none() || state.cancelling)
            else {
                return Ok(Withdrawal::Ended);
            };
            let what = match (has_changed(&history), &state.paused) {
                (false, _) if state.cancelling => return Ok(Withdrawal::Cancelled),
                (false, None) => Action::Pause,
                (false, Some(_)) => Action::Cancel,
                (true, Some(pause)) if pause.by == by => Action::Unpause,
                (true, _) if state.ended.is_some() => return Ok(Withdrawal::Ended),
                (true, _) => return Ok(Withdrawal::GoesOn),
            };
            let request = Request {
                run,
                by: by.to_owned(),
                reason: Some(reason.to_owned()),
                what,
            };
            let answer = send(request).await;
            refused = answer.err().map(|failure| (history.len(), failure));
        }
    }
}

/// Whether a step that writes was scheduled. One that expired has not written.
fn has_changed(history: &[Record]) -> bool {
    let mut writing = BTreeSet::new();
    for Record { event, .. } in history {
        if let Event::ActivityScheduled { command, class, .. } = event
            && *class != Effect::Observe
        {
            writing.insert(command);
        } else if let Event::ActivityFailed { command, error, .. } = event
            && error.code == ActivityError::EXPIRED
        {
            writing.remove(command);
        }
    }
    !writing.is_empty()
}
