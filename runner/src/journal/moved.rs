//! The event that ends a run in the journal that it was moved from. No worker of any version
//! continues an ended run.

use windlass_engine::journal::JournalId;
use windlass_engine::{Event, OpenRun, RunEnd};

const MOVED: &str = "moved to journal ";

pub(crate) fn moved_event(journal: JournalId, place: &str, by: &str) -> Event {
    Event::RunCancelled {
        error: format!("{MOVED}{journal} at {place} by {by}"),
    }
}

/// The journal in which the run continues.
pub(crate) fn moved_to(run: &OpenRun) -> Option<JournalId> {
    let Some(RunEnd::Cancelled(error)) = &run.ended else {
        return None;
    };
    error.strip_prefix(MOVED)?.split(' ').next()?.parse().ok()
}
