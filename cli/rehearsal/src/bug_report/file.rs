//! The file of a bug report: indented JSON that begins with its table of contents.

use std::fmt;
use std::io::Read as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_engine::archive::Archive;
use windlass_engine::{Record, RunId, Timestamp};
use windlass_input::limits::SNAPSHOT;
use windlass_runner::{Failure, FailureClass};

use super::unexpected::Unexpected;

pub(super) const MARK: &str = "bug-report";
pub(super) const FORMAT: u32 = 1;

/// The mark is the first field, so it lies within this many bytes.
const HEAD_BYTES: u64 = 128;

#[derive(Debug, Serialize, Deserialize)]
pub struct BugReport {
    pub(super) windlass: String,
    pub(super) format: u32,
    /// For the person who reviews the file.
    pub contents: Vec<String>,
    /// Names of clusters, nodes, pools and namespaces in which nothing was replaced.
    pub unchanged_names: Vec<String>,
    pub replay: ReplayCheck,
    pub run: RunId,
    pub workflow: String,
    pub(crate) versions: Versions,
    pub(crate) unexpected: Vec<Unexpected>,
    pub(super) history: Vec<ReportedEvent>,
    /// A snapshot from the time of the report.
    pub layout: Option<Value>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Versions {
    /// The build that wrote the report.
    pub(super) windlass: String,
    /// The builds that drove the run.
    pub(super) recorded_by: Vec<String>,
    /// The cluster's releases during the run, in order.
    pub cluster: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReportedEvent {
    pub(super) seq: u64,
    pub(super) at: Timestamp,
    pub(super) event: Value,
}

/// Whether the build that wrote a report could replay it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplayCheck {
    Replays,
    RunDeviates,
    BrokenByReplacement,
}

impl fmt::Display for ReplayCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Replays => "its history replays",
            Self::RunDeviates => "the run itself does not replay with this version of windlass",
            Self::BrokenByReplacement => {
                "the run replays, but the report does not: a step depends on a replaced word"
            }
        })
    }
}

#[derive(Deserialize)]
struct ReportHeader {
    format: u32,
}

impl BugReport {
    /// `None` if the path is anything other than a bug report.
    pub fn read(path: &Path) -> Result<Option<Self>, Failure> {
        if !is_report(path) {
            return Ok(None);
        }
        let text = SNAPSHOT.text(path).map_err(|error| Failure::io("reading", path, &error))?;
        let refused = |error| Failure::input(path, &error);
        let ReportHeader { format } = SNAPSHOT.json(&text).map_err(refused)?;
        if format != FORMAT {
            return Err(Failure::new(
                FailureClass::Damaged,
                format!(
                    "{} has format {format}; this windlass reads bug reports of format {FORMAT}",
                    path.display()
                ),
                "use the windlass that wrote it, or a newer one",
            ));
        }
        SNAPSHOT.json(&text).map(Some).map_err(refused)
    }

    pub fn records(&self) -> Result<Vec<Record>, Failure> {
        decode(self.run, &self.history).map_err(|problem| {
            Failure::new(
                FailureClass::Damaged,
                format!("the bug report can't be read: {problem}"),
                "use the windlass that wrote it, or write it again with `windlass bug-report`",
            )
        })
    }

    /// Its history as an unsigned export, in which every event is redacted.
    pub fn to_export(&self) -> Result<(Archive, Vec<Record>), Failure> {
        let records = self.records()?;
        let archive = Archive {
            format: self.format,
            build: self.versions.windlass.clone(),
            run: self.run,
            journal: None,
            events: records.len() as u64,
            ended: records.last().is_some_and(|last| last.event.ends_run()),
            redacted: records.iter().map(|record| record.seq).collect(),
            beyond: None,
            damage: None,
            signer: None,
        };
        Ok((archive, records))
    }
}

/// A file that can't be read is none: the reader that is tried next says why.
fn is_report(path: &Path) -> bool {
    // Looking into a pipe would consume it.
    if !path.is_file() {
        return false;
    }
    let mut head = Vec::new();
    let read = SNAPSHOT.open(path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    head.retain(u8::is_ascii_graphic);
    read.is_ok() && head.starts_with(format!(r#"{{"windlass":"{MARK}""#).as_bytes())
}

pub(super) fn decode(run: RunId, history: &[ReportedEvent]) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for (seq, entry) in (1..).zip(history) {
        if entry.seq != seq {
            return Err(format!("event {seq} is missing"));
        }
        let event = serde_json::from_str(&entry.event.to_string())
            .map_err(|error| format!("event {seq} is not valid: {error}"))?;
        records.push(Record { global: seq, run, seq, at: entry.at, event });
    }
    Ok(records)
}
