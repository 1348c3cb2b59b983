//! How a run has ended. Two endings need no workflow: it has moved to another journal, or was
//! abandoned. No worker of any version continues an ended run.

use windlass_engine::journal::JournalId;
use windlass_engine::{Event, OpenRun, RunEnd};

const MOVED: &str = "moved to journal ";
const ABANDONED: &str = "abandoned by ";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EndCause {
    Completed,
    Failed,
    Cancelled,
    /// Nothing was reverted.
    Abandoned,
    /// It goes on in another journal.
    Moved,
}

impl EndCause {
    /// `None` while the run is open.
    pub fn of(run: &OpenRun) -> Option<Self> {
        Some(match run.ended.as_ref()? {
            RunEnd::Completed(_) => Self::Completed,
            RunEnd::Failed(_) => Self::Failed,
            RunEnd::Cancelled(error) if error.starts_with(MOVED) => Self::Moved,
            RunEnd::Cancelled(error) if error.starts_with(ABANDONED) => Self::Abandoned,
            RunEnd::Cancelled(_) => Self::Cancelled,
        })
    }
}

pub(crate) fn abandoned_event(by: &str, reason: &str) -> Event {
    Event::RunCancelled {
        error: abandoned_error(by, reason),
    }
}

pub(crate) fn abandoned_error(by: &str, reason: &str) -> String {
    format!("{ABANDONED}{by}, without reverting anything: {reason}")
}

/// Whether an event is such an end. A replay stops before it, because no workflow asks for it.
pub fn is_imposed_end(event: &Event) -> bool {
    matches!(event, Event::RunCancelled { error }
        if error.starts_with(MOVED) || error.starts_with(ABANDONED))
}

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
    journal_in(error)
}

fn journal_in(error: &str) -> Option<JournalId> {
    error.strip_prefix(MOVED)?.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imposed_ends_are_read_as_released() {
        let journal: JournalId = "01900000-0000-7000-8000-000000000001".parse().unwrap();
        let error = format!("moved to journal {journal} at /a by ana");
        assert_eq!(journal_in(&error), Some(journal));
        let moved = moved_event(journal, "/a", "ana");
        assert_eq!(moved, Event::RunCancelled { error });
        assert!(abandoned_error("ana", "gone").starts_with("abandoned by ana"));
        assert!(is_imposed_end(&moved) && is_imposed_end(&abandoned_event("ana", "gone")));
    }
}
