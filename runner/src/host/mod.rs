//! The machine that this process runs on.

pub(crate) mod identity;
pub mod local_time;
pub(crate) mod processes;
pub(crate) mod simulated;
pub(crate) mod zone_rules;
