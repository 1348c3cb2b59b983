//! The directory that crosses an air gap. It has plain files with plain names, so any file system
//! can hold it. Whatever is read from it may be damaged or forged.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_cluster::Channel;
use windlass_cluster::text::hex;
use windlass_engine::ActivityError;
use windlass_engine::journal::{FileKind, replace_file};
use windlass_input::limits::{MIRROR_FILE, MIRROR_RELEASES};
use windlass_input::{InputError, decode};
use windlass_openshift::registry::{Digest, Image};

use crate::bad_source;

const FORMAT: u32 = 1;
const INDEX: &str = "index.json";
pub(crate) const GRAPH: &str = "graph.json";

/// Written last. It names no file, tag or component: those follow from a release's digest, which its
/// signature covers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DiskIndex {
    pub(crate) releases: Vec<Image>,
    /// If the releases are a path in this channel.
    pub(crate) channel: Option<Channel>,
    /// The GPG signatures of each release, in base64.
    pub(crate) signatures: BTreeMap<Digest, Vec<String>>,
    /// The manifest of the sigstore signature of each image that has one.
    pub(crate) sigstore: BTreeMap<Digest, Digest>,
}

#[derive(Clone, Debug)]
pub(crate) struct MirrorDisk(PathBuf);

impl MirrorDisk {
    pub(crate) fn at(dir: &str) -> Self {
        Self(dir.into())
    }

    pub(crate) fn file(&self, digest: &Digest) -> PathBuf {
        self.0.join("blobs/sha256").join(digest.hex())
    }

    /// `None` unless it is a regular file.
    pub(crate) fn size(&self, digest: &Digest) -> Option<u64> {
        let found = self.file(digest).symlink_metadata().ok();
        found.filter(std::fs::Metadata::is_file).map(|it| it.len())
    }

    /// A small file, verified.
    pub(crate) fn read(&self, digest: &Digest) -> Result<Vec<u8>, ActivityError> {
        let path = self.file(digest);
        let why = match read_small(&path) {
            Ok(bytes) if Digest::of(&bytes) == *digest => return Ok(bytes),
            Ok(_) => "is damaged".to_owned(),
            Err(error) => format!("can't be read: {error}"),
        };
        Err(bad_source(format!("{} {why}; {AGAIN}", path.display())))
    }

    pub(crate) fn index(&self) -> Result<DiskIndex, ActivityError> {
        let path = self.0.join(INDEX);
        let parsed = match read_small(&path) {
            Ok(bytes) => parse_index(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err("does not exist; mount the disk, or let the run with --to-disk finish"
                    .to_owned())
            }
            Err(error) => Err(format!("can't be read: {error}")),
        };
        parsed.map_err(|why| bad_source(format!("{} {why}", path.display())))
    }

    /// A new or unfinished disk has none.
    pub(crate) fn has_index(&self) -> bool {
        self.0.join(INDEX).symlink_metadata().is_ok()
    }

    pub(crate) fn create(&self) -> Result<(), ActivityError> {
        let blobs = self.0.join("blobs/sha256");
        std::fs::create_dir_all(&blobs).map_err(|error| unwritable(&blobs, &error))
    }

    /// Marks the disk as unfinished. It creates nothing, or a run that resumes without its disk would
    /// fill the file system of the mount point.
    pub(crate) fn open(&self) -> Result<(), ActivityError> {
        if !self.0.join("blobs/sha256").is_dir() {
            let dir = self.0.display();
            let message = format!("{dir} no longer has this run's files; mount the disk");
            return Err(ActivityError::permanent("no-disk", message));
        }
        remove(&self.0.join(INDEX))
    }

    /// Blocks for as long as the copy takes.
    pub(crate) fn store(&self, digest: &Digest, from: &Path) -> Result<(), ActivityError> {
        write_atomically(&self.file(digest), |file| {
            io::copy(&mut File::open(from)?, file).map(drop)
        })
    }

    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<(), ActivityError> {
        write_atomically(&self.0.join(name), |file| file.write_all(bytes))
    }

    pub(crate) fn seal(&self, index: &DiskIndex) -> Result<(), ActivityError> {
        let mut index = serde_json::json!(index);
        index["format"] = FORMAT.into();
        // An earlier attempt might have ended between renaming a blob and syncing its directory.
        let blobs = self.0.join("blobs/sha256");
        if let Err(error) = File::open(&blobs).and_then(|dir| dir.sync_all())
            // Some file systems can't sync a directory.
            && error.kind() != io::ErrorKind::InvalidInput
        {
            return Err(unwritable(&blobs, &error));
        }
        self.write(INDEX, format!("{index:#}\n").as_bytes())
    }

    /// Whether the file's hash is its name. Blocks for as long as reading takes.
    pub(crate) fn is_intact(&self, digest: &Digest) -> bool {
        let hash = || {
            let mut file = open_regular(&self.file(digest))?;
            // Read the medium, not what the kernel remembers of it. It is only advice.
            #[cfg(target_os = "linux")]
            let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
            let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
            let mut buffer = vec![0; 1 << 20];
            loop {
                match file.read(&mut buffer)? {
                    0 => return io::Result::Ok(hash.finish()),
                    count => hash.update(&buffer[..count]),
                }
            }
        };
        hash().is_ok_and(|found| hex(&found) == digest.hex())
    }
}

