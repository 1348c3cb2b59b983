//! The proof that checks were made, and when. No other module can make one, or change its time.

use std::time::Duration;

use windlass_engine::{Timestamp, WorkflowResult};

use super::{Boxed, Run};
use crate::patch::Patch;

/// Checks of this age were made just now.
const JUST_NOW: Duration = Duration::from_secs(60);

/// From [`Run::checks`]. The default stands for checks that were never made, and has expired.
#[derive(Clone, Copy, Default)]
pub(crate) struct Checked(Timestamp);

impl Checked {
    pub(super) fn at(self) -> Timestamp {
        self.0
    }

    /// For a place where earlier releases took the checks for fresh, whatever their age.
    pub(crate) fn or_as_recorded(self, run: &Run) -> Self {
        let now = run.now();
        if now.since(self.0) > JUST_NOW && run.patched_onward(Patch::ChecksKeepTheirAge) {
            return self;
        }
        Self(now)
    }
}

impl Run {
    /// Runs `checks`, and says when they passed. If they have read nothing, they don't count. Nor do
    /// they if the run came to rest beside them, since it may then have seen their result late.
    pub(crate) fn checks<'a, T: 'a>(
        &'a self,
        checks: impl Future<Output = WorkflowResult<T>> + Send + 'a,
    ) -> Boxed<'a, (T, Checked)> {
        Box::pin(async move {
            let before = self.state().reads;
            let rests = self.state().rests;
            let found = checks.await?;
            let has_read = self.state().reads > before;
            let has_rested = self.state().rests > rests;
            let checked = (has_read && !has_rested).then(|| Checked(self.now()));
            Ok((found, checked.unwrap_or_default()))
        })
    }
}
