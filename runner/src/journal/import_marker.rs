//! Marks a journal during an import. Otherwise an interrupted import would look like an open run.

use std::path::Path;

use serde::{Deserialize, Serialize};
use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::Journal;
use windlass_engine::{Record, RunId};

use crate::documents::{Document, Documents};
use crate::failure::{Failure, FailureClass};

const MARKER: Document<PendingImport> = Document::new("import.json", "repeat the import");

/// A run being imported.
#[derive(Serialize, Deserialize)]
struct PendingImport {
    run: RunId,
    /// The command that finishes the import.
    finish: String,
}

/// The marker, kept until the import is complete.
pub(crate) struct ImportMarker {
    documents: Documents,
    /// Whether an earlier import of this run was interrupted.
    is_resumed: bool,
}

impl ImportMarker {
    /// Writes the marker durably before the first event. The caller holds the journal lock.
    pub(crate) fn begin(dir: &Path, run: RunId, finish: String) -> Result<Self, Failure> {
        let documents = Documents::in_directory(dir);
        if let Some(mark) = read(dir)? {
            // One import at a time: never overwrite another's marker.
            return if mark.run == run {
                Ok(Self { documents, is_resumed: true })
            } else {
                Err(unfinished(&mark))
            };
        }
        documents.write(&MARKER, &PendingImport { run, finish })?;
        Ok(Self { documents, is_resumed: false })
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
        self.documents.remove(&MARKER)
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
    let found = Documents::in_directory(dir).find(&MARKER)?;
    // Earlier releases wrote it in place before the first event, so a torn one marks nothing.
    Ok(found.value.unwrap_or_default())
}

fn unfinished(mark: &PendingImport) -> Failure {
    let message = format!(
        "the import of run {:#} was interrupted, so its history may be incomplete",
        mark.run
    );
    Failure::new(FailureClass::NeedsPerson, message, mark.finish.clone())
}
