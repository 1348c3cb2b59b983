//! The error of writing an export.

use std::io;

use crate::journal::JournalError;

/// Why an export could not be written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The place that it goes to did not take it.
    #[error("writing the export failed: {0}")]
    Write(#[from] io::Error),
    /// The journal could not be read.
    #[error(transparent)]
    Journal(JournalError),
    /// A value that must not stand in it can't be taken out.
    #[error("event {seq} can't be redacted: {detail}")]
    Unredactable {
        /// The event.
        seq: u64,
        /// What stands in the way.
        detail: String,
    },
    /// An event that does not fit on a line as it stands.
    #[error("event {seq} can't be exported: {detail}")]
    Unwritable {
        /// The event.
        seq: u64,
        /// What is wrong with it.
        detail: String,
    },
    /// A redaction was asked for that can't be.
    #[error("can't redact {0}")]
    Redaction(String),
}
