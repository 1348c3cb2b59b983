//! The stops that outlast a prune, in a document for each file.

use std::collections::BTreeMap;

use super::stops::FileStop;
use super::{FileRun, FileRuns};
use crate::documents::Document;
use crate::failure::Failure;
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
            let runs = FileRuns { runner: self.clone(), name, own, others: Vec::new() };
            let stops = runs.lasting_stops()?;
            if stops != self.read_kept_stops(&runs.name)? {
                self.documents()?.write(&stops_of(&runs.name), &stops)?;
            }
        }
        Ok(())
    }

    pub(super) fn read_kept_stops(&self, file: &str) -> Result<Vec<FileStop>, Failure> {
        if self.view_if_present()?.is_none() {
            return Ok(Vec::new());
        }
        Ok(self.documents()?.read(&stops_of(file))?.unwrap_or_default())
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

fn stops_of(file: &str) -> Document<Vec<FileStop>> {
    let name = format!("stops-{:.16}.json", blake3::hash(file.as_bytes()).to_hex());
    let remedy =
        format!("make sure that no one has stopped {file}, then delete this record of its stops");
    Document::named(&name, &name, &remedy)
}
