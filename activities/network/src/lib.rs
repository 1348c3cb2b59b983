//! Network plugin migration: check for blockers, prepare the nodes, switch the plugin, reboot each
//! node once, and clean up.
//!
//! In migration order: [`check`], [`fit`], [`tunnels`], [`backup`], [`policies`], [`operator`],
//! [`prepared`], [`switch`], [`reboot`], [`stranded`], [`egress`], [`remove`]. For an externally
//! started migration: [`infer`]. For the operator-driven one: [`live`].

pub mod backup;
pub mod check;
mod daemons;
pub mod egress;
pub mod fit;
pub mod goal;
pub mod infer;
pub mod live;
mod machines;
pub mod nodes;
pub mod operator;
mod plugin;
pub mod policies;
pub mod prepared;
mod rbac;
pub mod reboot;
pub mod recheck;
pub mod remove;
mod requested;
pub mod settings;
mod silent;
pub mod stranded;
pub mod switch;
pub mod tunnels;
pub mod withdraw;

use std::time::Duration;

use windlass_common::card::minutes;

pub use plugin::NetworkPlugin;

pub use rbac::{beyond_old_namespace, narrowed};

/// The name of both network objects.
const CLUSTER: &str = "cluster";

/// The operator applies a network change within a minute or two.
const OPERATOR_LIMIT: Duration = minutes(20);
