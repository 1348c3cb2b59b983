//! The directory of the databases on a node's disk: looked at, and moved aside; never deleted.

mod aside;
mod host;
mod look;
mod path;
mod place;
mod pod;
mod ssh;
mod sweep;

pub use aside::{DirectoryMoved, MoveDirectoryAside};
pub use look::{DirectoryFound, LookAtDirectory};
pub use path::DatabaseDirectory;
pub use sweep::{HostPodsSwept, SweepHostPods};
