//! Replaces a node pool with a changed copy.

mod check;
mod design;
mod drain;
mod lifecycle;

pub use check::{CheckPoolReplacement, ReplacementFindings};
pub use design::{PoolChanges, successor_name};
pub use drain::DrainHostedNodes;
pub use lifecycle::{AwaitNodePoolGone, CreateNodePool, DeleteNodePool};
