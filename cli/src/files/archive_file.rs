//! Reads exported histories and checks who signed them.

use std::collections::BTreeMap;
use std::io::{BufReader, Read as _};
use std::path::Path;

use windlass_cluster::shell::quote;
use windlass_engine::archive::{Archive, ReadError};
use windlass_engine::{Record, RunId};
use windlass_input::Limit;
use windlass_input::limits::EXPORT;
use windlass_runner::export::{self, ExportedRuns, SigningKey};
use windlass_runner::{Failure, FailureClass};

use crate::app::App;

/// Who signed an export.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ExportTrust {
    /// This journal's key.
    Ours,
    /// A key named on the command line.
    Named,
    /// An unknown key.
    UnknownKey,
    /// The format carries no proof.
    Unsigned,
}

impl ExportTrust {
    /// Classifies the key that signed an export.
    pub(crate) fn of(app: &App, archive: &Archive, named: &[String]) -> Result<Self, Failure> {
        let Some(signer) = &archive.signer else {
            return Ok(Self::Unsigned);
        };
        if named.contains(signer) {
            return Ok(Self::Named);
        }
        let ours = SigningKey::known(&app.journal()?)?.is_some_and(|key| key.public() == *signer);
        Ok(if ours { Self::Ours } else { Self::UnknownKey })
    }

    /// Rejects an export without a trusted signature.
    pub(crate) fn demand(
        self,
        path: &Path,
        archive: &Archive,
        command: &str,
    ) -> Result<(), Failure> {
        let name = quote(path.display());
        match self {
            Self::Ours | Self::Named => Ok(()),
            Self::UnknownKey => {
                let key = archive.signer.as_deref().unwrap_or_default();
                let message = format!("{name} is unchanged, but signed with an unknown key: {key}");
                let next = format!(
                    "check the key with the exporter, then `windlass {command} {name} --signer \
                     {key}`"
                );
                Err(Failure::new(FailureClass::NeedsPerson, message, next))
            }
            Self::Unsigned => {
                let message = format!(
                    "{name} can't be verified: its format {} has no signature",
                    archive.format
                );
                let next = "export it again from its journal with this version: `windlass export \
                     RUN FILE`";
                Err(Failure::new(FailureClass::NeedsPerson, message, next))
            }
        }
    }
}

/// The hint for a file that is not an export.
const NO_EXPORT: &str = "name a file that `windlass export RUN FILE` has written";

/// Streams the events of all runs in an export. They are valid only if the whole read succeeds.
pub(crate) fn read(path: &Path, each: &mut dyn FnMut(Record)) -> Result<ExportedRuns, Failure> {
    let mut endless = EXPORT;
    endless.bytes = u64::MAX;
    read_within(endless, path, each)
}

fn read_within(
    limit: Limit,
    path: &Path,
    each: &mut dyn FnMut(Record),
) -> Result<ExportedRuns, Failure> {
    let file = limit.open(path).map_err(|e| {
        if e.kind() == std::io::ErrorKind::NotFound {
            return Failure::not_found(format!("there is no file {}", path.display()), NO_EXPORT);
        }
        Failure::io("opening", path, &e)
    })?;
    let mut lines = BufReader::new(file.take(limit.bytes));
    export::read(&mut lines, each).map_err(|error| match lines.get_ref().limit() {
        0 => Failure::input(path, &limit.too_large()),
        _ => refused(path, &error),
    })
}

/// Reads an export to its end, and keeps the events of the run that was exported.
pub(crate) fn read_all(path: &Path) -> Result<(Archive, Vec<Record>), Failure> {
    let (ExportedRuns { own, .. }, mut histories) = read_runs(path)?;
    let records = histories.remove(&own.run).unwrap_or_default();
    Ok((own, records))
}

/// Like [`read_all`], but also keeps the events of a fleet's clusters.
pub(crate) fn read_runs(
    path: &Path,
) -> Result<(ExportedRuns, BTreeMap<RunId, Vec<Record>>), Failure> {
    let mut histories: BTreeMap<RunId, Vec<Record>> = BTreeMap::new();
    let mut keep = |record: Record| histories.entry(record.run).or_default().push(record);
    let runs = read_within(EXPORT, path, &mut keep)?;
    Ok((runs, histories))
}

fn refused(path: &Path, error: &ReadError) -> Failure {
    let (kind, next) = match error {
        ReadError::Io(_) => (FailureClass::Failed, "check that you can read it, then retry"),
        ReadError::Foreign(_) => (FailureClass::Usage, NO_EXPORT),
        ReadError::NewerFormat { .. } | ReadError::UnknownEvent { .. } => (
            FailureClass::Damaged,
            "use the windlass that wrote it, or a newer one; nothing was changed",
        ),
        ReadError::Wrong { .. } => (
            FailureClass::Damaged,
            "don't rely on it; export it again from its journal (`windlass export RUN FILE`)",
        ),
    };
    Failure::new(kind, format!("{}: {error}", path.display()), next)
}
