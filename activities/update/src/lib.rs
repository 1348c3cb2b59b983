//! OpenShift updates.
//!
//! [`target`] chooses a release, [`control_plane`] requests each hop, [`canary`] and [`round`] update
//! the workers, and [`verify`] checks the result. [`watch`] follows an update that others make.
//! Pools, channels and the update graph are in [`windlass_openshift`], since other subjects use them.

pub mod accounts;
pub mod canary;
pub mod control_plane;
pub mod credentials;
pub mod estimate;
pub mod gitops;
pub mod goal;
pub mod inventory;
pub mod new_pools;
pub mod new_target;
pub mod path;
pub mod prepull;
pub mod rhel;
pub mod round;
pub mod target;
pub mod verify;
pub mod watch;
pub mod withdraw;

#[cfg(test)]
mod tests;
