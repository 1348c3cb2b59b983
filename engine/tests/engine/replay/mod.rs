//! Replay: results, mismatch messages and determinism.

mod leads;
mod live;
mod mismatches;
mod property;
mod support;
