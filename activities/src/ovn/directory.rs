//! The directory of the databases on a node's disk: looked at, and moved aside; never deleted.

mod aside;
mod host;
mod inspect;
mod location;
mod path;
mod pod;
mod ssh;
mod sweep;

pub use aside::{DirectoryMoved, MoveDirectoryAside};
pub use inspect::{DirectoryFound, LookAtDirectory};
pub use path::DatabaseDirectory;
pub use sweep::{HostPodsSwept, SweepHostPods};
