//! Marks a journal during an import. Otherwise an interrupted import would look like an open run.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::{Journal, private};
use windlass_engine::{Record, RunId};

use crate::failure::{Failure, FailureClass};

/// The marker file in the journal directory.
const FILE: &str = "import.json";

/// A run being imported.
#[derive(Serialize, Deserialize)]
struct PendingImport {
    run: RunId,
    /// The command that finishes the import.
    finish: String,
}

/// The marker, kept until the import is complete.
pub(crate) struct ImportMarker {
    path: PathBuf,
    /// Whether an earlier import of this run was interrupted.
    is_resumed: bool,
}

impl ImportMarker {
    /// Writes the marker durably before the first event. The caller holds the journal lock.
    pub(crate) fn begin(dir: &Path, run: RunId, finish: String) -> Result<Self, Failure> {
        let path = dir.join(FILE);
        if let Some(mark) = read(dir)? {
            // One import at a time: never overwrite another's marker.
            return if mark.run == run {
                Ok(Self {
                    path,
                    is_resumed: true,
                })
            } else {
                Err(unfinished(&mark))
            };
        }
        let text = serde_json::to_vec(&PendingImport { run, finish }).map_err(|e| {
            Failure::new(
                FailureClass::Failed,
                format!("the import can't be recorded: {e}"),
                "retry",
            )
        })?;
        let write = || {
            let mut file = private::create(&path)?;
            file.write_all(&text)?;
            file.sync_all()?;
            fs::File::open(dir)?.sync_all()
        };
        write().map_err(|e| Failure::io("writing", &path, &e))?;
        Ok(Self {
            path,
            is_resumed: false,
        })
    }

    /// Imports a history and returns how many events were new. The marker stays until
    /// [`Self::end`].
    pub(crate) fn import(
        &self,
        journal: &mut dyn Journal,
        records: Vec<Record>,
        refused: &dyn Fn(&ImportError) -> Failure,
    ) -> Result<usize, Failure> {
        match import_run(journal, records) {
            Ok(new) => Ok(new),
            // The journal may now have any part of the history, so the marker stays.
            Err(ImportError::Journal(error)) => Err(error.into()),
            Err(error) => {
                self.abandon()?;
                Err(refused(&error))
            }
        }
    }

    /// Nothing was imported, so only an earlier import's marker is kept.
    fn abandon(&self) -> Result<(), Failure> {
        if self.is_resumed { Ok(()) } else { self.end() }
    }

    /// The run whose import was interrupted.
    pub(crate) fn pending(dir: &Path) -> Result<Option<RunId>, Failure> {
        Ok(read(dir)?.map(|mark| mark.run))
    }

    /// Marks the import as complete.
    pub(crate) fn end(&self) -> Result<(), Failure> {
        fs::remove_file(&self.path).map_err(|e| Failure::io("removing", &self.path, &e))
    }
}

/// Refuses to drive a partially imported run.
pub(crate) fn refuse_unfinished_import(dir: &Path, driven: Option<RunId>) -> Result<(), Failure> {
    match read(dir)? {
        Some(mark) if driven.is_none_or(|driven| driven == mark.run) => Err(unfinished(&mark)),
        Some(_) | None => Ok(()),
    }
}

fn read(dir: &Path) -> Result<Option<PendingImport>, Failure> {
    let path = dir.join(FILE);
    let bytes = match fs::read(&path) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        outcome => outcome.map_err(|e| Failure::io("reading", &path, &e))?,
    };
    // The marker is synced before the first event, so a torn one means nothing was imported.
    Ok(serde_json::from_slice(&bytes).ok())
}

fn unfinished(mark: &PendingImport) -> Failure {
    let message = format!(
        "the import of run {:#} was interrupted, so its history may be incomplete",
        mark.run
    );
    Failure::new(FailureClass::NeedsPerson, message, mark.finish.clone())
}
