//! When a step may start that can't wait for its window, because the run is following nodes.

use std::task::Poll;
use std::time::Duration;

use windlass_engine::{Timestamp, WorkflowError, WorkflowResult};

use super::Run;
use super::disruption::Disruption;
use super::revision::Revision;
use super::window::{Opening, find_window};

/// When to look again if only a person can allow it.
const UNDATED: Duration = Duration::from_hours(24);

pub(crate) enum Chance {
    Now(Opening),
    /// Unless [people say otherwise](Run::word_after).
    NotBefore(Timestamp),
}

/// What people have said about when the run may work.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct WordOnTime {
    revision: Revision,
    is_paused: bool,
}

impl Disruption<'_> {
    /// `shared` is the window of the disruption that it belongs to, which a person may have opened.
    pub(crate) async fn chance(&self, shared: Opening) -> WorkflowResult<Chance> {
        let run = self.run;
        let undated = run.now().plus(UNDATED);
        if run.word().is_paused {
            return Ok(Chance::NotBefore(undated));
        }
        if let Some(freeze) = run.freeze_within(self.needs) {
            return Ok(Chance::NotBefore(freeze.until.map_or(undated, Timestamp::from)));
        }
        if !shared.is_past(run) && !shared.is_rescheduled(run) {
            return Ok(Chance::Now(shared));
        }
        let mut opening = Opening::now(run);
        // A change that has not been judged yet can take time away, but can't add any.
        let mut calendars = Vec::from_iter(self.accepted_calendar());
        if !run.has_judged_calendar() {
            calendars.extend(run.newest_calendar());
        }
        for calendar in &calendars {
            let find = find_window(calendar, &self.stage.what, self.needs + self.tail());
            let latest = match run.step(find).await {
                Ok(found) if found.begin_at <= run.now() => found.latest_start,
                Ok(found) => return Ok(Chance::NotBefore(found.begin_at)),
                // The calendar has run out.
                Err(WorkflowError::Activity { .. }) => return Ok(Chance::NotBefore(undated)),
                Err(other) => return Err(other),
            };
            opening = opening.until(opening.latest_start().map_or(latest, |it| it.min(latest)));
        }
        let opening = opening.before_freezes(run, self.needs);
        Ok(opening.map_or(Chance::NotBefore(run.now()), Chance::Now))
    }
}

impl Run {
    pub(crate) fn word(&self) -> WordOnTime {
        WordOnTime { revision: self.revision(), is_paused: self.is_paused_after(0) }
    }

    /// Waits until it has changed. This is no command, so use it only in a race with one.
    pub(crate) async fn word_after(&self, seen: WordOnTime) {
        // The workflow is polled after each pause and each signal.
        std::future::poll_fn(|_| if self.word() == seen { Poll::Pending } else { Poll::Ready(()) })
            .await;
    }
}
