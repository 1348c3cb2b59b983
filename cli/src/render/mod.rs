//! Renders plans, checks and rehearsals. Runs are described by `windlass_runner::report`.

pub(crate) mod check;
pub(crate) mod comparison;
pub(crate) mod essentials;
pub(crate) mod event;
mod hosted_rehearsal;
pub(crate) mod leftovers;
pub(crate) mod markdown;
pub(crate) mod plan;
pub(crate) mod preflight;
pub(crate) mod rehearsal;
