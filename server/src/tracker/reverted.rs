//! Follows what `windlass leftovers` has found reverted by hand. No event announces that.

use std::sync::Arc;
use std::time::Duration;

use windlass_history::run::change::has_leftovers;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::unblocked;

use super::Tracker;

/// Each look is one small read, and only while an ended run has leftovers or an outage.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(2);

impl Tracker {
    pub(super) async fn drop_reverted(&self) {
        let has_changes = self.lock().ended.values().any(has_leftovers);
        let has_any = has_changes || !self.unfinished().is_empty();
        if !has_any || self.drivers.refuse_if_away().is_err() {
            return;
        }
        let runner = self.runner.clone();
        // The worker reports a journal that is away, and the next look tries again.
        if let Ok(reverted) = unblocked(move || runner.view().map(|it| it.reverted())).await {
            let runs = &mut *self.lock();
            for run in runs.ended.values_mut() {
                reverted.apply_to(run);
            }
            for tracked in runs.left.values_mut() {
                if Unfinished::is_possible(tracked.state()) {
                    reverted.apply_to_model(&mut Arc::make_mut(tracked).watched);
                }
            }
        }
    }
}
