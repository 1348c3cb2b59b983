//! Importing the exported history of a finished run.

use std::path::Path;
use std::sync::Arc;

use windlass_cluster::shell::quote;
use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Clock, Record, RunId};

use crate::failure::{Failure, FailureClass};
use crate::journal::{ImportMarker, open_for_writing};
use crate::runner::Runner;

impl Runner {
    /// Returns how many events were new. The caller has read `file` and verified its signature.
    pub fn import(
        &self,
        file: &Path,
        run: RunId,
        records: Vec<Record>,
        clock: &Arc<dyn Clock>,
    ) -> Result<usize, Failure> {
        if let Some(store) = self.etcd_or_create()? {
            // All at once, so that no worker sees an open run.
            if store.import(&records)? {
                return Ok(records.len());
            }
            return import_run(&mut store.journal()?, records).map_err(|error| match error {
                ImportError::Journal(error) => error.into(),
                ImportError::Empty
                | ImportError::NoHistory { .. }
                | ImportError::Differs { .. } => refused(file, run, &error),
            });
        }
        let dir = self.journal_dir()?;
        let mut journal = open_for_writing(dir, clock)?;
        let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        let marker = ImportMarker::begin(
            dir,
            run,
            format!("windlass import {}", quote(absolute.display())),
        )?;
        let new = marker.import(&mut journal, records, &|error| refused(file, run, error))?;
        marker.end()?;
        Box::new(journal).close()?;
        Ok(new)
    }
}

fn refused(file: &Path, run: RunId, error: &ImportError) -> Failure {
    let message = format!("{}: {error}", file.display());
    match error {
        ImportError::Differs { .. } => {
            Failure::usage(message, format!("compare it with `windlass history {run:#}`"))
        }
        ImportError::Empty | ImportError::NoHistory { .. } | ImportError::Journal(_) => {
            Failure::new(FailureClass::Damaged, message, "export it again from its journal")
        }
    }
}
