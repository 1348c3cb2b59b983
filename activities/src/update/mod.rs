//! OpenShift updates.
//!
//! In the order of an EUS-to-EUS update: [`path`] pins both hops along the update [`graph`],
//! [`channel`] selects the channel, [`machine_health`] and [`pool`] pause remediation and workers,
//! [`control_plane`] requests each hop, [`admin_ack`] records acknowledgements between the hops,
//! and [`verify`] checks the result.

pub mod accounts;
pub mod admin_ack;
pub mod canary;
pub mod channel;
pub mod control_plane;
pub mod credentials;
pub mod deadline;
pub mod enforce_pause;
pub mod estimate;
pub mod gitops;
pub mod goal;
pub mod graph;
pub mod guard;
pub mod health;
pub(crate) mod image_mode;
pub mod inventory;
pub mod machine_health;
pub mod max_unavailable;
pub mod mirrored;
pub mod new_pools;
pub mod new_target;
pub mod node_health;
pub mod path;
pub mod pending;
pub mod pool;
pub mod prepull;
pub mod release;
pub mod rendering;
pub mod return_pool;
pub mod rhel;
pub mod round;
pub mod target;
pub mod verify;
pub mod withdraw;

#[cfg(test)]
mod tests;
