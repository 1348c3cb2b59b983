//! The error of writing an export.

use std::io;

use crate::journal::JournalError;

/// Why an export could not be written.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// Writing to the destination failed.
    #[error("writing the export failed: {0}")]
    Write(#[from] io::Error),
    /// The journal could not be read.
    #[error(transparent)]
    Journal(JournalError),
    /// A secret can't be removed.
    #[error("event {seq} can't be redacted: {detail}")]
    Unredactable {
        /// The event's sequence number.
        seq: u64,
        /// Why redaction failed.
        detail: String,
    },
    /// An event can't be written verbatim on one line.
    #[error("event {seq} can't be exported: {detail}")]
    Unwritable {
        /// The event's sequence number.
        seq: u64,
        /// The problem with the event.
        detail: String,
    },
    /// The requested redaction is invalid.
    #[error("can't redact {0}")]
    Redaction(String),
}
