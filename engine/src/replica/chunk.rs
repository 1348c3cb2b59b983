//! A run's history in small chunks, for size-limited storage. Each digest covers the chunk's
//! position and all earlier chunks, which detects changes, removal and reordering.

use serde::{Deserialize, Serialize};

use super::ReplicaError;
use crate::event::Record;
use crate::ids::RunId;
use crate::journal::{DecodeFailure, JournalFormat, decode_event};
use crate::json::Json;
use crate::time::Timestamp;

/// Covers a chunk and all earlier ones.
pub type ChunkDigest = [u8; 32];

/// Consecutive events of one run, a JSON object each. An event that is larger than a chunk fills
/// several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Chunk {
    /// The run that the events belong to.
    pub run: RunId,
    /// Its position, from 1.
    pub number: u32,
    /// The digest of the one before; zeros for the first.
    pub before: ChunkDigest,
    /// The objects, one per line.
    pub text: Vec<u8>,
}

/// The chunks to write in order to append events.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Growth {
    /// The extended last chunk, if any whole events fit there.
    pub grown: Option<Chunk>,
    /// The following chunks. They take effect atomically, because an event may span several.
    pub new: Vec<Chunk>,
}

/// Why chunks are not a run's history.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{detail}")]
pub struct ChunkError {
    /// The first invalid chunk.
    pub number: u32,
    /// A description of the damage.
    pub detail: String,
}

/// An event as stored in a chunk.
#[derive(Serialize, Deserialize)]
struct ChunkLine {
    /// The event's journal format; different builds may write to one chunk.
    format: u32,
    seq: u64,
    at: Timestamp,
    event: Json,
}

impl Chunk {
    /// The digest of this one and of all before it.
    pub fn digest(&self) -> ChunkDigest {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(&self.before)
            .update(self.run.as_bytes())
            .update(&self.number.to_le_bytes())
            .update(&self.text);
        *hasher.finalize().as_bytes()
    }

    fn behind(last: Option<&Self>, run: RunId, text: &[u8]) -> Self {
        let (number, before) =
            last.map_or((1, ChunkDigest::default()), |last| (last.number + 1, last.digest()));
        Self { run, number, before, text: text.to_owned() }
    }

    fn takes(&mut self, line: &[u8], limit: usize) -> bool {
        let fits = self.text.len() + line.len() <= limit;
        if fits {
            self.text.extend_from_slice(line);
        }
        fits
    }
}

/// The chunks to write to append `records` after `last`. None exceeds `limit`.
pub fn grow(
    run: RunId,
    last: Option<&Chunk>,
    records: &[Record],
    limit: usize,
) -> Result<Growth, ReplicaError> {
    let mut growth = Growth::default();
    for record in records {
        let line = line(record).map_err(ReplicaError::refused)?;
        if growth.new.is_empty()
            && let Some(mut grown) = growth.grown.take().or_else(|| last.cloned())
        {
            let fits = grown.takes(&line, limit);
            // An unchanged chunk need not be written.
            growth.grown = (fits || Some(&grown) != last).then_some(grown);
            if fits {
                continue;
            }
        }
        if growth.new.last_mut().is_some_and(|new| new.takes(&line, limit)) {
            continue;
        }
        for part in line.chunks(limit.max(1)) {
            let before = growth.new.last().or(growth.grown.as_ref()).or(last);
            let next = Chunk::behind(before, run, part);
            growth.new.push(next);
        }
    }
    Ok(growth)
}

/// Decodes a run's events, verifying that each chunk follows the previous one.
pub fn events(run: RunId, chunks: &[Chunk]) -> Result<Vec<Record>, ChunkError> {
    let mut text = Vec::new();
    let mut last: Option<&Chunk> = None;
    for chunk in chunks {
        let expect = Chunk::behind(last, run, &[]);
        if (chunk.run, chunk.number, chunk.before) != (run, expect.number, expect.before) {
            return Err(ChunkError {
                number: expect.number,
                detail: "it does not follow the previous one".to_owned(),
            });
        }
        text.extend_from_slice(&chunk.text);
        last = Some(chunk);
    }
    let number = last.map_or(1, |last| last.number);
    // A recorded value may contain newlines, so lines are only for readability.
    let lines = serde_json::Deserializer::from_slice(&text).into_iter::<ChunkLine>();
    let line = |line: Result<ChunkLine, _>| {
        line.map_err(|error| format!("an event can't be read: {error}"))
    };
    lines
        .map(|read| {
            line(read)
                .and_then(|line| record(run, line))
                .map_err(|detail| ChunkError { number, detail })
        })
        .collect()
}

fn line(record: &Record) -> Result<Vec<u8>, serde_json::Error> {
    let event = Json::of(&record.event)?;
    let mut line = serde_json::to_vec(&ChunkLine {
        format: JournalFormat::CURRENT.0,
        seq: record.seq,
        at: record.at,
        event,
    })?;
    line.push(b'\n');
    Ok(line)
}

fn record(run: RunId, ChunkLine { format, seq, at, event }: ChunkLine) -> Result<Record, String> {
    if format > JournalFormat::CURRENT.0 {
        return Err(format!("event {seq} has format {format}, from a newer windlass"));
    }
    let event =
        decode_event(event.as_str().as_bytes(), JournalFormat(format)).map_err(|failure| {
            match failure {
                DecodeFailure::Unknown(name) => {
                    format!("event {seq} is a {name}, from a newer windlass")
                }
                DecodeFailure::Malformed(detail) => format!("event {seq} can't be read: {detail}"),
            }
        })?;
    // Global numbers are local to each journal.
    Ok(Record { global: 0, run, seq, at, event })
}
