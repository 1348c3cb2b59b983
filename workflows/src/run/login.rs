//! A round must not outlast the login: only a runner that has one can bring the pool to rest.

use std::time::Duration;

use windlass_engine::{Either, WorkflowResult};

use super::Run;
use super::stops::ENDLESS_WAIT;
use crate::login::{LOGIN_SIGNAL, LoginEnd, TOO_NEAR};
use crate::patch::Patch;
use crate::recorded::NEW_LOGIN;

/// After one very slow node, a round's estimate can exceed what any login lasts.
const LONGEST_NEED: Duration = Duration::from_hours(4);

/// The runner checks its limit a moment after the workflow has decided, and must then agree.
const SHORTEST_NEED: Duration = TOO_NEAR.saturating_add(Duration::from_secs(60));

impl Run {
    /// Whether the login is known to end during work of this length, if that started now.
    pub(crate) fn login_ends_within(&self, needs: Duration) -> bool {
        let newest = self.unread(LOGIN_SIGNAL).pop();
        let end = newest.and_then(|told| told.to::<LoginEnd>().ok()?.ends);
        let ends_within = |time: Duration| end.is_some_and(|end| end < self.now().plus(time));
        ends_within(needs.min(LONGEST_NEED))
            || ends_within(SHORTEST_NEED) && self.patched_onward(Patch::ShortRoundsNeedLogin)
    }

    /// Rests as under a freeze, until the runner has a login that lasts this long.
    pub(crate) async fn await_login(&self, needs: Duration) -> WorkflowResult<()> {
        self.rest_for_freeze().await?;
        while self.login_ends_within(needs) {
            self.status(format!("waiting for {NEW_LOGIN}"));
            let renewed = self.more_unread(LOGIN_SIGNAL, self.unread(LOGIN_SIGNAL).len());
            let timer = self.sleep_until(self.now().plus(ENDLESS_WAIT));
            if let Either::First(slept) = self.race(timer.because(NEW_LOGIN), renewed).await {
                slept?;
            }
        }
        Ok(())
    }
}
