//! What the journal knows of the runs that were started from files.

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::{Event, OpenRun, RunEnd, RunId};
use windlass_workflows::fleet::{AppliedFile, CLUSTER_SIGNAL, ClusterAction, ClusterOverride};

use crate::failure::Failure;
use crate::fleet::fleet_input;
use crate::journal::{JournalView, PLAN_SIGNAL};
use crate::report::fleet::FleetRowState;
use crate::report::parent::fleet_of;
use crate::runner::Runner;

/// A fleet, or a run that was started from a file without clusters.
#[derive(Clone, Debug)]
pub struct FileRun {
    pub state: OpenRun,
    /// Without lines, if its build recorded none.
    pub file: AppliedFile,
    /// The names of its clusters, by id.
    pub clusters: BTreeMap<String, String>,
}

/// The runs of files on some clusters, newest first.
pub struct FileRuns {
    runner: Runner,
    pub runs: Vec<FileRun>,
    /// The latest run of each of those clusters.
    latest: BTreeMap<String, OpenRun>,
}

impl Runner {
    /// `is_meant` is given a cluster's id and name.
    pub fn file_runs(&self, is_meant: impl Fn(&str, &str) -> bool) -> Result<FileRuns, Failure> {
        let mut found = FileRuns {
            runner: self.clone(),
            runs: Vec::new(),
            latest: BTreeMap::new(),
        };
        let Some(journal) = self.view_if_present()? else {
            return Ok(found);
        };
        let read = journal.runs();
        if let Some(damage) = read.damage {
            return Err(damage.into());
        }
        for state in read.runs.into_iter().rev() {
            if let Some(input) = fleet_input(&state) {
                let members = input
                    .members()
                    .map(|(_, one)| (one.id.clone(), one.name.clone()));
                let clusters: BTreeMap<String, String> = members.collect();
                if clusters.iter().any(|(id, name)| is_meant(id, name)) {
                    let file = input.file.unwrap_or(AppliedFile {
                        name: input.name,
                        lines: Vec::new(),
                    });
                    found.runs.push(FileRun {
                        state,
                        file,
                        clusters,
                    });
                }
            } else if let Some(id) = state.cluster.clone().filter(|id| is_meant(id, "")) {
                found
                    .latest
                    .entry(id.clone())
                    .or_insert_with(|| state.clone());
                if let Some(file) = file_of(&journal, state.run) {
                    let clusters = [(id.clone(), self.run_label(&state))].into();
                    found.runs.push(FileRun {
                        state,
                        file,
                        clusters,
                    });
                }
            }
        }
        Ok(found)
    }
}

fn file_of(journal: &JournalView, run: RunId) -> Option<AppliedFile> {
    let mut records = journal.records_of(run).map_while(Result::ok);
    let plan = records.find_map(|record| {
        let Event::SignalReceived {
            signal, payload, ..
        } = record.event
        else {
            return None;
        };
        (signal == PLAN_SIGNAL).then(|| payload.to_value())
    })?;
    serde_json::from_value(plan.get("file")?.clone()).ok()
}

impl FileRuns {
    /// The open run of the file with this name.
    pub fn open(&self, name: &str) -> Option<&FileRun> {
        (self.runs.iter()).find(|run| run.state.ended.is_none() && run.file.name == name)
    }

    /// The last runs of a file, back to its last change.
    fn unchanged<'a>(&'a self, file: &'a AppliedFile) -> impl Iterator<Item = &'a FileRun> {
        let named = self.runs.iter().filter(|run| run.file.name == file.name);
        named.take_while(move |run| run.file == *file)
    }

