//! Volumes and container file systems, as temporary directories with a capacity.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;
use tempfile::TempDir;
use windlass_sim_common::machine_daemon::frame;
use windlass_sim_common::quantity::quantity;
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::PERSISTENTVOLUMECLAIMS;
use windlass_sim_common::world::json::{namespace, text};
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::objects::{named, version_in};

/// The room that a node has for a pod's own files.
const NODE_DISK_BYTES: u64 = 100 << 30;
const BLOCK_BYTES: u64 = 4096;

/// The files in the Secrets and ConfigMaps that etcd pods mount.
const CERTIFICATES: [(&str, &[&str]); 4] = [
    ("etcd-peer-tls", &["peer.crt", "peer.key"]),
    ("etcd-server-tls", &["server.crt", "server.key"]),
    ("etcd-client-tls", &["etcd-client.crt", "etcd-client.key"]),
    ("etcd-ca", &["ca.crt"]),
];

/// A copy of a volume's files.
#[derive(Clone, Debug)]
pub struct VolumeImage(Arc<Vec<(PathBuf, Vec<u8>)>>);

impl VolumeImage {
    pub(super) fn of(root: &Path) -> io::Result<Self> {
        let read = |path: PathBuf| fs::read(root.join(&path)).map(|bytes| (path, bytes));
        let files = tree(root)?.into_iter().filter(|path| root.join(path).is_file());
        Ok(Self(Arc::new(files.map(read).collect::<io::Result<_>>()?)))
    }

    pub(super) fn unpack(&self, root: &Path) -> io::Result<()> {
        let mut files = self.0.iter();
        files.try_for_each(|(path, bytes)| write_file(&root.join(path), bytes))
    }

    pub fn bytes(&self) -> u64 {
        self.0.iter().map(|(_, bytes)| frame::weight(bytes)).sum()
    }
}

/// Writes a file, creating its directory.
pub(super) fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, bytes)
}

/// Everything below a directory, relative to it and sorted.
pub(super) fn tree(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = vec![];
    for entry in fs::read_dir(root)? {
        let entry = entry?;
        let name = PathBuf::from(entry.file_name());
        if entry.file_type()?.is_dir() {
            found.extend(tree(&entry.path())?.iter().map(|below| name.join(below)));
        }
        found.push(name);
    }
    found.sort_unstable();
    Ok(found)
}

/// The bytes that a file or directory takes on its disk.
pub(super) fn usage(path: &Path) -> io::Result<u64> {
    let metadata = fs::metadata(path)?;
    if metadata.is_dir() {
        // A running etcd removes temporary files at any time.
        let below = fs::read_dir(path)?.flatten();
        let bytes: u64 = below.filter_map(|entry| usage(&entry.path()).ok()).sum();
        return Ok(BLOCK_BYTES + bytes);
    }
    let mut head = vec![];
    let mut file = fs::File::open(path)?.take(frame::HEADER_BYTES as u64);
    file.read_to_end(&mut head)?;
    let bytes = frame::weight(&head).max(metadata.len());
    Ok(bytes.next_multiple_of(BLOCK_BYTES))
}

/// A file system mounted in a container.
#[derive(Clone, Debug)]
pub(super) struct ContainerMount {
    pub(super) at: String,
    pub(super) root: PathBuf,
    pub(super) capacity: u64,
    pub(super) writable: bool,
    /// The claim of a persistent volume.
    pub(super) claim: Option<String>,
}

impl ContainerMount {
    pub(super) fn free(&self) -> io::Result<u64> {
        Ok(self.capacity.saturating_sub(usage(&self.root)?))
    }
}

/// A path in a container, and where it is on this machine.
#[derive(Clone, Debug)]
pub(super) struct MountedPath {
    pub(super) shown: String,
    pub(super) local: PathBuf,
    pub(super) mount: ContainerMount,
}

impl MountedPath {
    /// Fails unless this many bytes can be written here.
    pub(super) fn admit(&self, bytes: u64) -> io::Result<()> {
        if !self.mount.writable {
            Err(io::ErrorKind::ReadOnlyFilesystem.into())
        } else if bytes > 0 && bytes > self.mount.free()? {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }
}

/// What a container sees.
#[derive(Clone, Debug)]
pub(super) struct ContainerFiles {
    /// The version of the etcd tools, if its image has them.
    pub(super) tools: Option<EtcdVersion>,
    root: ContainerMount,
    mounts: Vec<ContainerMount>,
}

impl ContainerFiles {
    /// Maps a path. It cannot leave the container, since `..` is resolved here and nothing creates
    /// links.
    pub(super) fn find(&self, shown: &str) -> MountedPath {
        let mut path = PathBuf::from("/");
        for part in shown.split('/').filter(|part| !matches!(*part, "" | ".")) {
            if part == ".." {
                path.pop();
            } else {
                path.push(part);
            }
        }
        let covering = self.mounts.iter().filter(|m| path.starts_with(&m.at));
        let mount = covering.max_by_key(|m| m.at.len()).unwrap_or(&self.root);
        let mut local = mount.root.clone();
        local.extend(path.iter().skip(Path::new(&mount.at).iter().count()));
        MountedPath { shown: shown.to_owned(), local, mount: mount.clone() }
    }
}

/// The disks of one control plane, removed on drop.
#[derive(Debug)]
pub(super) struct EtcdDisks {
    store: Store,
    root: TempDir,
}

impl EtcdDisks {
    pub(super) fn new(store: Store) -> io::Result<Self> {
        let root = tempfile::Builder::new().prefix("ws-etcd-").tempdir()?;
        Ok(Self { store, root })
    }

