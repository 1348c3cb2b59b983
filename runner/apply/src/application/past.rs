//! What earlier runs of a file mean for the next one.

use std::collections::{BTreeMap, BTreeSet};

use windlass_cluster::lease::Stop;
use windlass_cluster::shell::quote;
use windlass_runner::{Failure, FailureClass, FileRuns, LeaseStop, has_goal};
use windlass_workflows::fleet::AppliedFile;

use crate::fleet::FleetFile;

/// Its maps have a sentence for each cluster's id. They are empty if the workflow has a goal, since
/// a cluster then shows whether it is done.
pub(super) struct FilePast {
    pub(super) runs: FileRuns,
    pub(super) done: BTreeMap<String, String>,
    /// Done with other options.
    repeated: BTreeMap<String, String>,
}

impl FilePast {
    pub(super) fn of(file: &FleetFile, runs: FileRuns) -> Result<Self, Failure> {
        let mut done = BTreeMap::new();
        let mut repeated = BTreeMap::new();
        if !has_goal(file.procedure.name()) {
            for (id, (run, earlier)) in runs.completed()? {
                if work(earlier).eq(work(&file.applied)) {
                    let why = format!("run {run:#} has completed; another `name` runs it again");
                    done.insert(id, why);
                } else {
                    repeated.insert(id, format!("run {run:#} has completed, with other options"));
                }
            }
        }
        Ok(Self { runs, done, repeated })
    }

    /// Why `--yes` is not enough for work on these clusters. Fails if another file has one of them.
    pub(super) fn stops(&self, clusters: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        if let Some((rival, cluster)) = self.runs.rival(clusters)? {
            let run = rival.state.run;
            let name = &rival.file.name;
            return Err(Failure::new(
                FailureClass::Busy,
                format!("fleet {name}, run {run:#}, is open and has not finished {cluster}"),
                format!(
                    "if this is its file, keep `name: {name}`; else wait, or leave the cluster \
                     out there: windlass skip {run:#} {} --reason '…'",
                    quote(&cluster)
                ),
            ));
        }
        let mut stops = self.runs.stops(clusters)?;
        stops.extend(clusters.iter().filter_map(|id| self.repeated.get(*id).cloned()));
        Ok(stops)
    }

    /// The same for what a cluster knows: the stops on its list, and one among its positions.
    pub(super) fn stops_on_cluster(
        &self,
        name: &str,
        listed: &[Stop],
        position: Option<&LeaseStop>,
    ) -> Result<Vec<String>, Failure> {
        let mut stops = self.runs.foreign_stops(name, listed)?;
        let is_news = |stop: &&LeaseStop| listed.iter().all(|it| it.run != Some(stop.run));
        if let Some(stop) = position.filter(is_news) {
            stops.extend(self.runs.lost_stop(name, stop)?);
        }
        Ok(stops)
    }
}

/// The lines that say what is done to a cluster.
fn work(file: &AppliedFile) -> impl Iterator<Item = &String> {
    let keys = ["workflow", "options", "overrides"];
    file.lines.iter().filter(move |line| keys.iter().any(|key| line.starts_with(key)))
}
