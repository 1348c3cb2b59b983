//! Replay: results, mismatch messages and determinism.

mod earlier_builds;
mod leads;
mod live;
mod mismatches;
mod support;
