//! Export and import of histories.

mod formats;
mod import;
mod redaction;
mod support;
mod tamper;
