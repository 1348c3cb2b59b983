//! For a workflow that has to bring something to rest when its run is paused.

use std::future::Future;
use std::pin::pin;

use super::WorkflowContext;
use crate::state::Pause;

impl WorkflowContext {
    /// Lets the workflow learn of the pauses that `heeds` selects. Call it before the first await.
    /// By default a paused run only waits, and its workflow can't tell.
    ///
    /// The pause after a [restore](crate::OpenRun::awaits_recovery) is never heeded.
    pub fn heed_pauses(&self, heeds: fn(&Pause) -> bool) {
        self.shared.lock().pauses.heeds = Some(heeds);
    }

    /// How many [heeded](Self::heed_pauses) pauses the run has had, including one that is in force.
    pub fn pauses(&self) -> usize {
        self.shared.lock().pauses.count
    }

    /// Whether such a pause is in force, and is not one of the first `seen`. The workflow is polled
    /// whenever this changes.
    pub fn is_paused_after(&self, seen: usize) -> bool {
        self.shared.lock().pauses.is_paused_after(seen)
    }

    /// Lets `work` go on under a [heeded](Self::heed_pauses) pause, as far as it only reads,
    /// [reverts](super::ActivityCall::reverts) and [finishes](super::ActivityCall::finishes). Its other
    /// steps and its timers wait as usual, and so does all of it in a parked run. Nothing is recorded.
    pub async fn despite_pause<F: Future>(&self, work: F) -> F::Output {
        let mut work = pin!(work);
        std::future::poll_fn(|cx| {
            let was = std::mem::replace(&mut self.shared.lock().pauses.is_on_way_to_rest, true);
            let polled = work.as_mut().poll(cx);
            self.shared.lock().pauses.is_on_way_to_rest = was;
            polled
        })
        .await
    }
}
