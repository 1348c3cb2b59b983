//! Tells when a rollout is held: something is in its way, and no node is under way. The run then
//! comes to rest, so that the health checks can repair the cluster.

use std::time::Duration;

use windlass_common::card::minutes;
use windlass_engine::Timestamp;

/// Operators take a few minutes to settle after a node's return.
pub(crate) const HELD_AFTER: Duration = minutes(5);

#[derive(Default)]
pub(crate) struct HoldTimer {
    since: Option<Timestamp>,
    has_expired: bool,
}

impl HoldTimer {
    pub(crate) fn note(&mut self, stands_still: bool, now: Timestamp) {
        self.since = stands_still.then(|| self.since.unwrap_or(now));
        self.has_expired = self.since.is_some_and(|it| now.since(it) >= HELD_AFTER);
    }

    pub(crate) fn is_held(&self) -> bool {
        self.has_expired
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn only_five_minutes_without_a_break_hold_a_rollout() {
        let mut timer = HoldTimer::default();
        for (minute, stands_still, is_held) in [
            (0, true, false),
            (4, false, false),
            (6, true, false),
            (10, true, false),
            (11, true, true),
            (12, false, false),
        ] {
            timer.note(stands_still, at(minute));
            assert_eq!(timer.is_held(), is_held, "minute {minute}");
        }
    }
}
