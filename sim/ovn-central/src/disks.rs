//! The nodes' disks: a folder on this machine for each node's root directory.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use serde_json::Value;
use tempfile::TempDir;
use windlass_sim_common::world::json::text;
use windlass_sim_common::world::shape::ovn_central::KubeOvnShape;

/// The disks of all nodes; removed with the simulated cluster.
#[derive(Debug)]
pub(crate) struct Disks {
    root: TempDir,
    /// The parent of the database directory, relative to the root. Every node has it: ovs-ovn keeps
    /// its files there.
    parent: PathBuf,
    read_only_etc: bool,
}

/// An absolute path without its root; `None` if it could escape the disk.
fn relative(path: &str) -> Option<&Path> {
    Path::new(path)
        .strip_prefix("/")
        .ok()
        .filter(|rest| rest.components().all(|part| matches!(part, Component::Normal(_))))
}

impl Disks {
    pub(crate) fn new(shape: &KubeOvnShape) -> io::Result<Self> {
        let KubeOvnShape { directory, read_only_etc, .. } = shape;
        let writable =
            relative(directory).filter(|path| !(*read_only_etc && path.starts_with("etc")));
        let Some(parent) = writable.and_then(Path::parent) else {
            return Err(io::Error::other(format!(
                "kube_ovn.directory {directory:?} is not a writable absolute path"
            )));
        };
        // Real servers put sockets under it, and socket paths must be short.
        let root = tempfile::Builder::new().prefix("ws-").tempdir()?;
        Ok(Self { root, parent: parent.to_owned(), read_only_etc: *read_only_etc })
    }

    /// Maps a node path to a local one; `None` if it is not on a writable part of the disk.
    pub(crate) fn on_host(&self, node: &str, path: &str) -> Option<PathBuf> {
        let rest =
            relative(path).filter(|rest| !(self.read_only_etc && rest.starts_with("etc")))?;
        let home = self.root.path().join(relative(&format!("/{node}"))?);
        fs::create_dir_all(home.join(&self.parent)).ok()?;
        Some(home.join(rest))
    }

    /// Prepares a pod's host paths as its kubelet does; returns whether all of them can be mounted.
    pub(crate) fn mount(&self, pod: &Value) -> bool {
        let mut paths = pod["spec"]["volumes"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|volume| volume.get("hostPath"));
        paths.all(|source| {
            self.on_host(text(pod, "/spec/nodeName"), text(source, "/path")).is_some_and(|path| {
                match text(source, "/type") {
                    "Directory" => path.is_dir(),
                    "DirectoryOrCreate" => fs::create_dir_all(path).is_ok(),
                    _ => true,
                }
            })
        })
    }

    /// Maps a container path to a local one; `None` if no mount covers it.
    pub(crate) fn in_pod(&self, pod: &Value, container: &str, path: &str) -> Option<PathBuf> {
        let containers = pod["spec"]["containers"].as_array()?;
        let container = containers.iter().find(|c| c["name"] == container)?;
        let mounts = container["volumeMounts"].as_array()?.iter();
        let below = mounts.filter_map(|mount| {
            let at = text(mount, "/mountPath");
            Some((at.len(), Path::new(path).strip_prefix(at).ok()?, text(mount, "/name")))
        });
        let (_, rest, volume) = below.max_by_key(|(length, ..)| *length)?;
        let volume = pod["spec"]["volumes"].as_array()?.iter().find(|v| v["name"] == volume)?;
        let host = Path::new(text(volume, "/hostPath/path")).join(rest);
        self.on_host(text(pod, "/spec/nodeName"), host.to_str()?.trim_end_matches('/'))
    }
}
