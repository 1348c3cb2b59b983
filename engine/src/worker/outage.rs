//! Steps that change nothing outlast an outage of what they observe.

use std::time::Duration;

use crate::activity::Effect;
use crate::ids::{CommandId, RunId};
use crate::worker::Worker;
use crate::worker::deadlines::Due;

/// The delay before an attempt beyond a step's limit.
pub(super) const OUTAGE_DELAY: Duration = Duration::from_secs(300);

/// How often a step that is held back asks whether the outage is over. Nothing is recorded then.
const OUTAGE_POLL: Duration = Duration::from_secs(30);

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

    /// Whether an outage may be why a step has failed.
    pub(super) fn blames_outage(&self, run: RunId, command: CommandId, code: &str) -> bool {
        let outages = self.outlasted_by(run, command);
        outages.is_some_and(|outages| outages.code == code || (outages.is_on)())
    }

    /// Starts a step's next attempt, unless an outage would make it fail.
    pub(super) fn on_retry_due(&mut self, run: RunId, command: CommandId) {
        let outages = self.outlasted_by(run, command);
        if outages.is_some_and(|outages| (outages.is_on)()) {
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
