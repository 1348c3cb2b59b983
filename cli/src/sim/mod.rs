//! What needs the simulator: `windlass sim`, `windlass rehearse` and `--from`.
//!
//! A build without the feature `sim` has `absent.rs` in place of this module.

#[cfg(test)]
#[expect(dead_code, unused_imports, reason = "it is here for its tests")]
mod absent;
pub(crate) mod rehearse;
pub(crate) mod serve;

pub(crate) use windlass_rehearsal::sim::dump;

/// Whether this build has the simulator.
pub(crate) const IS_BUILT: bool = true;
