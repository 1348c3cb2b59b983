//! Histories outside of their journal.

mod formats;
mod import;
mod redaction;
mod support;
mod tamper;
