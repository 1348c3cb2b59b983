//! The export of a fleet with the runs of its clusters: docs/dev/journal.md, "Export".
//!
//! Each run's export has its own hash chain and signature, so one of them could be cut out
//! unnoticed. A signed first line therefore lists them all, each with its length and its hash. The
//! fleet's own export has a format that says so, so that line can't be cut out either.

use std::io::{self, BufRead, BufReader, Read, Write};

use serde::{Deserialize, Serialize};
use windlass_engine::archive::{self, Archive, INDEXED_FORMAT, Part, ReadError};
use windlass_engine::{Record, RunId, signed_by};

/// How the first line begins.
const START: &[u8] = br#"{"windlass":"fleet","#;

const FORMAT: u32 = 1;

/// Enough for ten runs on each of a thousand clusters.
const LONGEST_INDEX: u64 = 2 << 20;

/// The first line.
#[derive(Serialize, Deserialize)]
struct FleetIndex {
    windlass: String,
    format: u32,
    /// The fleet's own run comes first.
    runs: Vec<IndexedRun>,
    key: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    signature: String,
}

#[derive(Serialize, Deserialize)]
struct IndexedRun {
    run: RunId,
    bytes: u64,
    blake3: String,
}

/// The verified contents of an exported file.
pub struct ExportedRuns {
    /// The run that was exported.
    pub own: Archive,
    /// The runs of its clusters, if it is a fleet.
    pub clusters: Vec<Archive>,
}

impl FleetIndex {
    fn line(&self) -> Vec<u8> {
        let mut line = serde_json::to_vec(self).expect("it has only texts and numbers");
        line.push(b'\n');
        line
    }

    /// What the signature covers. The index must not have one yet.
    fn signed(&self) -> Vec<u8> {
        [b"windlass fleet: ".as_slice(), &self.line()].concat()
    }
}

/// Joins the exports of a fleet and of its clusters' runs, in this order.
pub(super) fn write(
    parts: &[(RunId, Vec<u8>)],
    key: String,
    sign: &dyn Fn(&[u8]) -> String,
    out: &mut dyn Write,
) -> io::Result<()> {
    let indexed = |(run, text): &(RunId, Vec<u8>)| IndexedRun {
        run: *run,
        bytes: text.len() as u64,
        blake3: blake3::hash(text).to_hex().to_string(),
    };
    let mut index = FleetIndex {
        windlass: "fleet".to_owned(),
        format: FORMAT,
        runs: parts.iter().map(indexed).collect(),
        key,
        signature: String::new(),
    };
    index.signature = sign(&index.signed());
    out.write_all(&index.line())?;
    for (_, text) in parts {
        out.write_all(text)?;
    }
    out.flush()
}

/// Reads the export of a fleet or of a single run. The events are verified only once it succeeds.
pub fn read(
    source: &mut dyn BufRead,
    each: &mut dyn FnMut(Record),
) -> Result<ExportedRuns, ReadError> {
    let mut start = Vec::new();
    Read::take(&mut *source, START.len() as u64).read_to_end(&mut start)?;
    let mut source = start.as_slice().chain(source);
    if start != START {
        let own = archive::read(&mut source, each)?;
        if own.format == INDEXED_FORMAT {
            return Err(wrong_index(
                "is that of a fleet whose index, with the runs of its clusters, was cut out",
            ));
        }
        let clusters = Vec::new();
        return Ok(ExportedRuns { own, clusters });
    }
    let index = read_index(&mut source)?;
    let mut clusters = Vec::new();
    for listed in &index.runs {
        let archive = read_run(&mut source, listed, each)?;
        if archive.signer.as_ref() != Some(&index.key) {
            return Err(wrong_run(listed, "another key has signed it"));
        }
        clusters.push(archive);
    }
    if clusters.is_empty() || !source.fill_buf()?.is_empty() {
        return Err(wrong_index("does not list all that follows it"));
    }
    let own = clusters.remove(0);
    Ok(ExportedRuns { own, clusters })
}

fn read_index(source: &mut dyn BufRead) -> Result<FleetIndex, ReadError> {
    let mut line = Vec::new();
    Read::take(source, LONGEST_INDEX).read_until(b'\n', &mut line)?;
    let mut index: FleetIndex =
        serde_json::from_slice(&line).map_err(|_| wrong_index("is malformed"))?;
    if index.format > FORMAT {
        return Err(ReadError::NewerFormat { found: index.format, known: FORMAT });
    }
    let is_canonical = index.line() == line;
    let signature = std::mem::take(&mut index.signature);
    if !is_canonical || !signed_by(&index.key, &index.signed(), &signature) {
        return Err(wrong_index("was changed: its signature does not match"));
    }
    Ok(index)
}

fn read_run(
    source: &mut dyn BufRead,
    listed: &IndexedRun,
    each: &mut dyn FnMut(Record),
) -> Result<Archive, ReadError> {
    let mut part = BufReader::new(HashingReader {
        source: Read::take(source, listed.bytes),
        hasher: blake3::Hasher::new(),
    });
    let archive = archive::read(&mut part, each).map_err(|error| match error {
        ReadError::Foreign(_) | ReadError::Wrong { .. } => wrong_run(listed, &error.to_string()),
        ReadError::Io(_) | ReadError::NewerFormat { .. } | ReadError::UnknownEvent { .. } => error,
    })?;
    let hash = part.into_inner().hasher.finalize();
    if hash.to_hex().as_str() != listed.blake3 || archive.run != listed.run {
        return Err(wrong_run(listed, "another export is in its place"));
    }
    Ok(archive)
}

struct HashingReader<R> {
    source: R,
    hasher: blake3::Hasher,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.hasher.update(&buffer[..length]);
        Ok(length)
    }
}

fn wrong_run(listed: &IndexedRun, why: &str) -> ReadError {
    let run = listed.run;
    wrong_index(&format!("lists run {run:#}, which is missing or was changed: {why}"))
}

fn wrong_index(detail: &str) -> ReadError {
    ReadError::Wrong { part: Part::Header, detail: detail.to_owned() }
}
