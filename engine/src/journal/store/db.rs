//! The only use of sled. Its errors and panics both mean that the store is damaged.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{SendError, sync_channel};
use std::time::Duration;

use super::super::frame::RecordHash;
use super::super::heads::Head;
use super::super::segment::Position;
use crate::codec;
use crate::ids::RunId;

/// A run is read once when its worker starts or wakes, so a larger cache would only hold what was
/// written.
const CACHE_BYTES: u64 = 1 << 20;

const HEAD_PREFIX: &[u8] = b"head/";
const CHECKPOINT: &[u8] = b"checkpoint";

/// Why the store can't be used.
#[derive(Debug)]
pub(super) struct Damaged(pub(super) String);

impl Damaged {
    pub(super) fn ahead(store: u64, log: u64) -> Self {
        Self(format!(
            "it was ahead of the log: the log no longer has records {} to {store}",
            log + 1
        ))
    }

    pub(super) fn foreign() -> Self {
        Self("it belongs to another log".to_owned())
    }
}

/// How far the store has followed the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Checkpoint {
    /// The last record applied.
    pub(super) global: u64,
    pub(super) hash: RecordHash,
    /// Where it begins.
    pub(super) begins: Position,
    /// Where it ends.
    pub(super) ends: Position,
}

/// A batch of records applied atomically.
#[derive(Default)]
pub(super) struct StoreBatch(sled::Batch);

/// The open store.
pub(super) struct Db {
    sled: sled::Db,
    events: sled::Tree,
    ops: sled::Tree,
}

/// Visits a key and its value.
type EntryVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), Damaged>;

type HeadLayout = (u64, u64, u64, u64, u8);
type CheckpointLayout = (u64, RecordHash, (u64, u64), (u64, u64));
const HEAD_BYTES: usize = 33;
const CHECKPOINT_BYTES: usize = 72;

impl Db {
    /// Opens or creates the store on a thread that can be abandoned: sled hangs on some damaged
    /// files.
    pub(super) fn open(path: &Path, timeout: Duration) -> Result<Self, Damaged> {
        let (done, opened) = sync_channel(1);
        let path = path.to_owned();
        let open = move || {
            // The caller timed out, and another store may be at this path by now.
            if let Err(SendError(Ok(late))) = done.send(Self::open_here(&path)) {
                late.abandon();
            }
        };
        let started =
            std::thread::Builder::new().name("windlass-store-opener".to_owned()).spawn(open);
        started.map_err(|e| Damaged(format!("opening it: {e}")))?;
        opened
            .recv_timeout(timeout)
            .unwrap_or_else(|_| Err(Damaged(format!("opening it timed out after {timeout:?}"))))
    }

