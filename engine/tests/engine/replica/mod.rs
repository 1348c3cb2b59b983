//! Replication: delivery, guarantees and the worker's barrier.

mod barrier;
mod chunks;
mod directory;
mod follower;
mod harness;
