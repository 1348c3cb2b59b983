//! Kept changes that a person may undo while the run is stopped, such as the pause of a health check.
//!
//! A stopped run waits for its nodes before it reverts them, and a blocked drain gives that no limit.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use windlass_activities::card::ClusterActivity;

use super::Run;

type Keep = Arc<dyn Fn(&Run) + Send + Sync>;

#[derive(Default)]
pub(super) struct YieldingState {
    /// By key.
    changes: BTreeMap<String, Keep>,
    /// Whether the runner has let go of them.
    has_yielded: bool,
}

impl Run {
    /// Like [`Self::keep`], but not while a pause or a freeze is in force.
    pub(crate) fn keep_unless_stopped(&self, key: String, change: impl ClusterActivity) {
        let name = key.clone();
        let keep: Keep = Arc::new(move |run: &Run| run.keep(name.clone(), &change));
        let has_yielded = self.state().yielding.has_yielded;
        if !has_yielded {
            keep(self);
        }
        self.state().yielding.changes.insert(key, keep);
    }

    /// Whether such a change was made, and no revert of it has begun.
    pub(crate) fn is_keeping(&self, key: &str) -> bool {
        self.state().yielding.changes.contains_key(key)
    }

    /// Stops keeping a change, and no end of a stop brings it back.
    pub(super) fn stop_keeping_at_all(&self, key: &str) {
        self.state().yielding.changes.remove(key);
        self.stop_keeping(key);
    }

    /// Follows the stops whenever `work` is polled, which it is after each pause and each signal.
    /// Nothing is recorded.
    pub(super) async fn yielding_while_stopped<F: Future>(&self, work: F) -> F::Output {
        let mut work = pin!(work);
        let mut follow = pin!(self.ctx.despite_pause(poll_fn(|_| {
            self.follow_stops();
            Poll::<()>::Pending
        })));
        poll_fn(|cx| {
            // It never ends.
            let _ = follow.as_mut().poll(cx);
            work.as_mut().poll(cx)
        })
        .await
    }

    fn follow_stops(&self) {
        let is_stopped = self.is_paused_after(0) || self.freeze_within(Duration::ZERO).is_some();
        let had_yielded = std::mem::replace(&mut self.state().yielding.has_yielded, is_stopped);
        if had_yielded == is_stopped {
            return;
        }
        let changes = self.state().yielding.changes.clone();
        for (key, keep) in changes {
            if is_stopped {
                self.stop_keeping(&key);
            } else {
                keep(self);
            }
        }
    }
}