/// The remedy for a bad file behind the gap.
pub(crate) const AGAIN: &str = "run the command with --to-disk on this directory again, which \
     replaces only the bad files";

fn parse_index(bytes: &[u8]) -> Result<DiskIndex, String> {
    let invalid = |error: InputError| format!("is not an index of releases: {error}; {AGAIN}");
    let text = decode(bytes.to_vec()).map_err(invalid)?;
    let value: serde_json::Value = MIRROR_FILE.json(&text).map_err(invalid)?;
    if value["format"].as_u64().is_some_and(|it| it > FORMAT.into()) {
        return Err("was written by a newer windlass; use that one".to_owned());
    }
    let index: DiskIndex = MIRROR_FILE.json(&text).map_err(invalid)?;
    if !(1..=MIRROR_RELEASES).contains(&index.releases.len()) {
        return Err(format!("must name 1 to {MIRROR_RELEASES} releases"));
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if index.channel.iter().any(|channel| !channel.as_str().chars().all(is_plain)) {
        return Err("has an invalid channel".to_owned());
    }
    Ok(index)
}

/// A link could lead to any file of this machine, and a pipe would never end.
fn open_regular(path: &Path) -> io::Result<File> {
    if !path.symlink_metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    File::open(path)
}

fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    MIRROR_FILE.read_from(&mut open_regular(path)?)
}

/// The file appears whole or not at all.
fn write_atomically(
    path: &Path,
    produce: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<(), ActivityError> {
    replace_file(path, FileKind::Portable, produce).map_err(|error| unwritable(path, &error))
}

pub(crate) fn remove(path: &Path) -> Result<(), ActivityError> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(unwritable(path, &error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

pub(crate) fn unwritable(path: &Path, error: &io::Error) -> ActivityError {
    let message = format!("{} can't be written: {error}", path.display());
    ActivityError::permanent("unwritable", message)
}

/// The free bytes where this directory is or will be. Fails if it can't be written.
pub(crate) fn free_space(dir: &Path) -> Result<u64, String> {
    use rustix::fs::{Access, access, statvfs};
    let nearest = dir.ancestors().find(|path| path.exists());
    let nearest = nearest.unwrap_or(Path::new("."));
    let space = access(nearest, Access::WRITE_OK | Access::EXEC_OK).and_then(|()| statvfs(nearest));
    let why = match space {
        _ if !nearest.is_dir() => "it is not a directory".to_owned(),
        Ok(space) => return Ok(space.f_bavail.saturating_mul(space.f_frsize)),
        Err(error) => error.to_string(),
    };
    Err(format!("{} can't be written: {why}", nearest.display()))
}

/// Keeps long reads and writes off the worker's threads.
pub(crate) async fn unblocked<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ActivityError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| ActivityError::transient("interrupted", error.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_file_counts_only_if_it_is_regular_and_has_its_hash() {
        let dir = tempfile::tempdir().unwrap();
        let disk = MirrorDisk(dir.path().join("usb"));
        let digest = Digest::of(b"layer");
        let original = dir.path().join("original");
        std::fs::write(&original, "layer").unwrap();
        assert_eq!(disk.open().unwrap_err().code, "no-disk");
        assert!(!disk.0.exists());
        disk.create().unwrap();
        disk.store(&digest, &original).unwrap();
        assert!(disk.is_intact(&digest));
        assert_eq!(disk.read(&digest).unwrap(), b"layer");

        std::fs::write(disk.file(&digest), "lager").unwrap();
        assert!(!disk.is_intact(&digest));
        let error = disk.read(&digest).unwrap_err().message;
        assert!(error.contains(&format!("{} is damaged", digest.hex())));

        remove(&disk.file(&digest)).unwrap();
        std::os::unix::fs::symlink(&original, disk.file(&digest)).unwrap();
        assert!(!disk.is_intact(&digest) && disk.size(&digest).is_none());
        assert!(disk.read(&digest).is_err());
    }

    #[test]
    fn a_disk_has_an_index_only_while_it_is_finished() {
        let dir = tempfile::tempdir().unwrap();
        let disk = MirrorDisk(dir.path().to_owned());
        let image = format!("r.example.com/ocp@{}", Digest::of(b""));
        let index = DiskIndex { releases: vec![image.parse().unwrap()], ..DiskIndex::default() };
        disk.create().unwrap();
        disk.seal(&index).unwrap();
        assert_eq!(disk.index().unwrap(), index);
        disk.open().unwrap();
        assert!(disk.index().unwrap_err().message.contains("does not exist"));
    }

    #[test]
    fn an_index_can_name_no_path_and_no_argument() {
        let digest = Digest::of(b"");
        let good = json!({"format": 1, "releases": [format!("r.example.com/ocp@{digest}")],
            "signatures": {}, "sigstore": {}});
        assert!(parse_index(good.to_string().as_bytes()).is_ok());
        for (field, value) in [
            ("format", json!(2)),
            ("releases", json!([])),
            ("releases", json!(["r.example.com/ocp@sha256:../../x"])),
            ("releases", json!([format!("r.example.com/a=b@{digest}")])),
            ("sigstore", json!({digest.as_str(): "sha256:../index.json"})),
            ("channel", json!("eus-4.18; reboot")),
        ] {
            let mut bad = good.clone();
            bad[field] = value;
            assert!(parse_index(bad.to_string().as_bytes()).is_err(), "{bad}");
        }
    }
}
