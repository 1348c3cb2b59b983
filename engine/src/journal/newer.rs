//! Knowing the journal of a newer windlass before anything in it is touched: not its lock, not its store.

use std::path::Path;

use super::JournalError;
use super::frame;
use super::log::Tail;
use super::segment;

/// Refuses a journal that a newer windlass wrote; one that is not there is not. Takes no lock and changes nothing.
///
/// Looks at the format of each segment and at the records of the last one: what a newer windlass wrote last stands there.
/// Damage is not its business.
///
/// # Errors
/// [`JournalError::NewerFormat`], [`JournalError::NewerRecord`] or [`JournalError::UnknownEvent`].
pub fn refuse_newer(dir: &Path) -> Result<(), JournalError> {
    read_unless_newer(dir).map(drop)
}

/// As [`refuse_newer`], and keeps what it read of the last segment, so that opening the log need not read it again.
pub(super) fn read_unless_newer(dir: &Path) -> Result<Option<Tail>, JournalError> {
    let log_dir = dir.join("log");
    segment::refuse_newer(&log_dir)?;
    let Some(last) = segment::list(&log_dir)?.pop() else { return Ok(None) };
    let mut known: Vec<Vec<u8>> = Vec::new();
    let tail = Tail::read_with(log_dir, last, |scan| {
        let payload = scan.payload();
        // One of each kind tells of all; decoding every record would cost as much as replaying it.
        if !known.iter().any(|kind| payload.starts_with(kind)) {
            match scan.record() {
                Ok(_) => known.extend(frame::opening(payload).map(<[u8]>::to_vec)),
                Err(error @ JournalError::UnknownEvent { .. }) => return Err(error),
                Err(_) => {}
            }
        }
        Ok(())
    });
    match tail {
        Err(
            error @ (JournalError::NewerFormat { .. } | JournalError::NewerRecord { .. } | JournalError::UnknownEvent { .. }),
        ) => Err(error),
        // Damage is left to whoever opens the journal.
        tail => Ok(tail.ok()),
    }
}
