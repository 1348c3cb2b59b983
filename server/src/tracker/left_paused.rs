//! The runs that have ended with a pool paused. Its certificates still expire.

use std::sync::Arc;

use windlass_engine::OpenRun;
use windlass_workflows::paused_pool;

use super::{TrackedRun, TrackedRuns, Tracker};

pub(super) fn holds_pool(run: &OpenRun) -> bool {
    run.held.keys().any(|key| paused_pool(key).is_some())
}

impl Tracker {
    /// Each with the number of its changes that no later run has taken over.
    pub(crate) fn left_paused(&self) -> Vec<(Arc<TrackedRun>, usize)> {
        let mut all: Vec<_> = {
            let TrackedRuns {
                ended, left_paused, ..
            } = &mut *self.lock();
            left_paused.retain(|run, _| ended.get(run).is_some_and(holds_pool));
            let with_count = |(run, tracked)| (Arc::clone(tracked), ended[run].held.len());
            left_paused.iter().map(with_count).collect()
        };
        all.retain(|(tracked, _)| self.refuse_hidden(tracked.state().run).is_ok());
        all
    }
}
