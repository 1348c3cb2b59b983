//! Tells whether the time that a run may use has changed.

use windlass_engine::context::ErasedCall;

use super::Run;
use crate::calendar::CALENDAR_SIGNAL;
use crate::stops::STOPS_SIGNAL;

/// How often people have changed a run's calendar, and the freezes of its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Revision {
    pub(super) calendar: usize,
    pub(super) freezes: usize,
}

impl Revision {
    /// Has the worker refuse a step after another change.
    pub(super) fn limit(self, call: ErasedCall) -> ErasedCall {
        call.unless_signalled(CALENDAR_SIGNAL, self.calendar)
            .unless_signalled(STOPS_SIGNAL, self.freezes)
    }
}

impl Run {
    pub(super) fn revision(&self) -> Revision {
        Revision { calendar: self.calendar_changes(), freezes: self.unread(STOPS_SIGNAL).len() }
    }

    /// Waits until the calendar or the freezes have changed. Use it only in a race with a command.
    pub(super) async fn revised(&self, seen: Revision) {
        let calendar = self.more_unread(CALENDAR_SIGNAL, seen.calendar);
        let freezes = self.more_unread(STOPS_SIGNAL, seen.freezes);
        self.race(calendar, freezes).await;
    }
}
