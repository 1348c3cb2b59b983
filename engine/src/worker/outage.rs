//! Steps that change nothing outlast an outage of what they observe, and all steps the end of a
//! login.

use std::time::Duration;

use crate::activity::{ActivityError, Effect};
use crate::ids::{CommandId, RunId};
use crate::state::Phase;
use crate::worker::Worker;
use crate::worker::deadlines::Due;

/// The delay before an attempt beyond a step's limit.
pub(super) const OUTAGE_DELAY: Duration = Duration::from_secs(300);

/// How often a step that is held back asks whether the outage is over. Nothing is recorded then.
pub(super) const OUTAGE_POLL: Duration = Duration::from_secs(30);

pub(super) struct Outages {
    code: &'static str,
    is_on: Box<dyn Fn() -> bool + Send + Sync>,
}

impl Worker {
    /// An [`Effect::Observe`] step does not park its run if it fails with the error `code`, or
    /// while `is_on` reports an outage. Its next attempt starts when that is over. A step that
    /// [fails when exhausted](crate::context::StepCall::fail_when_exhausted) keeps its limit.
    #[must_use]
    pub fn outlasting_outages(
        mut self,
        code: &'static str,
        is_on: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let is_on = Box::new(is_on);
        self.outages = Some(Outages { code, is_on });
        self
    }

    /// While `has_ended` says so, no step parks its run or runs out of attempts for an error that
    /// can pass. One that fails with the error `code` uses up no attempt, and waits for the new login.
    /// Outcome checks are repeated until then.
    #[must_use]
    pub fn outlasting_logins(
        mut self,
        code: &'static str,
        has_ended: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        let is_on = Box::new(has_ended);
        self.ended_logins = Some(Outages { code, is_on });
        self
    }

    pub(super) fn has_login_ended(&self) -> bool {
        self.ended_logins.as_ref().is_some_and(|it| (it.is_on)())
    }

    /// Whether a failed step waits for a new login. With another error and attempts left it does
    /// not, because it may work on something that needs no login.
    pub(super) fn blames_login(&self, error: &ActivityError, is_exhausted: bool) -> bool {
        let logins = self.ended_logins.as_ref();
        logins.is_some_and(|it| (is_exhausted || it.code == error.code) && (it.is_on)())
    }

    fn awaits_login(&self, run: RunId, command: CommandId) -> bool {
        let step = self.state(run).and_then(|state| state.activity(command));
        let Some(Phase::RetryDue { error, .. }) = step.map(|step| &step.phase) else {
            return false;
        };
        error.code == ActivityError::AWAITS_LOGIN && self.has_login_ended()
    }

    /// Whether an outage may be why a step has failed.
    pub(super) fn blames_outage(&self, run: RunId, command: CommandId, code: &str) -> bool {
        let outages = self.outlasted_by(run, command);
        outages.is_some_and(|outages| outages.code == code || (outages.is_on)())
    }

    /// Starts a step's next attempt, unless an outage would make it fail.
    pub(super) fn on_retry_due(&mut self, run: RunId, command: CommandId) {
        let outages = self.outlasted_by(run, command);
        if outages.is_some_and(|outages| (outages.is_on)()) || self.awaits_login(run, command) {
            let again = self.now.plus(OUTAGE_POLL);
            self.deadlines.insert(again, run, command, Due::Retry);
        } else {
            self.begin_next_attempt(run, command);
        }
    }

    fn outlasted_by(&self, run: RunId, command: CommandId) -> Option<&Outages> {
        let observes = self.state(run)?.activity(command)?.class == Effect::Observe;
        let has_limit = self.runs.get(&run)?.policy(command).fails_when_exhausted;
        self.outages.as_ref().filter(|_| observes && !has_limit)
    }
}