    /// The clusters that the file, as it is now, was carried out on: the run by the cluster's id.
    pub fn completed(&self, file: &AppliedFile) -> Result<BTreeMap<String, RunId>, Failure> {
        let mut completed = BTreeMap::new();
        for FileRun {
            state, clusters, ..
        } in self.unchanged(file)
        {
            if let Some(table) = self.runner.fleet_table(state.run)? {
                let journal = self.runner.view()?;
                for row in table.clusters {
                    let Some(run) = row.run else { continue };
                    let is_completed = || {
                        let ended = journal.run(run).ok().and_then(|read| read.view.state.ended);
                        matches!(ended, Some(RunEnd::Completed(_)))
                    };
                    if row.state == FleetRowState::Done || is_completed() {
                        completed.insert(row.cluster_id, run);
                    }
                }
            } else if matches!(state.ended, Some(RunEnd::Completed(_))) {
                completed.extend(clusters.keys().map(|id| (id.clone(), state.run)));
            }
        }
        Ok(completed)
    }

    /// How people have stopped the work of this file on `clusters`, by id, since it last changed:
    /// one sentence for each cancellation, rejection and skip.
    pub fn stops(
        &self,
        file: &AppliedFile,
        clusters: &BTreeSet<&str>,
    ) -> Result<Vec<String>, Failure> {
        let Some(last) = self.unchanged(file).next() else {
            return Ok(Vec::new());
        };
        let ahead = last
            .clusters
            .iter()
            .filter(|(id, _)| clusters.contains(id.as_str()));
        let (ids, names): (Vec<&String>, Vec<&String>) = ahead.unzip();
        let latest = ids.iter().filter_map(|id| self.latest.get(*id));
        let mut runs = vec![&last.state];
        // A run that the file's last fleet took over began before it.
        runs.extend(
            latest.filter(|run| run.run != last.state.run && run.last_at >= last.state.started_at),
        );
        let journal = self.runner.view()?;
        let mut stops = Vec::new();
        for run in runs {
            for record in journal.records_of(run.run) {
                let stop = stop_in(&record?.event, &names);
                let label = self.runner.run_label(run);
                stops.extend(stop.map(|stop| format!("{label}, run {:#}: {stop}", run.run)));
            }
        }
        Ok(stops)
    }

    /// An open fleet of another file that has not finished one of `clusters`, with its name.
    pub fn rival(
        &self,
        name: &str,
        clusters: &BTreeSet<&str>,
    ) -> Result<Option<(&FileRun, String)>, Failure> {
        use FleetRowState::{Done, Failed, Skipped};
        let open = self.runs.iter().filter(|run| run.state.ended.is_none());
        for run in open.filter(|run| run.file.name != name) {
            let rows = self.runner.fleet_table(run.state.run)?;
            let shared = rows
                .into_iter()
                .flat_map(|table| table.clusters)
                .find(|row| {
                    clusters.contains(row.cluster_id.as_str())
                        && ![Done, Failed, Skipped].contains(&row.state)
                });
            if let Some(row) = shared {
                return Ok(Some((run, row.cluster)));
            }
        }
        Ok(None)
    }
}

fn stop_in(event: &Event, clusters: &[&String]) -> Option<String> {
    if crate::restore::ends_for_lost_stop(event) {
        return Some("a person had stopped it before the journal was restored".to_owned());
    }
    let (what, by, reason) = if let Event::CancelRequested { by, reason } = event {
        ("cancelled".to_owned(), by.clone(), reason.clone())
    } else if let Event::GateRejected {
        gate, by, reason, ..
    } = event
    {
        (format!("gate {gate} rejected"), by.clone(), reason.clone())
    } else if let Event::SignalReceived {
        signal, payload, ..
    } = event
        && signal == CLUSTER_SIGNAL
    {
        let ClusterOverride {
            cluster,
            action,
            by,
            reason,
        } = payload.to().ok()?;
        let is_stop = action == ClusterAction::Skip && clusters.contains(&&cluster);
        is_stop.then(|| (format!("cluster {cluster} skipped"), by, Some(reason)))?
    } else {
        return None;
    };
    let reason = reason
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    // A fleet only passes on what its own history has.
    fleet_of(&by)
        .is_none()
        .then(|| format!("{what} by {by}{reason}"))
}