    /// The directory of an object, by its uid: a new claim of the same name is empty.
    fn directory(&self, object: &Value) -> PathBuf {
        let digest = blake3::hash(text(object, "/metadata/uid").as_bytes());
        self.root.path().join(&digest.to_hex()[..16])
    }

    /// A claim's volume, as mounted at `/var/lib`.
    pub(super) fn volume(&self, ns: &str, claim: &str) -> io::Result<ContainerMount> {
        let object = self.store.get(&PERSISTENTVOLUMECLAIMS, Some(ns), claim);
        let object =
            object.ok_or_else(|| io::Error::other(format!("claim {ns}/{claim} does not exist")))?;
        let root = self.directory(&object);
        fs::create_dir_all(&root)?;
        Ok(ContainerMount {
            at: "/var/lib".to_owned(),
            root,
            capacity: requested_bytes(&object)?,
            writable: true,
            claim: Some(claim.to_owned()),
        })
    }

    /// A container's file systems. `version` overrides that of an etcd image.
    pub(super) fn container(
        &self,
        pod: &Value,
        container: &Value,
        version: Option<EtcdVersion>,
    ) -> io::Result<ContainerFiles> {
        let tools = version_in(text(container, "/image")).map(|own| version.unwrap_or(own));
        let own = blake3::hash(text(container, "/name").as_bytes());
        let root = ContainerMount {
            at: "/".to_owned(),
            root: self.directory(pod).join(&own.to_hex()[..16]),
            capacity: NODE_DISK_BYTES,
            writable: container["securityContext"]["readOnlyRootFilesystem"] != true,
            claim: None,
        };
        if !root.root.exists() {
            install(&root.root, tools)?;
        }
        let wanted = container["volumeMounts"].as_array().into_iter().flatten();
        let mounts = wanted.map(|mount| self.mount(pod, mount));
        Ok(ContainerFiles { tools, root, mounts: mounts.collect::<io::Result<_>>()? })
    }

    fn mount(&self, pod: &Value, mount: &Value) -> io::Result<ContainerMount> {
        let name = text(mount, "/name");
        let source = named(&pod["spec"]["volumes"], name)
            .ok_or_else(|| io::Error::other(format!("the pod has no volume {name}")))?;
        let at = text(mount, "/mountPath").to_owned();
        let writable = mount["readOnly"] != true;
        if let Some(claim) = source["persistentVolumeClaim"]["claimName"].as_str() {
            let volume = self.volume(namespace(pod), claim)?;
            return Ok(ContainerMount { at, writable, ..volume });
        }
        let own = blake3::hash(format!("volume {name}").as_bytes());
        let root = self.directory(pod).join(&own.to_hex()[..16]);
        if !root.exists() {
            fs::create_dir_all(&root)?;
            let object = [text(source, "/secret/secretName"), text(source, "/configMap/name")];
            let known = CERTIFICATES.iter().filter(|(of, _)| object.contains(of));
            for file in known.flat_map(|(_, files)| *files) {
                fs::write(root.join(file), "simulated\n")?;
            }
        }
        Ok(ContainerMount {
            at,
            root,
            capacity: NODE_DISK_BYTES,
            writable: writable && source["emptyDir"].is_object(),
            claim: None,
        })
    }
}

/// Unpacks an image. Its programs are empty files, there to be found.
fn install(root: &Path, tools: Option<EtcdVersion>) -> io::Result<()> {
    fs::create_dir_all(root.join("tmp"))?;
    fs::create_dir_all(root.join("var/lib"))?;
    let programs: &[&str] = match tools {
        None => &[],
        Some(version) if version.has_etcdutl() => &["etcd", "etcdctl", "etcdutl"],
        Some(_) => &["etcd", "etcdctl"],
    };
    let mut programs = programs.iter();
    programs.try_for_each(|program| write_file(&root.join("usr/bin").join(program), b""))
}

/// The bytes that a PersistentVolumeClaim requests.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a quantity is not negative, and the cast saturates"
)]
fn requested_bytes(claim: &Value) -> io::Result<u64> {
    let size = &claim["spec"]["resources"]["requests"]["storage"];
    let invalid = || io::Error::other(format!("the claim's size {size} is not a valid quantity"));
    quantity(size).map(|bytes| bytes as u64).ok_or_else(invalid)
}

/// The message of the C library.
pub(super) fn strerror(error: &io::Error) -> String {
    let known = [
        (io::ErrorKind::StorageFull, "No space left on device"),
        (io::ErrorKind::ReadOnlyFilesystem, "Read-only file system"),
        (io::ErrorKind::ResourceBusy, "Device or resource busy"),
    ];
    let own = error.to_string();
    let found = known.iter().find(|(kind, _)| *kind == error.kind());
    let plain = own.split(" (os error").next().unwrap_or_default();
    found.map_or(plain, |(_, text)| text).to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_claim_has_the_size_that_it_requests() {
        let bytes = |size: &str| {
            let claim = json!({ "spec": { "resources": { "requests": { "storage": size } } } });
            requested_bytes(&claim).ok()
        };
        assert_eq!(bytes("8G"), Some(8_000_000_000));
        assert_eq!(bytes("1.5Gi"), Some(3 << 29));
        assert_eq!(bytes("8GB"), None);
    }
}
