//! Read-only access to replicas, for adoption.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::directory::{MANIFEST, read_manifest};
use super::{ReplicaContents, ReplicaError};
use crate::event::{Event, Record};
use crate::ids::RunId;
use crate::journal::{JournalError, Position, Scanner};

/// The replica of one journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaCopy {
    /// The journal's id.
    pub journal: String,
    /// Whether every intent was replicated before its external change.
    pub required: bool,
    /// The histories of the runs that have not ended.
    pub open: BTreeMap<RunId, Vec<Record>>,
    /// The runs that have ended.
    pub ended: BTreeSet<RunId>,
}

/// An open run, from the replica with its latest history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Adoptable {
    /// The run's id.
    pub run: RunId,
    /// The id of the journal that drove it last, whose replica holds it.
    pub journal: String,
    /// Whether every intent was replicated before its external change.
    pub required: bool,
    /// Its whole history there.
    pub records: Vec<Record>,
}

impl ReplicaCopy {
    /// Collects one journal's records in order; reports the first one out of sequence.
    pub fn of(
        journal: String,
        required: bool,
        records: impl IntoIterator<Item = Result<Record, String>>,
    ) -> Result<Self, String> {
        let mut held = ReplicaContents::default();
        let mut copy = Self { journal, required, open: BTreeMap::new(), ended: BTreeSet::new() };
        for record in records {
            let record = record?;
            held.absorb(&record)?;
            if record.event.ends_run() {
                copy.open.remove(&record.run);
                copy.ended.insert(record.run);
            } else {
                copy.open.entry(record.run).or_default().push(record);
            }
        }
        Ok(copy)
    }
}

/// The latest history of each run that has not ended in any replica, oldest run first.
///
/// An adopted run is in two replicas, and its former worker may have written after losing it. So
/// the history with more adoptions wins, then the longer one. Histories that diverged without an
/// adoption are an error.
pub fn adoptable(copies: &[ReplicaCopy]) -> Result<Vec<Adoptable>, ReplicaError> {
    let mut found: BTreeMap<RunId, Adoptable> = BTreeMap::new();
    let open = copies
        .iter()
        .flat_map(|copy| copy.open.iter().map(move |(run, records)| (copy, *run, records)));
    for (copy, run, records) in
        open.filter(|(_, run, _)| !copies.iter().any(|copy| copy.ended.contains(run)))
    {
        let this = Adoptable {
            run,
            journal: copy.journal.clone(),
            required: copy.required,
            records: records.clone(),
        };
        match found.remove(&run) {
            None => found.insert(run, this),
            Some(other) => found.insert(run, latest(other, this)?),
        };
    }
    let mut runs: Vec<Adoptable> = found.into_values().collect();
    runs.sort_by_key(|run| (run.records.first().map(|record| record.at), run.run));
    Ok(runs)
}

fn latest(one: Adoptable, other: Adoptable) -> Result<Adoptable, ReplicaError> {
    let adoptions = |run: &Adoptable| {
        run.records.iter().filter(|r| matches!(r.event, Event::RunAdopted { .. })).count()
    };
    let rank = |run: &Adoptable| (adoptions(run), run.records.len());
    let (less, more) = if rank(&one) <= rank(&other) { (one, other) } else { (other, one) };
    let same = |(a, b): (&Record, &Record)| (a.seq, a.at, &a.event) == (b.seq, b.at, &b.event);
    if adoptions(&less) == adoptions(&more) && !less.records.iter().zip(&more.records).all(same) {
        let run = less.run;
        let a = less.journal;
        let b = more.journal;
        return Err(ReplicaError::refused(format!(
            "run {run:#} continued separately in journals {a} and {b}"
        )));
    }
    Ok(more)
}

/// Reads a directory of replicas, or a single journal's subdirectory.
pub fn read_directory(root: &Path) -> Result<Vec<ReplicaCopy>, ReplicaError> {
    if root.join("log").is_dir() {
        return Ok(vec![read_one(root)?]);
    }
    let failed = |error: std::io::Error| {
        ReplicaError::trouble(format!("{} can't be read: {error}", root.display()))
    };
    let mut folders: Vec<_> =
        fs::read_dir(root).map_err(failed)?.collect::<Result<_, _>>().map_err(failed)?;
    folders.sort_by_key(fs::DirEntry::file_name);
    folders
        .iter()
        .map(fs::DirEntry::path)
        .filter(|path| path.join("log").is_dir())
        .map(|path| read_one(&path))
        .collect()
}

fn read_one(dir: &Path) -> Result<ReplicaCopy, ReplicaError> {
    let manifest = read_manifest(&dir.join(MANIFEST));
    let name = dir.file_name().map_or_default(|name| name.to_string_lossy().into_owned());
    let mut scan = Scanner::new(dir.join("log"), Position::START).checking_chain();
    let mut next = || -> Result<Option<Record>, JournalError> {
        if scan.advance()? { scan.record() } else { Ok(None) }
    };
    let records = std::iter::from_fn(|| next().transpose())
        .map(|record| record.map_err(|error| error.to_string()));
    ReplicaCopy::of(name, manifest.is_some_and(|manifest| manifest.required), records).map_err(
        |detail| ReplicaError::refused(format!("{} can't be used: {detail}", dir.display())),
    )
}
