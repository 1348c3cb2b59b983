//! How a run has ended. Two endings need no workflow: it has moved to another journal, or was
//! abandoned. No worker of any version continues an ended run.

use windlass_engine::journal::JournalId;
use windlass_engine::{Event, OpenRun, Record, RunEnd};

use super::error::PLAIN_CANCEL;

const MOVED: &str = "moved to journal ";
const ABANDONED: &str = "abandoned by ";

/// What follows the word "cancelled". A workflow's notes are not the cause, so they go below it.
pub fn after_cancelled(error: &str) -> String {
    if error.is_empty() || error == PLAIN_CANCEL {
        String::new()
    } else if error.starts_with(MOVED) || error.starts_with(ABANDONED) {
        format!(": {error}")
    } else {
        format!("\n{error}")
    }
}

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

    pub fn of_history(history: &[Record]) -> Option<Self> {
        Self::of_owner(&OpenRun::fold(history)?)
    }

    /// As [`of`](Self::of), but a closed copy has the outcome that the run had in its owner's journal.
    pub fn of_owner(run: &OpenRun) -> Option<Self> {
        run.ended.as_ref().and_then(outcome_there).or(Self::of(run))
    }

    /// `None` if the run's work may go on in another journal.
    pub const fn outcome(self) -> Option<&'static str> {
        match self {
            Self::Completed => Some("completed"),
            Self::Failed => Some("failed"),
            Self::Cancelled | Self::Abandoned => Some("cancelled"),
            Self::Moved => None,
        }
    }
}

pub fn abandoned_event(by: &str, reason: &str) -> Event {
    Event::RunCancelled { error: abandoned_error(by, reason) }
}

pub fn abandoned_error(by: &str, reason: &str) -> String {
    format!("{ABANDONED}{by}, without reverting anything: {reason}")
}

/// Whether an event is such an end. A replay stops before it, because no workflow asks for it.
pub fn is_imposed_end(event: &Event) -> bool {
    matches!(event, Event::RunCancelled { error }
        if error.starts_with(MOVED) || error.starts_with(ABANDONED))
}

pub fn moved_event(journal: JournalId, place: &str, by: &str) -> Event {
    Event::RunCancelled { error: format!("{MOVED}{journal} at {place} by {by}") }
}

/// Closes the copy of a run that has ended in another journal. Earlier releases read it as a move.
pub fn ended_elsewhere_event(journal: &str, end: EndCause, owner: &str) -> Event {
    let outcome = end.outcome().unwrap_or("ended");
    Event::RunCancelled { error: format!("{MOVED}{journal} ({outcome} there) by {owner}") }
}

/// The outcome in such an end.
pub fn outcome_there(end: &RunEnd) -> Option<EndCause> {
    let RunEnd::Cancelled(error) = end else {
        return None;
    };
    let (_, rest) = error.strip_prefix(MOVED)?.split_once(' ')?;
    let (outcome, _) = rest.strip_prefix('(')?.split_once(" there) ")?;
    let mut known = [EndCause::Completed, EndCause::Failed, EndCause::Cancelled].into_iter();
    known.find(|end| end.outcome() == Some(outcome))
}

/// The journal in which the run continues.
pub fn moved_to(run: &OpenRun) -> Option<JournalId> {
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
    fn notes_do_not_read_as_the_cause_of_a_cancel() {
        assert_eq!(after_cancelled("cancelled"), "");
        assert_eq!(after_cancelled("Alerts: new"), "\nAlerts: new");
        assert_eq!(after_cancelled("abandoned by ana"), ": abandoned by ana");
    }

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

    #[test]
    fn a_closed_copy_is_a_move_with_an_outcome_that_no_name_can_forge() {
        let journal = "01900000-0000-7000-8000-000000000001";
        let forger = "bo (failed there) x";
        for (event, outcome) in [
            (
                ended_elsewhere_event(journal, EndCause::Completed, forger),
                Some(EndCause::Completed),
            ),
            (ended_elsewhere_event(journal, EndCause::Moved, forger), None),
            (moved_event(journal.parse().unwrap(), "/a", forger), None),
        ] {
            let error = serde_json::to_value(&event).unwrap()["RunCancelled"]["error"].clone();
            let error = error.as_str().unwrap();
            assert_eq!(journal_in(error), journal.parse().ok());
            assert_eq!(outcome_there(&RunEnd::Cancelled(error.to_owned())), outcome, "{error}");
        }
    }
}
