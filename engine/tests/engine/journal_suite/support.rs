//! Shared fixtures.

use std::fs;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use windlass_engine::journal::{DiskJournal, JournalError, JournalOptions, ReplaySource};
use windlass_engine::{Clock, Timestamp};

pub(crate) use super::contract::{assert_history, ending, event, fill, history, run};

/// A stopped clock.
pub(crate) struct FrozenClock;

impl Clock for FrozenClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_micros(1_700_000_000_000_000)
    }

    fn sleep_until(&self, _: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::ready(()))
    }
}

pub(crate) fn open(dir: &Path) -> DiskJournal {
    try_open(dir, JournalOptions::default()).unwrap()
}

pub(crate) fn open_on_store(dir: &Path) -> DiskJournal {
    try_open(dir, JournalOptions { replay_from: ReplaySource::Store, ..small_segments() }).unwrap()
}

pub(crate) fn small_segments() -> JournalOptions {
    JournalOptions { segment_bytes: 1_000, ..JournalOptions::default() }
}

pub(crate) fn try_open(dir: &Path, options: JournalOptions) -> Result<DiskJournal, JournalError> {
    let clock: Arc<dyn Clock> = Arc::new(FrozenClock);
    DiskJournal::open(dir, &clock, options)
}

pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Makes `to` an exact copy of `from`.
pub(crate) fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.as_ref().unwrap().path();
        let target = to.join(entry.unwrap().file_name());
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(path, target).unwrap();
        }
    }
}

pub(crate) fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).unwrap();
    bytes[at] ^= 1 << (at % 8);
    fs::write(file, bytes).unwrap();
}

/// The length of a segment's header.
pub(crate) const HEADER: usize = 76;

/// Each segment's file name, and its records' offsets and numbers. The header counts as part of the
/// first record.
pub(crate) fn segments(dir: &Path) -> Vec<(String, Vec<(usize, u64)>)> {
    let mut next = 1;
    let mut segments = Vec::new();
    let mut names: Vec<_> =
        fs::read_dir(dir.join("log")).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    for name in names {
        let bytes = fs::read(dir.join("log").join(&name)).unwrap();
        let mut at = HEADER;
        let mut records = vec![(0, next)];
        while at < bytes.len() {
            records.push((at, next));
            next += 1;
            at += 96 + u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
        }
        segments.push((name.into_string().unwrap(), records));
    }
    segments
}
