//! Renders events, replay checks and leftovers. `windlass_history::report` has runs and plans.

pub(crate) mod check;
pub(crate) mod event;
pub(crate) mod leftovers;
