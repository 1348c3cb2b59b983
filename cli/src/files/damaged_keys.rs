//! The export of a damaged run: its keys in etcd, byte for byte.

use std::fs::{DirBuilder, File};
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tempfile::NamedTempFile;
use windlass_etcd::DamagedRun;
use windlass_runner::Failure;

/// Returns once the file is on disk. Its name depends on its content, so no earlier export is lost.
pub(crate) fn export(damaged: &DamagedRun, dir: &Path) -> Result<PathBuf, Failure> {
    let mut text = String::new();
    for (key, value) in damaged.keys() {
        let line = match std::str::from_utf8(value) {
            Ok(value) => json!({"key": key, "value": value}),
            Err(_) => json!({"key": key, "base64": STANDARD.encode(value)}),
        };
        text.extend([&line.to_string(), "\n"]);
    }
    let digest = windlass_engine::control::text_digest(&text);
    let path = dir.join(format!("{}.{digest}.keys.jsonl", damaged.run));
    let write = || {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let mut file = NamedTempFile::new_in(dir)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        let path = std::fs::canonicalize(&path)?;
        // The directory may be new, too.
        for synced in path.ancestors().take(3) {
            File::open(synced)?.sync_all()?;
        }
        Ok(path)
    };
    write().map_err(|error: std::io::Error| Failure::io("writing", &path, &error))
}
