//! Finds the windows of a plan's steps.

use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::{ActivityError, Timestamp};

/// A step may fit a window, but not after its checks. The run would then miss each window in turn.
#[derive(Default)]
pub(super) struct WindowFinder {
    /// The last step that was placed, and when its checks began.
    last: Option<(String, Timestamp)>,
    /// How long the checks took in each window that it has missed.
    missed_after_seconds: Vec<u64>,
}

impl WindowFinder {
    pub(super) fn note_miss(&mut self, now: Timestamp) {
        if let Some((_, began)) = &self.last {
            self.missed_after_seconds.push(now.since(*began).as_secs());
        }
    }

    pub(super) fn place(
        &mut self,
        find: &FindWindow,
        now: Timestamp,
    ) -> Result<Placement, ActivityError> {
        if self.last.as_ref().is_none_or(|(step, _)| *step != find.step) {
            self.missed_after_seconds.clear();
        }
        // In the first window that it missed, other steps may have come before its checks.
        let misses = &self.missed_after_seconds;
        if let Some(checks) = misses.iter().min()
            && misses.len() > 1
        {
            let with_checks =
                FindWindow { need_seconds: find.need_seconds + checks, ..find.clone() };
            with_checks.place(now)?;
        }
        let placement = find.place(now)?;
        self.last = Some((find.step.clone(), placement.begin_at));
        Ok(placement)
    }
}
