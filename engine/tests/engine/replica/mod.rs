//! The second place for every record: what reaches it, what it claims, and what a worker waits for.

mod barrier;
mod chunks;
mod directory;
mod follower;
mod harness;
