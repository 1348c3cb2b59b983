//! Everything that needs the simulator: `windlass sim`, `windlass rehearse` and their reports.
//!
//! A build without the feature `sim` has `absent.rs` in place of this module.

#[cfg(test)]
#[expect(dead_code, unused_imports, reason = "it is here for its tests")]
mod absent;
mod baseline;
mod cluster;
mod comparison;
pub(crate) mod dump;
mod fleet;
mod hosted_report;
mod kubeconfig;
mod person;
pub(crate) mod rehearse;
mod report;
mod reported;
mod rule;
#[cfg(test)]
mod search;
pub(crate) mod serve;
mod transcript;
mod workflows;

/// Whether this build has the simulator.
pub(crate) const IS_BUILT: bool = true;
