//! Records the log's end in place of a store that was never needed. Like a store, it detects a
//! truncated log.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use super::db::{self, Damaged};
use crate::journal::frame::RecordHash;
use crate::journal::log::Durable;
use crate::journal::private;
use crate::journal::scan::Scanner;
use crate::journal::segment::Position;

const FILE: &str = "mark";

/// The last record's global sequence, its hash, and the segment and offset at which it ends.
type Layout = (u64, RecordHash, u64, u64);
const LAYOUT_BYTES: usize = 56;

/// Whether there is no store, apart from its mark.
pub(super) fn is_alone(store: &Path) -> bool {
    match fs::read_dir(store) {
        Ok(mut files) => files.all(|file| file.is_ok_and(|file| file.file_name() == FILE)),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Notes where the log ends; never synced.
pub(super) fn write(store: &Path, log: Durable) -> io::Result<()> {
    let layout: Layout = (log.global, log.hash, log.end.segment, log.end.offset);
    let bytes = db::sealed::<LAYOUT_BYTES>(FILE.as_bytes(), layout)
        .map_err(|Damaged(why)| io::Error::other(why))?;
    match fs::DirBuilder::new().mode(0o700).create(store) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        Ok(()) | Err(_) => private::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(store.join(FILE))?
            .write_all(&bytes),
    }
}

/// Compares the mark with the log. A missing or torn mark is ignored.
pub(super) fn check(store: &Path, log_dir: &Path, log: Durable) -> Result<(), Damaged> {
    let bytes = fs::read(store.join(FILE)).unwrap_or_default();
    let Ok((global, hash, segment, offset)) = db::unsealed::<Layout>(FILE.as_bytes(), &bytes)
    else {
        return Ok(());
    };
    if global > log.global {
        return Err(Damaged::ahead(global, log.global));
    }
    let found = if global == log.global {
        Some(log.hash)
    } else {
        let mut scan =
            Scanner::new(log_dir.to_owned(), Position { segment, offset }).until(log.end);
        scan.advance().ok().and_then(|_| scan.header()).map(|next| next.prev)
    };
    if found == Some(hash) { Ok(()) } else { Err(Damaged::foreign()) }
}

/// Removes the mark when the store is created. A leftover mark is still valid.
pub(super) fn remove(store: &Path) {
    let _ = fs::remove_file(store.join(FILE));
}
