//! Keeps a runner that was asleep, or has just started, from calling about work that has long ended.
//!
//! A step turns overdue or stuck by time alone, so after a gap it looks so before the runner has
//! read the cluster. A wait reports only what has changed, so no report proves that read after a
//! sleep. The runner gets a fixed time for it instead. Both times here are on the machine's clock,
//! which goes on in a suspension, and which a simulator does not speed up.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use windlass_engine::{RunId, Timestamp};
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::NotifyEvent;

use super::calls::RunNeeds;

/// A notifier that is awake looks at each run every second.
const GAP: Duration = Duration::from_secs(30);

/// In this time a laptop finds its network, and a runner reads its cluster.
const FIRST_READ: Duration = Duration::from_mins(2);

#[derive(Default)]
pub(super) struct WakeWatch(BTreeMap<RunId, LastLook>);

struct LastLook {
    at: Timestamp,
    /// While the runner may not have read the cluster yet.
    unread: Range<Timestamp>,
    /// Whether the runner has had no gap since its start, so that any report is fresh.
    is_unbroken: bool,
}

impl WakeWatch {
    /// Makes a stuck or overdue step pending while it may rest on what was known before a gap.
    pub(super) fn hold(&mut self, run: &RunModel, mut needs: RunNeeds, now: Timestamp) -> RunNeeds {
        let stuck = needs
            .needs
            .iter_mut()
            .find(|it| it.event == NotifyEvent::Stuck);
        let first_read = || now..now.plus(FIRST_READ);
        let last = self.0.entry(needs.run).or_insert_with(|| LastLook {
            at: now,
            unread: stuck.as_ref().map_or_default(|_| first_read()),
            is_unbroken: true,
        });
        if now.since(last.at) >= GAP {
            (last.unread, last.is_unbroken) = (first_read(), false);
        }
        last.at = now;
        let has_read = last.is_unbroken && !run.progress.is_empty();
        if let Some(need) = stuck.filter(|_| last.unread.contains(&now) && !has_read) {
            need.due_at = needs.now.plus(FIRST_READ);
        }
        needs
    }

    /// Forgets the other runs.
    pub(super) fn retain(&mut self, is_open: impl Fn(RunId) -> bool) {
        self.0.retain(|run, _| is_open(*run));
    }
}
