//! The objects of hosted control planes (HyperShift) on a management cluster.

mod hosted_cluster;
mod node_pool;

pub use hosted_cluster::*;
pub use node_pool::*;