    fn open_here(path: &Path) -> Result<Self, Damaged> {
        let opened = guard("opening it", || {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            if let Ok(file) = fs::File::open(path.join("db")) {
                await_unlocked(&file)?;
            }
            let sled = sled::Config::new()
                .path(path)
                .flush_every_ms(None)
                .cache_capacity(CACHE_BYTES)
                .open()?;
            Ok(Self { events: sled.open_tree("events")?, ops: sled.open_tree("ops")?, sled })
        })?;
        // sled's files are world-readable. The directory keeps others out; this protects copies.
        for file in fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|entry| entry.path().is_file())
        {
            let _ = fs::set_permissions(file.path(), fs::Permissions::from_mode(0o600));
        }
        Ok(opened)
    }

    pub(super) fn checkpoint(&self) -> Result<Option<Checkpoint>, Damaged> {
        let Some(value) = guard("reading its checkpoint", || self.events.get(CHECKPOINT))? else {
            return Ok(None);
        };
        let layout: CheckpointLayout = unsealed(CHECKPOINT, &value)?;
        let (global, hash, begins, ends) = layout;
        Ok(Some(Checkpoint {
            global,
            hash,
            begins: Position { segment: begins.0, offset: begins.1 },
            ends: Position { segment: ends.0, offset: ends.1 },
        }))
    }

    pub(super) fn heads(&self) -> Result<Vec<Head>, Damaged> {
        let pairs = guard("reading its heads", || {
            self.events.scan_prefix(HEAD_PREFIX).collect::<sled::Result<Vec<_>>>()
        })?;
        // A run id may begin with these letters too, but then its keys are longer.
        let heads = pairs.iter().filter(|(key, _)| key.len() == HEAD_PREFIX.len() + 16);
        heads.map(|(key, value)| head(key, value)).collect()
    }

    /// Visits every event with `each` and returns the count.
    pub(super) fn walk(&self, each: EntryVisitor<'_>) -> Result<u64, Damaged> {
        let mut count = 0;
        let mut damage = None;
        guard("reading its events", || {
            for pair in &self.events {
                let (key, value) = pair?;
                if key.len() != KEY_BYTES {
                    continue;
                }
                if let Err(found) = each(&key, &value) {
                    damage = Some(found);
                    break;
                }
                count += 1;
            }
            Ok(())
        })?;
        damage.map_or(Ok(count), Err)
    }

    pub(super) fn apply(&self, chunk: StoreBatch) -> Result<(), Damaged> {
        guard("writing to it", || self.events.apply_batch(chunk.0))
    }

    /// Up to `most` of a run's events starting at `from`, with the sequence numbers from their
    /// keys.
    pub(super) fn page(
        &self,
        run: RunId,
        from: u64,
        max: usize,
    ) -> Result<Vec<(u64, Vec<u8>)>, Damaged> {
        guard("reading a run", || {
            let range = key(run, from)..=key(run, u64::MAX);
            let pairs = self.events.range(range).take(max);
            pairs.map(|pair| pair.map(|(key, value)| (seq_of(&key), value.to_vec()))).collect()
        })
    }

    /// Adds a note and removes the one that falls off the end.
    pub(super) fn add_note(
        &self,
        run: RunId,
        number: u64,
        max: usize,
        note: &[u8],
    ) -> Result<(), Damaged> {
        guard("writing a note", || {
            self.ops.insert(key(run, number), note)?;
            if let Some(old) = number.checked_sub(max as u64) {
                self.ops.remove(key(run, old))?;
            }
            Ok(())
        })
    }

    /// The number of a run's next note.
    pub(super) fn next_note(&self, run: RunId) -> Result<u64, Damaged> {
        let last = guard("reading notes", || {
            self.ops.scan_prefix(run.as_bytes()).next_back().transpose()
        })?;
        Ok(last.map_or(0, |(key, _)| seq_of(&key) + 1))
    }

    pub(super) fn notes(&self, run: RunId) -> Result<Vec<Vec<u8>>, Damaged> {
        guard("reading notes", || {
            self.ops.scan_prefix(run.as_bytes()).values().map(|v| v.map(|v| v.to_vec())).collect()
        })
    }

    /// Flushes sled's buffers to the OS. Not a sync, and not relied on.
    pub(super) fn flush(&self) -> Result<(), Damaged> {
        guard("flushing it", || self.sled.flush().map(|_| ()))
    }

    /// Closes a healthy store.
    pub(super) fn close(self) -> Result<(), Damaged> {
        guard("closing it", move || {
            drop(self);
            Ok(())
        })
    }

    /// Leaves a damaged store as it is: dropping it would flush, and might panic or hang.
    pub(super) fn abandon(self) {
        std::mem::forget(self);
    }
}

impl StoreBatch {
    pub(super) fn event(&mut self, run: RunId, seq: u64, frame: &[u8]) {
        self.0.insert(&key(run, seq)[..], frame);
    }

    pub(super) fn head(&mut self, head: &Head) -> Result<(), Damaged> {
        let key = [HEAD_PREFIX, head.run.as_bytes()].concat();
        let layout: HeadLayout = (
            head.last_seq,
            head.first.segment,
            head.first.offset,
            head.first_global,
            u8::from(head.ended),
        );
        let value = sealed::<HEAD_BYTES>(&key, layout)?;
        self.0.insert(key, value);
        Ok(())
    }

