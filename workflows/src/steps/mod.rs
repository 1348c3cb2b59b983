//! Steps that several procedures share, named as in the manual.

pub(crate) mod accounts;
pub(crate) mod backup;
pub(crate) mod control_plane;
mod deadlines;
mod enforce_pause;
pub(crate) mod forecast;
pub(crate) mod gitops;
pub(crate) mod guard;
pub(crate) mod health_checks;
pub(crate) mod layered;
pub(crate) mod mirror;
pub(crate) mod new_pools;
pub(crate) mod nodes;
pub(crate) mod operators;
pub(crate) mod pool_gate;
pub(crate) mod pools;
pub(crate) mod prepull;
pub(crate) mod rhel;
pub(crate) mod rollout;
mod rounds;
pub(crate) mod safeguards;
mod unplanned_pools;
pub(crate) mod update;
