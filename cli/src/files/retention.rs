//! How long ended runs stay in the journal, and the exports that replace them.

use std::fs::{DirBuilder, File};
use std::io::{BufWriter, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tempfile::NamedTempFile;
use windlass_engine::{Clock, Record, RunId, SystemClock, Timestamp};
use windlass_history::report::format;
use windlass_runner::export::{ExportSource, SigningKey};
use windlass_runner::{Failure, FailureClass, JournalView, PrunePlan, Runner};

use crate::files::archive_file;

pub(crate) struct Retention {
    age: Duration,
    exports: PathBuf,
}

impl Retention {
    pub(crate) fn new(age: &str, exports: &Path) -> Result<Self, Failure> {
        Ok(Self {
            age: format::parse_duration(age)
                .map_err(|e| Failure::usage(e, "write it as in: --older-than 90d"))?,
            exports: std::path::absolute(exports).map_err(|e| Failure::io("using", exports, &e))?,
        })
    }

    pub(crate) fn cutoff(&self) -> Timestamp {
        let age = i64::try_from(self.age.as_micros()).unwrap_or(i64::MAX);
        Timestamp::from_micros(SystemClock.now().as_micros().saturating_sub(age))
    }

    pub(crate) fn apply(&self, runner: &Runner, cutoff: Timestamp) -> Result<PrunePlan, Failure> {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        runner.prune(cutoff, &clock, &mut |journal, run| {
            self.archive(runner, journal, run, &SigningKey::of(runner.journal_dir()?)?)
        })
    }

    /// Where the exports are, and how to check them.
    pub(crate) fn describe(&self, runner: &Runner) -> Result<String, Failure> {
        let key = SigningKey::of(runner.journal_dir()?)?.public();
        Ok(format!(
            "exports in {}: `windlass verify FILE --signer {key}` checks one on any machine",
            self.exports.display()
        ))
    }

    /// An export from an interrupted prune is checked like a new one, and kept.
    fn archive(
        &self,
        runner: &Runner,
        journal: &JournalView,
        run: RunId,
        key: &SigningKey,
    ) -> Result<(), Failure> {
        let path = self.exports.join(format!("{run}.jsonl"));
        let failed = |error| Failure::io("writing", &path, &error);
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(&self.exports).map_err(failed)?;
        if !path.exists() {
            let file = NamedTempFile::new_in(&self.exports).map_err(failed)?;
            let mut out = BufWriter::new(file.as_file());
            // A fleet's export names the runs that an earlier release has pruned without it.
            ExportSource::new(runner, journal, run, key, &|_| {})?.write(
                None,
                &mut out,
                Some(&path),
            )?;
            out.flush().map_err(failed)?;
            drop(out);
            file.as_file().sync_all().map_err(failed)?;
            file.persist_noclobber(&path).map_err(|e| failed(e.error))?;
        }
        // The directory may be new, too.
        for synced in path.ancestors().take(3) {
            File::open(synced).and_then(|file| file.sync_all()).map_err(failed)?;
        }
        check_export(journal, run, &path)
    }
}

fn check_export(journal: &JournalView, run: RunId, path: &Path) -> Result<(), Failure> {
    let mut exported = Vec::new();
    let archive = archive_file::read(path, &mut |record| exported.push(record))?.own;
    let recorded: Vec<Record> = journal.records_of(run).collect::<Result<_, _>>()?;
    let same = |(one, other): (&Record, &Record)| one.at == other.at && one.event == other.event;
    let is_complete = exported.len() == recorded.len() && exported.iter().zip(&recorded).all(same);
    if is_complete && archive.run == run && archive.signer.is_some() {
        return Ok(());
    }
    Err(Failure::new(
        FailureClass::Failed,
        format!(
            "{} is not a complete export of run {run:#}, so the run was not removed",
            path.display()
        ),
        "move that file away, then retry",
    ))
}
