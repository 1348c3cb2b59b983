//! Renders plans and checks. Runs are described by `windlass_runner::report`.

pub(crate) mod check;
pub(crate) mod essentials;
pub(crate) mod event;
pub(crate) mod leftovers;
pub(crate) mod markdown;
pub(crate) mod plan;
pub(crate) mod preflight;
pub(crate) mod step_table;
pub(crate) mod unasked;
