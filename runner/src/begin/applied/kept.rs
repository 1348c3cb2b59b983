//! The stops that outlast a prune: for each file a key in etcd, or a file in the journal's
//! directory.

use std::collections::BTreeMap;
use std::fs;
use std::io;

use super::stops::FileStop;
use super::{FileRun, FileRuns};
use crate::documents::replace_file::replace_file;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;
use crate::transfer::PrunePlan;

impl Runner {
    /// Stores the last stops of each file that may lose a run to this prune.
    pub(crate) fn keep_stops(&self, plan: &PrunePlan) -> Result<(), Failure> {
        if plan.removed.is_empty() {
            return Ok(());
        }
        let mut files: BTreeMap<String, Vec<FileRun>> = BTreeMap::new();
        for run in self.all_file_runs()? {
            files.entry(run.file.name.clone()).or_default().push(run);
        }
        // A fleet that stays may lose the runs of its clusters.
        files.retain(|_, own| own.iter().any(|run| run.state.started_at < plan.cutoff));
        for (name, own) in files {
            let runs = FileRuns {
                runner: self.clone(),
                name,
                own,
                others: Vec::new(),
            };
            let stops = runs.lasting_stops()?;
            if stops != self.read_kept_stops(&runs.name)? {
                self.write_kept_stops(&runs.name, &stops)?;
            }
        }
        Ok(())
    }

    pub(super) fn read_kept_stops(&self, file: &str) -> Result<Vec<FileStop>, Failure> {
        if self.view_if_present()?.is_none() {
            return Ok(Vec::new());
        }
        let key = key_of(file);
        let text = if let Some(store) = self.etcd()? {
            store.value(&key)?.map(|value| value.text)
        } else {
            let path = self.journal_dir()?.join(&key);
            match fs::read_to_string(&path) {
                Ok(text) => Some(text),
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                Err(error) => return Err(Failure::io("reading", &path, &error)),
            }
        };
        let stops = serde_json::from_str(text.as_deref().unwrap_or("[]"));
        stops.map_err(|error| unusable(file, &error))
    }

    fn write_kept_stops(&self, file: &str, stops: &[FileStop]) -> Result<(), Failure> {
        let key = key_of(file);
        let text = serde_json::to_string(stops).map_err(|error| unusable(file, &error))?;
        if let Some(store) = self.etcd()? {
            return Ok(store.put_value(&key, &text)?);
        }
        replace_file(self.journal_dir()?, &key, &text)
    }
}

impl FileRuns {
    /// Leaves out those of an open run, which a person may still take back.
    fn lasting_stops(&self) -> Result<Vec<FileStop>, Failure> {
        let clusters = self.own.iter().flat_map(|run| run.clusters.keys());
        let mut recorded = self.recorded_stops(&clusters.map(String::as_str).collect())?;
        recorded.retain(|stop| self.open().all(|run| run.state.started_at != stop.since));
        let mut stops = self.kept_stops()?;
        recorded.retain(|stop| stops.iter().all(|kept| kept.text != stop.text));
        stops.extend(recorded);
        Ok(stops)
    }
}

fn key_of(file: &str) -> String {
    format!("stops-{:.16}.json", blake3::hash(file.as_bytes()).to_hex())
}

fn unusable(file: &str, error: &serde_json::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the stops that the journal keeps for {file} are not valid: {error}"),
        format!(
            "make sure that no one has stopped it, then delete the journal's file or value {}",
            key_of(file)
        ),
    )
}
