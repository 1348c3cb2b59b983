//! Changes to the configuration of a hosted cluster's nodes. Each is written while the pools that it
//! would roll are paused, so that only an unpause rolls one.

mod changes;
mod check;
mod cluster;
mod manifests;
mod maps;
mod pool;
mod secrets;
pub(crate) mod spec;
#[cfg(test)]
mod tests;
mod work;

pub use changes::{ConfigChanges, NodeConfigMap};
pub use check::{CheckHostedConfig, ConfigFindings};
pub use cluster::{AwaitHostedConfig, CONFIG_TIME, ChangeHostedConfig};
pub use maps::CreateNodeConfigMap;
pub use pool::{AwaitPoolConfigValid, SetPoolConfig, TUNING_TIME};
pub use spec::SpecPatch;
pub(crate) use work::ConfigScope;
pub use work::{ConfigLists, ConfigWork, PoolConfig};
