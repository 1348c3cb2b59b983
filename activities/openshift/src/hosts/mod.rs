//! Runs commands on the host of a node: through its machine-config daemon, or over SSH.

pub mod boots;
pub mod daemon;
pub mod host;
pub mod ssh;
