//! Detects a newer version's journal before touching anything, including its lock and store.

use std::path::Path;

use super::JournalError;
use super::frame;
use super::log::Tail;
use super::segment;

/// Refuses a journal written by a newer windlass; a missing one passes. Takes no lock and changes
/// nothing.
///
/// Checks each segment's format and the last segment's records, where a newer version's latest
/// writes would be. Ignores damage.
///
/// # Errors
/// [`JournalError::NewerFormat`], [`JournalError::NewerRecord`] or [`JournalError::UnknownEvent`].
pub fn refuse_newer(dir: &Path) -> Result<(), JournalError> {
    read_unless_newer(dir).map(drop)
}

/// As [`refuse_newer`], and keeps what it read of the last segment, so that opening the log need
/// not read it again.
pub(super) fn read_unless_newer(dir: &Path) -> Result<Option<Tail>, JournalError> {
    let log_dir = dir.join("log");
    segment::refuse_newer(&log_dir)?;
    let Some(last) = segment::list(&log_dir)?.pop() else {
        return Ok(None);
    };
    let mut known: Vec<Vec<u8>> = Vec::new();
    let tail = Tail::read_with(log_dir, last, |scan| {
        let payload = scan.payload();
        // One record per kind is enough; decoding all would cost as much as a replay.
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
            error @ (JournalError::NewerFormat { .. }
            | JournalError::NewerRecord { .. }
            | JournalError::UnknownEvent { .. }),
        ) => Err(error),
        // Damage is reported when the journal is opened.
        tail => Ok(tail.ok()),
    }
}
