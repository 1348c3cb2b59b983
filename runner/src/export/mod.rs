//! Signed exports, which the command writes and the page offers: docs/dev/journal.md, "Export".

mod fleet;
mod key;
mod source;

pub use fleet::{ExportedRuns, read};
pub use key::SigningKey;
pub use source::{ExportParts, ExportSource, records_in, refused};
