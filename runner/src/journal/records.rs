//! The form in which every kind of journal yields its records.

use windlass_engine::Record;
use windlass_engine::journal::JournalError;

/// Records, oldest first. An error ends them.
pub type JournalRecords = Box<dyn Iterator<Item = Result<Record, JournalError>> + Send>;
