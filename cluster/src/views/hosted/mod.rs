//! The objects of hosted control planes (HyperShift) on a management cluster.

mod agent;
mod delays;
mod etcd;
mod hosted_cluster;
mod machine;
mod node_pool;
mod velero;

pub use agent::*;
pub use delays::*;
pub use etcd::*;
pub use hosted_cluster::*;
pub use machine::*;
pub use node_pool::*;
pub use velero::*;
