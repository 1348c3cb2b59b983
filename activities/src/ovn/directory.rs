//! The directory of the databases on a node's disk: looked at, and moved aside; never deleted.

mod aside;
mod host;
mod look;
mod path;
mod pod;
mod ssh;
mod sweep;

pub use aside::{DirectoryMoved, MoveDirectoryAside};
pub use look::{DirectoryFound, LookAtDirectory};
pub use path::DatabaseDirectory;
pub use sweep::{HostPodsSwept, SweepHostPods};

use kube::Resource as _;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::Pod;

use self::host::Place;

/// How a node's disk is reached.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostAccess {
    /// A short-lived pod that is pinned to the node and mounts the directory above.
    Pod {
        /// Its image; it must have `ovsdb-tool`. The image of ovn-central has.
        image: String,
    },
    /// The system's `ssh`, which must not ask for anything.
    Ssh {
        /// Who logs in: `root`, `core`.
        user: String,
    },
}

impl HostAccess {
    /// The requests of a plan, with the command that changes something, if there is one.
    fn requests(&self, place: Place<'_>, act: &[&str]) -> Vec<String> {
        let Place { node, address, namespace, directory } = place;
        let act = (!act.is_empty()).then(|| act.join(" "));
        match self {
            Self::Pod { image } => {
                let pods = Pod::url_path(&(), Some(namespace.as_str()));
                let made =
                    format!("POST {pods} a pod of {image} on {node} that mounts {} and lives for minutes", directory.parent());
                let act = act.map(|act| format!("POST {pods}/…/exec on {node}, in words of the host: {act}"));
                [Some(made), act, Some(format!("DELETE {pods}/… with its uid"))].into_iter().flatten().collect()
            }
            Self::Ssh { user } => act.map(|act| format!("ssh {user}@{address} {act}")).into_iter().collect(),
        }
    }
}
