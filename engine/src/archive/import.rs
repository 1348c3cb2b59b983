//! Imports a run into a journal under its original id.

use std::ops::ControlFlow;

use crate::event::{Event, NewEvent, Record};
use crate::ids::RunId;
use crate::journal::{Journal, JournalError};

/// Keeps syncs few and the buffer within a few megabytes.
const EVENTS_IN_A_COMMIT: usize = 1_000;

/// Why an import failed.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// There are no records.
    #[error("the history is empty")]
    Empty,
    /// The records are not the history of one run from its start.
    #[error("run {run:#}, event {seq}: {detail}")]
    NoHistory {
        /// The run of the first record.
        run: RunId,
        /// The sequence number of the invalid record.
        seq: u64,
        /// The problem with that record.
        detail: String,
    },
    /// The journal has a different history for this run.
    #[error("run {run:#} is already in this journal, with a different event {seq}")]
    Differs {
        /// The conflicting run.
        run: RunId,
        /// The first sequence number that differs.
        seq: u64,
    },
    /// The journal returned an error.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// Appends a run's history with its original id, sequence numbers and times. Returns the number of
/// new events.
///
/// Events already in the journal must match; the rest are appended. If the journal has more,
/// nothing is appended. A crash leaves a prefix, which a second call completes.
pub fn import_run(journal: &mut dyn Journal, records: Vec<Record>) -> Result<usize, ImportError> {
    let run = check(&records)?;
    let known = known_part(journal, run, &records)?;
    let new: Vec<NewEvent> = records
        .into_iter()
        .skip(known)
        .map(|Record { run, seq, at, event, .. }| NewEvent { run, seq, at, event })
        .collect();
    for commit in new.chunks(EVENTS_IN_A_COMMIT) {
        journal.append(commit)?;
    }
    Ok(new.len())
}

/// Checks that the records are one run's gapless history from its start.
fn check(records: &[Record]) -> Result<RunId, ImportError> {
    let run = records.first().ok_or(ImportError::Empty)?.run;
    let wrong = |seq: u64, detail: String| Err(ImportError::NoHistory { run, seq, detail });
    let mut ended = false;
    for (seq, record) in (1..).zip(records) {
        if record.run != run {
            return wrong(seq, format!("it belongs to run {:#}", record.run));
        }
        if record.seq != seq {
            return wrong(seq, format!("found event {} instead", record.seq));
        }
        if (seq == 1) != matches!(record.event, Event::RunStarted { .. }) {
            return wrong(seq, "a history starts with RunStarted and has only one".to_owned());
        }
        if ended {
            return wrong(seq, "the run had already ended".to_owned());
        }
        ended = record.event.ends_run();
    }
    Ok(run)
}

/// How many of the records the journal has already.
fn known_part(
    journal: &mut dyn Journal,
    run: RunId,
    records: &[Record],
) -> Result<usize, ImportError> {
    let mut known = 0;
    let mut differs = None;
    journal.replay(run, &mut |ours| {
        // The journal may have more than `records`.
        let Some(theirs) = records.get(known) else {
            return ControlFlow::Break(());
        };
        if (ours.at, &ours.event) != (theirs.at, &theirs.event) {
            differs = Some(ours.seq);
            return ControlFlow::Break(());
        }
        known += 1;
        ControlFlow::Continue(())
    })?;
    differs.map_or(Ok(known), |seq| Err(ImportError::Differs { run, seq }))
}
