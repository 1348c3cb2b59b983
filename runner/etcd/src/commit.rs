//! The events that one transaction added to one run.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use windlass_engine::{NewEvent, Record, RunId, Timestamp};

use crate::api::{KvEntry, KvOperation, to_json};
use crate::error::{ErrorText, EtcdError, EtcdResult};
use crate::keys::JournalKeys;
use crate::store::EtcdStore;

/// Larger commits are stored in pieces, which bounds the size of a page of commits.
const MAX_INLINE_BYTES: usize = 128 << 10;

const PIECE_BYTES: usize = 512 << 10;

/// [`Record::global`] is etcd's revision times this, plus the event's place in its append.
const PLACES: u64 = 1_000_000;

#[derive(Serialize, Deserialize)]
struct StoredCommit {
    /// The id of the append that wrote it.
    write: String,
    /// The place of its first event among those of that append.
    place: u64,
    /// Covers the run, the position, the events, and the hash of the commit before.
    hash: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    events: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pieces: Option<usize>,
}

pub(crate) struct EncodedCommit {
    pub(crate) put: KvOperation,
    /// To be written first, each in a transaction of its own.
    pub(crate) pieces: Vec<KvOperation>,
    pub(crate) hash: String,
}

/// Where a commit goes, and who writes it.
#[derive(Clone, Copy)]
pub(crate) struct CommitPosition<'a> {
    pub(crate) run: RunId,
    pub(crate) first: u64,
    pub(crate) previous_hash: &'a str,
    pub(crate) write: &'a str,
    pub(crate) place: u64,
}

pub(crate) fn encode(
    keys: &JournalKeys,
    at: CommitPosition<'_>,
    events: &[&NewEvent],
) -> EtcdResult<EncodedCommit> {
    let pairs: Vec<_> = events.iter().map(|new| (new.at, &new.event)).collect();
    let body = serde_json::value::to_raw_value(&pairs).map_err(|error| {
        EtcdError::Rejected(ErrorText::new(format!("an event can't be stored: {error}")))
    })?;
    let bytes = body.get().as_bytes();
    let hash = chain(at.previous_hash, at.run, at.first, bytes);
    let mut pieces = Vec::new();
    if bytes.len() > MAX_INLINE_BYTES {
        for (number, piece) in bytes.chunks(PIECE_BYTES).enumerate() {
            let key = keys.piece(at.run, at.write, number);
            pieces.push(KvOperation::Put(key, piece.to_vec()));
        }
    }
    let commit = StoredCommit {
        write: at.write.to_owned(),
        place: at.place,
        hash: hash.clone(),
        events: pieces.is_empty().then_some(body),
        pieces: (!pieces.is_empty()).then_some(pieces.len()),
    };
    Ok(EncodedCommit {
        put: KvOperation::Put(keys.commit(at.run, at.first), to_json(&commit)?),
        pieces,
        hash,
    })
}

pub(crate) fn is_written_by(entry: &KvEntry, write: &str) -> EtcdResult<bool> {
    Ok(entry.parse::<StoredCommit>()?.write == write)
}

/// Follows a run's commits in order, and checks that each continues the last.
pub(crate) struct ChainCursor {
    pub(crate) run: RunId,
    pub(crate) last: u64,
    pub(crate) hash: String,
}

impl ChainCursor {
    pub(crate) fn start(run: RunId) -> Self {
        Self { run, last: 0, hash: String::new() }
    }

    pub(crate) fn next_key(&self, keys: &JournalKeys) -> String {
        keys.commit(self.run, self.last + 1)
    }

    pub(crate) fn advance(
        &mut self,
        store: &EtcdStore,
        entry: &KvEntry,
    ) -> EtcdResult<Vec<Record>> {
        self.read(store, entry, true)
    }

    pub(crate) fn read(
        &mut self,
        store: &EtcdStore,
        entry: &KvEntry,
        checks_hash: bool,
    ) -> EtcdResult<Vec<Record>> {
        let key = self.next_key(store.keys());
        if entry.key != key {
            return Err(EtcdError::damaged(&key, "it is missing"));
        }
        let commit: StoredCommit = entry.parse()?;
        let joined = self.join_pieces(store, &commit)?;
        let inline = commit.events.as_ref();
        let body = inline.map_or(joined.as_slice(), |events| events.get().as_bytes());
        if checks_hash && chain(&self.hash, self.run, self.last + 1, body) != commit.hash {
            return Err(EtcdError::damaged(&key, "its hash does not match"));
        }
        let pairs: Vec<(Timestamp, _)> =
            serde_json::from_slice(body).map_err(|error| self.undecodable(&key, &error))?;
        let revision = entry.created.unsigned_abs().saturating_mul(PLACES);
        let records: Vec<Record> = (0..)
            .zip(pairs)
            .map(|(index, (at, event))| Record {
                global: revision.saturating_add(commit.place.saturating_add(index).min(PLACES - 1)),
                run: self.run,
                seq: self.last + 1 + index,
                at,
                event,
            })
            .collect();
        self.last += records.len() as u64;
        self.hash = commit.hash;
        Ok(records)
    }

    fn join_pieces(&self, store: &EtcdStore, commit: &StoredCommit) -> EtcdResult<Vec<u8>> {
        let mut body = Vec::new();
        for number in 0..commit.pieces.unwrap_or(0) {
            let key = store.keys().piece(self.run, &commit.write, number);
            let piece = store.get(&key)?;
            let piece = piece.ok_or_else(|| EtcdError::damaged(&key, "it is missing"))?;
            body.extend_from_slice(&piece.value);
        }
        Ok(body)
    }

    /// The hash has matched, so an unknown variant is a newer build's and not damage.
    fn undecodable(&self, key: &str, error: &serde_json::Error) -> EtcdError {
        let text = error.to_string();
        let variant = text.strip_prefix("unknown variant `");
        match variant.and_then(|rest| rest.split_once('`')) {
            Some((name, _)) => {
                EtcdError::UnknownEvent { run: self.run, seq: self.last + 1, name: name.to_owned() }
            }
            None => EtcdError::damaged(key, text),
        }
    }
}

fn chain(previous: &str, run: RunId, first: u64, events: &[u8]) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(previous.as_bytes())
        .update(run.as_bytes())
        .update(&first.to_be_bytes())
        .update(events);
    hasher.finalize().to_hex().to_string()
}
