//! Cancelling a fleet's child: always after a person's no, and for a changed file only if it is
//! not under way.

use std::collections::BTreeSet;

use windlass_activities::alerts::SilenceAlerts;
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::fleet::Withdrawal;
use windlass_activities::hooks::{DeclareHook, GuardedHook, OnceHook};
use windlass_activities::update::prepull::{PinImages, UnpinImages};
use windlass_engine::control::{Action, Request};
use windlass_engine::{ActivityError, ActivityName, Effect, Event, OpenRun, Record, RunId};
use windlass_history::run::recorded::requester;

use super::word::FleetWord;
use crate::failure::{Failure, FailureCause};
use crate::runner::Runner;

/// Writes after which a new run can still take the place of this one.
const PREPARATIONS: [ActivityName; 6] = [
    DeclareHook::NAME,
    GuardedHook::NAME,
    OnceHook::NAME,
    PinImages::NAME,
    UnpinImages::NAME,
    SilenceAlerts::NAME,
];

impl Runner {
    /// Cancels a fleet's child after a skip or a rejection, whatever it has done so far. Safe to
    /// repeat. `send` returns once its request is durable.
    pub async fn stop_child<Sent: Future<Output = Result<(), Failure>>>(
        &self,
        fleet: RunId,
        run: RunId,
        send: impl Fn(Request) -> Sent,
    ) -> Result<Withdrawal, Failure> {
        if let Some(stopped) = self.withdrawal_of(run)? {
            return Ok(stopped);
        }
        let word = FleetWord::read(self.view()?.records_of(fleet).map_while(Result::ok));
        let reason = word.and_then(|word| word.reason_to_stop(run));
        let reason = reason.unwrap_or_else(|| "its fleet has left it out".to_owned());
        let answer =
            send(Request { run, by: requester(fleet), reason: Some(reason), what: Action::Cancel });
        let answer = answer.await;
        // A refusal does not matter if the run has ended, or another call was first.
        match self.withdrawal_of(run)? {
            Some(stopped) => Ok(stopped),
            None => match answer {
                // In the journal that had adopted it.
                Err(failure) if failure.cause == FailureCause::RunEnded => Ok(Withdrawal::Ended),
                answer => answer.map(|()| Withdrawal::Stopped),
            },
        }
    }

    /// `None` while the run goes on.
    fn withdrawal_of(&self, run: RunId) -> Result<Option<Withdrawal>, Failure> {
        let records = self.view()?.records_of(run);
        let history = records.collect::<Result<Vec<Record>, _>>()?;
        let is_cancel = |record: &Record| matches!(record.event, Event::CancelRequested { .. });
        Ok(match history.iter().position(is_cancel) {
            Some(at) if has_written(&history[..at], &[]) => Some(Withdrawal::Stopped),
            Some(_) => Some(Withdrawal::Cancelled),
            None if history.last().is_none_or(|last| last.event.ends_run()) => {
                Some(Withdrawal::Ended)
            }
            None => None,
        })
    }

    /// Cancels the child of a fleet that is replaced, unless it is under way. The child is paused
    /// first, so that it can't get under way between the look at its history and the cancel.
    ///
    /// Each request follows from the history alone, so a repeat finishes an interrupted call, and
    /// two calls may overlap. `send` returns once its request is durable.
    pub async fn withdraw_child<Sent: Future<Output = Result<(), Failure>>>(
        &self,
        fleet: RunId,
        run: RunId,
        send: impl Fn(Request) -> Sent,
    ) -> Result<Withdrawal, Failure> {
        let reason = "its fleet was replaced";
        self.withdraw(run, &requester(fleet), reason, send).await
    }

    /// Whether a run is under way: it has written more than hooks, silences and pre-pulls do.
    pub fn has_changed_cluster(&self, run: RunId) -> Result<bool, Failure> {
        let records = self.view()?.records_of(run);
        let history = records.collect::<Result<Vec<Record>, _>>()?;
        Ok(has_written(&history, &PREPARATIONS))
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
            let what = match (has_written(&history, &PREPARATIONS), &state.paused) {
                (false, _) if state.cancelling => return Ok(Withdrawal::Cancelled),
                (false, None) => Action::Pause,
                (false, Some(_)) => Action::Cancel,
                (true, Some(pause)) if pause.by == by => Action::Unpause,
                (true, _) if state.ended.is_some() => return Ok(Withdrawal::Ended),
                (true, _) => return Ok(Withdrawal::GoesOn),
            };
            let request = Request { run, by: by.to_owned(), reason: Some(reason.to_owned()), what };
            let answer = send(request).await;
            refused = answer.err().map(|failure| (history.len(), failure));
        }
    }
}

/// Whether a step that writes was scheduled, apart from `ignored`. One that expired has not written.
fn has_written(history: &[Record], ignored: &[ActivityName]) -> bool {
    let mut writing = BTreeSet::new();
    for Record { event, .. } in history {
        if let Event::ActivityScheduled { command, class, activity, .. } = event
            && *class != Effect::Observe
            && ignored.iter().all(|name| name.as_str() != activity)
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
