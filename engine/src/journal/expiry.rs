//! Which runs a prune deletes.

use std::collections::HashSet;

use crate::event::Event;
use crate::ids::RunId;
use crate::time::Timestamp;

/// Consumes records in order, and finds runs that ended before the cutoff and hold no temporary
/// change.
pub(super) struct Expiry {
    ended_before: Timestamp,
    ended: HashSet<RunId>,
    held: HashSet<(RunId, String)>,
}

impl Expiry {
    pub(super) fn new(ended_before: Timestamp) -> Self {
        Self { ended_before, ended: HashSet::new(), held: HashSet::new() }
    }

    /// Applies a record's header; a run's last one wins.
    pub(super) fn header(&mut self, run: RunId, at: Timestamp, ends_run: bool) {
        if ends_run && at < self.ended_before {
            self.ended.insert(run);
        } else {
            self.ended.remove(&run);
        }
    }

    /// Whether [`Expiry::event`] must see events of this name.
    pub(super) fn needs(kind: &[u8]) -> bool {
        matches!(kind, b"ChangeHeld" | b"ChangeGivenBack")
    }

    pub(super) fn event(&mut self, run: RunId, event: &Event) {
        if let Event::ChangeHeld { key, .. } = event {
            self.held.insert((run, key.clone()));
        } else if let Event::ChangeGivenBack { key, .. } = event {
            self.held.remove(&(run, key.clone()));
        }
    }

    pub(super) fn runs(mut self) -> HashSet<RunId> {
        for (run, _) in &self.held {
            self.ended.remove(run);
        }
        self.ended
    }
}