    pub(super) fn checkpoint(&mut self, at: &Checkpoint) -> Result<(), Damaged> {
        let layout: CheckpointLayout = (
            at.global,
            at.hash,
            (at.begins.segment, at.begins.offset),
            (at.ends.segment, at.ends.offset),
        );
        let value = sealed::<CHECKPOINT_BYTES>(CHECKPOINT, layout)?;
        self.0.insert(CHECKPOINT, value);
        Ok(())
    }
}

const KEY_BYTES: usize = 24;

fn key(run: RunId, seq: u64) -> [u8; KEY_BYTES] {
    let mut key = [0; KEY_BYTES];
    key[..16].copy_from_slice(run.as_bytes());
    key[16..].copy_from_slice(&seq.to_be_bytes());
    key
}

fn seq_of(key: &[u8]) -> u64 {
    key.iter().skip(16).fold(0, |seq, byte| seq << 8 | u64::from(*byte))
}

/// Parses an event key into run and sequence number.
pub(super) fn parse_key(key: &[u8]) -> Option<(RunId, u64)> {
    let run: [u8; 16] = key.get(..16)?.try_into().ok()?;
    Some((RunId::from_bytes(run), seq_of(key)))
}

fn head(key: &[u8], value: &[u8]) -> Result<Head, Damaged> {
    let (last_seq, segment, offset, first_global, ended): HeadLayout = unsealed(key, value)?;
    let run: [u8; 16] = key[HEAD_PREFIX.len()..]
        .try_into()
        .map_err(|_| Damaged("a head's key is damaged".to_owned()))?;
    let first = Position { segment, offset };
    Ok(Head {
        run: RunId::from_bytes(run),
        first,
        first_global,
        first_seq: 1,
        last_seq,
        ended: ended != 0,
    })
}

/// Prefixes a value with a checksum that also covers its key.
pub(super) fn sealed<const LENGTH: usize>(
    key: &[u8],
    layout: impl bincode::Encode,
) -> Result<Vec<u8>, Damaged> {
    let mut value = vec![0; 4 + LENGTH];
    codec::encode_into(layout, &mut value[4..]).map_err(|e| Damaged(e.to_string()))?;
    let crc = crc32c::crc32c_append(crc32c::crc32c(key), &value[4..]);
    value[..4].copy_from_slice(&crc.to_le_bytes());
    Ok(value)
}

pub(super) fn unsealed<T: bincode::Decode<()>>(key: &[u8], value: &[u8]) -> Result<T, Damaged> {
    let damaged = || {
        Damaged(format!("its {} is damaged", String::from_utf8_lossy(&key[..key.len().min(10)])))
    };
    let (crc, layout) = value.split_at_checked(4).ok_or_else(damaged)?;
    if crc != crc32c::crc32c_append(crc32c::crc32c(key), layout).to_le_bytes() {
        return Err(damaged());
    }
    codec::decode(layout).map_err(|_| damaged())
}

/// A sled thread may still hold the file of a just-closed store, and sled itself would not wait.
fn await_unlocked(file: &fs::File) -> std::io::Result<()> {
    file.lock()?;
    // Closing is not enough: a child process has a copy of the file until it runs its program.
    file.unlock()
}

fn guard<T>(what: &str, act: impl FnOnce() -> sled::Result<T>) -> Result<T, Damaged> {
    match catch_unwind(AssertUnwindSafe(act)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(Damaged(format!("{what}: {error}"))),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Err(Damaged(format!("{what}: sled panicked: {}", text.unwrap_or_default())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a sound store is set aside as damaged, because a child process was just starting.
    #[test]
    fn waiting_for_the_file_leaves_no_lock_on_a_copy() {
        let inherited = tempfile::NamedTempFile::new().unwrap();
        await_unlocked(&inherited.as_file().try_clone().unwrap()).unwrap();
        inherited.reopen().unwrap().try_lock().unwrap();
    }
}
