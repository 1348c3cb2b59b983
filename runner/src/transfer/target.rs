//! The journal that runs are copied to.

use std::path::PathBuf;
use std::sync::Arc;

use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::{DiskJournal, Journal as _, JournalId};
use windlass_engine::{Clock, Record, RunId};
use windlass_etcd::EtcdStore;

use crate::failure::{Failure, FailureClass};
use crate::journal::{ImportMarker, open_for_writing};
use crate::runner::Runner;

pub(super) enum CopyTarget {
    Folder(Box<DiskJournal>, PathBuf),
    Etcd(EtcdStore),
}

/// The shared value that says that a run is on its way to a journal in etcd.
pub(super) fn arrival_key(run: RunId) -> String {
    format!("arriving/{run}")
}

impl CopyTarget {
    /// Creates a missing journal. A directory stays locked.
    pub(super) fn open(
        runner: &Runner,
        clock: &Arc<dyn Clock>,
    ) -> Result<(Self, JournalId), Failure> {
        if let Some(store) = runner.etcd_or_create()? {
            let id = store.create()?;
            return Ok((Self::Etcd(store), id));
        }
        let dir = runner.journal_dir()?;
        let journal = open_for_writing(dir, clock)?;
        let id = journal.id();
        Ok((Self::Folder(Box::new(journal), dir.to_owned()), id))
    }

    /// Records durably that a run is on its way; `finish` is the command that completes it.
    pub(super) fn announce(&self, run: RunId, finish: &str) -> Result<(), Failure> {
        match self {
            Self::Folder(_, dir) => ImportMarker::begin(dir, run, finish.to_owned()).map(drop),
            Self::Etcd(store) => Ok(store.put_value(&arrival_key(run), finish)?),
        }
    }

    pub(super) fn awaits(&self, run: RunId) -> Result<bool, Failure> {
        match self {
            Self::Folder(_, dir) => Ok(ImportMarker::pending(dir)? == Some(run)),
            Self::Etcd(store) => Ok(store.value(&arrival_key(run))?.is_some()),
        }
    }

    /// Withdraws the announcement.
    pub(super) fn settle(&self, run: RunId) -> Result<(), Failure> {
        match self {
            Self::Folder(_, dir) => ImportMarker::begin(dir, run, String::new())?.end(),
            Self::Etcd(store) => Ok(store.delete_value(&arrival_key(run))?),
        }
    }

    /// Adds what is missing of a history. No worker sees a part of it.
    pub(super) fn write(&mut self, records: Vec<Record>) -> Result<(), Failure> {
        let outcome = match self {
            Self::Folder(journal, _) => import_run(&mut **journal, records),
            Self::Etcd(store) if store.import(&records)? => Ok(records.len()),
            Self::Etcd(store) => import_run(&mut store.journal()?, records),
        };
        match outcome {
            Ok(_) => Ok(()),
            Err(ImportError::Journal(error)) => Err(error.into()),
            Err(error) => Err(Failure::new(
                FailureClass::Failed,
                error.to_string(),
                "check both journals with `windlass verify`",
            )),
        }
    }

    pub(super) fn close(self) -> Result<(), Failure> {
        match self {
            Self::Folder(journal, _) => Ok(journal.close()?),
            Self::Etcd(_) => Ok(()),
        }
    }
}
