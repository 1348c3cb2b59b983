//! The values beside the log, in a directory or in etcd. docs/dev/journal.md lists them.

mod directory;
mod document;
mod etcd;
mod store;
#[cfg(test)]
mod tests;

pub use document::{Document, Found, Revision};
pub use store::Documents;
