//! OpenShift updates.
//!
//! [`target`] chooses a release, [`control_plane`] requests each hop, and [`canary`] tries it on
//! a few nodes. [`watch`] follows an update that others make. Pools, their rounds, the update graph
//! and the final checks are in [`windlass_openshift`], since other subjects use them.

pub mod blocking_pods;
pub mod canary;
pub mod config_change;
pub mod control_plane;
pub mod credentials;
pub mod gitops;
pub mod goal;
pub mod inventory;
pub mod new_pools;
pub mod new_target;
pub mod path;
pub mod prepull;
pub mod recheck;
pub mod rhel;
pub mod route;
pub mod target;
pub mod waiting_change;
pub mod watch;
pub mod withdraw;

#[cfg(test)]
mod tests;
