//! Network plugin migration: check for blockers, prepare the nodes, switch the plugin, reboot each
//! node once, and clean up.
//!
//! In migration order: [`check`], [`tunnels`], [`backup`], [`policies`], [`operator`],
//! [`prepared`], [`switch`], [`reboot`], [`stranded`], [`egress`], [`remove`]. For an externally
//! started migration: [`infer`]. For the operator-driven one: [`live`].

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
