//! Mirroring releases between registries.

mod real;
pub(crate) mod release;
