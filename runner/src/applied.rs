//! What the journal knows of the runs that were started from files.

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::{Event, OpenRun, RunEnd, RunId};
use windlass_workflows::fleet::{AppliedFile, CLUSTER_SIGNAL, ClusterAction, ClusterOverride};

use crate::failure::{Failure, FailureClass};
use crate::fleet::fleet_input;
use crate::journal::{JournalView, PLAN_SIGNAL};
use crate::labels;
use crate::report::fleet::{FleetRow, FleetRowState};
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

/// The reason with which a run is ended for a new one. That is no stop.
pub const FILE_CHANGED: &str = "its file has changed";

/// The runs of the files with one name, and the open fleets of others.
pub struct FileRuns {
    runner: Runner,
    /// Newest first.
    own: Vec<FileRun>,
    others: Vec<FileRun>,
    /// By cluster id.
    latest: BTreeMap<String, OpenRun>,
}

impl Runner {
    pub fn file_runs(&self, name: &str) -> Result<FileRuns, Failure> {
        let mut found = FileRuns {
            runner: self.clone(),
            own: Vec::new(),
            others: Vec::new(),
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
            let (file, clusters) = if let Some(input) = fleet_input(&state) {
                let members = input.members();
                let clusters = members.map(|(_, one)| (one.id.clone(), one.name.clone()));
                let clusters = clusters.collect();
                let unrecorded = AppliedFile {
                    name: input.name,
                    lines: Vec::new(),
                };
                (input.file.unwrap_or(unrecorded), clusters)
            } else if let Some(id) = &state.cluster {
                (found.latest.entry(id.clone())).or_insert_with(|| state.clone());
                let has_file = labels::file(&state).is_some();
                let Some(file) = has_file.then(|| file_of(&journal, state.run)).flatten() else {
                    continue;
                };
                (file, [(id.clone(), self.run_label(&state))].into())
            } else {
                continue;
            };
            let run = FileRun {
                state,
                file,
                clusters,
            };
            if run.file.name == name {
                found.own.push(run);
            } else if run.state.ended.is_none() {
                found.others.push(run);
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
    /// The open runs with the file's name.
    pub fn open(&self) -> impl Iterator<Item = &FileRun> {
        self.own.iter().filter(|run| run.state.ended.is_none())
    }

    /// By cluster id, the last run of the file that has completed there, and the file as it was.
    pub fn completed(&self) -> Result<BTreeMap<String, (RunId, &AppliedFile)>, Failure> {
        let mut completed = BTreeMap::new();
        for run in self.own.iter().rev() {
            let candidates: Vec<RunId> = match self.runner.fleet_table(run.state.run)? {
                Some(table) => table.clusters.iter().filter_map(|row| row.run).collect(),
                None => vec![run.state.run],
            };
            let journal = self.runner.view()?;
            for candidate in candidates {
                let state = match journal.run(candidate) {
                    // It never began, or was pruned.
                    Err(failure) if failure.kind == FailureClass::NotFound => continue,
                    read => read?.view.state,
                };
                if let (Some(id), Some(RunEnd::Completed(_))) = (state.cluster, state.ended) {
                    completed.insert(id, (candidate, &run.file));
                }
            }
        }
        Ok(completed)
    }

    /// How people have stopped the file's last run on each of `clusters`, by id: one sentence for
    /// each cancellation, rejection and skip.
    pub fn stops(&self, clusters: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        let mut stopped: BTreeMap<RunId, (&OpenRun, Vec<&String>)> = BTreeMap::new();
        for id in clusters {
            let Some(last) = self.own.iter().find(|run| run.clusters.contains_key(*id)) else {
                continue;
            };
            // A run that a fleet has adopted began before it.
            let own = (self.latest.get(*id)).filter(|run| run.last_at >= last.state.started_at);
            if own.is_some_and(|run| matches!(run.ended, Some(RunEnd::Completed(_)))) {
                continue;
            }
            for run in own.into_iter().chain([&last.state]) {
                let (_, names) = stopped.entry(run.run).or_insert((run, Vec::new()));
                names.push(&last.clusters[*id]);
            }
        }
        let mut stops = Vec::new();
        for (id, (run, names)) in stopped {
            let label = self.runner.run_label(run);
            for record in self.runner.view()?.records_of(id) {
                let stop = stop_in(&record?.event, &names);
                stops.extend(stop.map(|stop| format!("{label}, run {id:#}: {stop}")));
            }
        }
        Ok(stops)
    }

    /// An open fleet of another file that has not finished one of `clusters`, with its name.
    pub fn rival(&self, clusters: &BTreeSet<&str>) -> Result<Option<(&FileRun, String)>, Failure> {
        use FleetRowState::{Done, Failed, Skipped};
        let is_shared = |id: &String| clusters.contains(id.as_str());
        for run in (self.others.iter()).filter(|run| run.clusters.keys().any(is_shared)) {
            let table = self.runner.fleet_table(run.state.run)?;
            let mut rows = table.into_iter().flat_map(|table| table.clusters);
            let is_ahead = |row: &FleetRow| ![Done, Failed, Skipped].contains(&row.state);
            if let Some(row) = rows.find(|row| is_shared(&row.cluster_id) && is_ahead(row)) {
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
        if reason.as_ref().is_some_and(|it| it.ends_with(FILE_CHANGED)) {
            return None;
        }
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
