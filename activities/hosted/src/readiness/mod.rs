//! The checks before a hosted cluster is updated, restarted or gets a new pool. Each is a pure
//! function of facts that are read once.

pub(crate) mod cluster;
pub(crate) mod facts;
pub(crate) mod management;
pub(crate) mod pools;
mod restart;

pub use restart::{CheckHostedRestart, RestartFindings};
