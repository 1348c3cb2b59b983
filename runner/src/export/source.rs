//! Writes the export of a run, or of a fleet with the runs of its clusters.

use std::io::Write;
use std::path::Path;

use windlass_engine::archive::{
    self, Export, ExportError, Exported, Redactor, export, export_indexed,
};
use windlass_engine::{OpenRun, Record, RunId};
use windlass_history::report::fleet_audit::ClusterRun;
use windlass_history::run::kind::RunKind;

use super::fleet;
use super::key::SigningKey;
use crate::failure::{Failure, FailureClass};
use crate::journal::{JournalView, RunLog, no_such_run};
use crate::runner::Runner;

/// A run in its journal, and the key that signs its export.
pub struct ExportSource<'a> {
    log: RunLog,
    pub run: RunId,
    key: &'a SigningKey,
    runner: &'a Runner,
    warn: &'a dyn Fn(&str),
    is_fleet: bool,
}

/// The export of a run, followed by those of its clusters' runs if it is a fleet.
pub struct ExportParts {
    pub texts: Vec<(RunId, Vec<u8>)>,
    /// Without their records. They include those that the journal lacks.
    pub clusters: Vec<ClusterRun>,
    pub total: Exported,
}

impl<'a> ExportSource<'a> {
    /// `journal` is that of `runner`. `warn` is told of each run that a fleet's export lacks.
    pub fn new(
        runner: &'a Runner,
        journal: &JournalView,
        run: RunId,
        key: &'a SigningKey,
        warn: &'a dyn Fn(&str),
    ) -> Result<Self, Failure> {
        // A run that starts after the damage is unreadable.
        let first = journal.records_of(run).next();
        let first = first.ok_or_else(|| no_such_run(&format!("{run:#}")))??;
        Ok(Self {
            log: journal.log_of(run)?,
            run,
            key,
            runner,
            warn,
            is_fleet: OpenRun::begin(&first).is_some_and(|it| RunKind::of(&it) == RunKind::Fleet),
        })
    }

    /// `path` is that of `out`, for errors.
    pub fn write(
        &self,
        redactor: Option<Redactor>,
        out: &mut dyn Write,
        path: Option<&Path>,
    ) -> Result<Exported, Failure> {
        if !self.is_fleet {
            let exported = self.write_run(&self.log, self.run, redactor, out);
            return exported.map_err(|e| refused(e, path));
        }
        let parts = self.parts(redactor.as_ref(), path)?;
        let sign = |bytes: &[u8]| self.key.sign(bytes);
        fleet::write(&parts.texts, self.key.public(), &sign, out)
            .map_err(|e| refused(ExportError::Write(e), path))?;
        Ok(parts.total)
    }

    /// The exports that [`Self::write`] joins.
    pub fn parts(
        &self,
        redactor: Option<&Redactor>,
        path: Option<&Path>,
    ) -> Result<ExportParts, Failure> {
        let text_of = |log: &RunLog, run| {
            let mut text = Vec::new();
            let exported = self.write_run(log, run, redactor.cloned(), &mut text);
            Ok::<_, Failure>((exported.map_err(|e| refused(e, path))?, text))
        };
        let (mut total, own) = text_of(&self.log, self.run)?;
        // From the export, so that the clusters have their redacted names.
        let mut clusters = self.runner.fleet_runs(&records_in(&own)?)?;
        let mut texts = vec![(self.run, own)];
        for ClusterRun { label, run, records, .. } in &mut clusters {
            if records.is_empty() {
                (self.warn)(&format!(
                    "warning: run {run:#} of cluster {label} is not in this journal, so the export \
                     lacks it"
                ));
                continue;
            }
            let log = RunLog::of_records(std::mem::take(records))?;
            let (exported, text) = text_of(&log, *run)?;
            total.events += exported.events;
            total.redacted += exported.redacted;
            texts.push((*run, text));
        }
        Ok(ExportParts { texts, clusters, total })
    }

    fn write_run(
        &self,
        log: &RunLog,
        run: RunId,
        redactor: Option<Redactor>,
        out: &mut dyn Write,
    ) -> Result<Exported, ExportError> {
        let sign = |bytes: &[u8]| self.key.sign(bytes);
        let build = env!("CARGO_PKG_VERSION");
        let key = self.key.public();
        let has_index = self.is_fleet && run == self.run;
        let write = if has_index { export_indexed } else { export };
        write(&log.reader, Export { run, build, journal: None, key, sign: &sign, redactor }, out)
    }
}

/// The events of one run's export.
pub fn records_in(mut export: &[u8]) -> Result<Vec<Record>, Failure> {
    let mut records = Vec::new();
    archive::read(&mut export, &mut |record| records.push(record))
        .map_err(|e| Failure::new(FailureClass::Failed, e.to_string(), "windlass verify"))?;
    Ok(records)
}

/// Words an export's error. `path` is that of the file that was being written.
pub fn refused(error: ExportError, path: Option<&Path>) -> Failure {
    match error {
        ExportError::Write(e) => Failure::io("writing", path.unwrap_or(Path::new("stdout")), &e),
        ExportError::Journal(e) => e.into(),
        ExportError::Unredactable { .. } => Failure::usage(
            error.to_string(),
            "use a longer TEXT, or --no-redact and keep the file private",
        ),
        ExportError::Redaction(_) => Failure::usage(error.to_string(), "give --redact a value"),
        ExportError::Unwritable { .. } => {
            Failure::new(FailureClass::Failed, error.to_string(), "windlass verify")
        }
    }
}
