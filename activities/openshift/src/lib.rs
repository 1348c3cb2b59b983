//! The parts of an OpenShift cluster that several subjects read or change, and the [`preflight`].
//!
//! This is the seam between the subjects. What two of them need lives here, so that neither imports
//! the other.

pub mod accounts;
pub mod admin_ack;
pub mod alerts;
pub mod backup;
pub mod brake;
pub mod channel;
pub mod cordon;
pub mod credentials;
pub mod deadline;
pub mod enforce_pause;
pub mod estimate;
pub mod evict;
pub mod graph;
pub mod guard;
pub mod health;
mod held;
pub mod hooks;
pub mod hosts;
pub mod image_mode;
pub mod machine_health;
pub mod max_unavailable;
pub mod mirrored;
pub mod node_health;
pub mod operator_limit;
pub mod pause;
pub mod pending;
pub mod pool;
pub mod preflight;
pub mod premises;
pub mod recheck;
pub mod registry;
pub mod rendering;
pub mod return_pool;
pub mod rhel;
pub mod round;
pub mod settle_pool;
pub mod storage;
pub mod tenants;
pub mod verify;
pub mod wave;
pub mod workloads;
