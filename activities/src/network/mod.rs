//! The network plugin that connects a cluster's pods, and its exchange for another one: what stands in the way, the nodes prepared, the
//! plugin switched, every node told to reboot once, and what is left over removed.
//!
//! In the order of a migration: [`check`], [`tunnels`], [`backup`], [`policies`], [`operator`], [`prepared`], [`switch`], [`reboot`], [`stranded`], [`egress`], [`remove`]. Of one that somebody else began: [`infer`].
//! The migration that the network operator drives itself: [`live`].

pub mod backup;
pub mod check;
pub mod egress;
pub mod infer;
pub mod live;
mod machines;
pub mod operator;
mod plugin;
pub mod policies;
pub mod prepared;
mod rbac;
pub mod reboot;
pub mod remove;
pub mod settings;
pub mod stranded;
pub mod switch;
pub mod tunnels;

pub use plugin::NetworkPlugin;

pub use rbac::narrowed;

/// The name of both network objects.
const CLUSTER: &str = "cluster";
