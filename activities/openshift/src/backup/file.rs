//! Checks an etcd database in a local file.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use serde::{Deserialize, Serialize};
use windlass_cluster::text::hex;

/// A database is a whole number of pages, and a snapshot appends their SHA-256.
const SECTOR: u64 = 512;
const TRAILER: u64 = SHA256_OUTPUT_LEN as u64;
/// bbolt's magic number follows the header of the first page.
const MAGIC: [u8; 4] = 0xED0C_DAED_u32.to_le_bytes();
const MAGIC_AT: usize = 16;

/// An etcd database in a local file.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct EtcdFile {
    pub path: String,
    pub bytes: u64,
    /// Hex-encoded.
    pub sha256: String,
    /// Whether it ends with etcd's own checksum. A copy of a member's `db` file does not.
    pub has_checksum: bool,
}

impl EtcdFile {
    /// Reads the whole file. The error says why it is not an intact database.
    pub fn examine(path: &Path) -> Result<Self, String> {
        let shown = path.display();
        match examine(path) {
            Ok(Ok(file)) => Ok(file),
            Ok(Err(why)) => Err(format!("{shown} {why}")),
            Err(error) => Err(format!("{shown} can't be read: {error}")),
        }
    }

    pub async fn examine_in_background(path: PathBuf) -> Result<Self, String> {
        let examined = tokio::task::spawn_blocking(move || Self::examine(&path)).await;
        examined.map_err(|error| format!("the snapshot can't be read: {error}"))?
    }
}

fn examine(path: &Path) -> io::Result<Result<EtcdFile, &'static str>> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Ok(Err("is not a regular file"));
    }
    let mut file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut head = Vec::new();
    (&mut file).take(SECTOR).read_to_end(&mut head)?;
    if head.starts_with(b"<?xml") {
        return Ok(Err("is an XML document, not an etcd snapshot; had its download URL expired?"));
    }
    if head.get(MAGIC_AT..MAGIC_AT + MAGIC.len()) != Some(&MAGIC) {
        return Ok(Err("is not an etcd snapshot"));
    }
    let trailer_bytes = bytes % SECTOR;
    if bytes < SECTOR || ![0, TRAILER].contains(&trailer_bytes) {
        return Ok(Err("is truncated"));
    }
    let mut digest = Context::new(&SHA256);
    digest.update(&head);
    let mut body = (&mut file).take(bytes - trailer_bytes - SECTOR);
    let mut piece = vec![0; 64 << 10];
    while let read @ 1.. = body.read(&mut piece)? {
        digest.update(&piece[..read]);
    }
    let mut trailer = Vec::new();
    file.take(TRAILER).read_to_end(&mut trailer)?;
    let has_checksum = trailer_bytes == TRAILER;
    if has_checksum && digest.clone().finish().as_ref() != trailer {
        return Ok(Err("is damaged: it does not match the checksum at its end"));
    }
    digest.update(&trailer);
    Ok(Ok(EtcdFile {
        path: path.display().to_string(),
        bytes,
        sha256: hex(&digest.finish()),
        has_checksum,
    }))
}
