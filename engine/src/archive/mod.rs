//! Exports histories to a verifiable file, and imports them into another journal.
//! Format: docs/dev/journal.md, "Export".

mod error;
mod format;
mod import;
mod read;
mod redact;
mod write;

pub use error::ExportError;
pub use format::{EXPORT_FORMAT, INDEXED_FORMAT};
pub use import::{ImportError, import_run};
pub use read::{Archive, Part, ReadError, read};
pub use redact::Redactor;
pub use write::{Export, Exported, export, export_indexed};
