//! What the journal knows of the runs that were started from files.

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::{Event, OpenRun, RunEnd, RunId};
use windlass_workflows::fleet::{AppliedFile, CLUSTER_SIGNAL, ClusterAction, ClusterOverride};

use crate::failure::{Failure, FailureClass};
use crate::fleet::fleet_input;
use crate::journal::{JournalView, file_in};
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
pub const FILE_CHANGED: &str = "replaced by apply, since its file has changed";

/// The runs of the files with one name, and the open fleets of others.
pub struct FileRuns {
    runner: Runner,
    /// Newest first.
    own: Vec<FileRun>,
    others: Vec<FileRun>,
}

impl Runner {
    pub fn file_runs(&self, name: &str) -> Result<FileRuns, Failure> {
        let mut found = FileRuns {
            runner: self.clone(),
            own: Vec::new(),
            others: Vec::new(),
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
    records.find_map(|record| file_in(&record.event))
}

impl FileRuns {
    /// The open runs with the file's name.
    pub fn open(&self) -> impl Iterator<Item = &FileRun> {
        self.own.iter().filter(|run| run.state.ended.is_none())
    }

    /// By cluster id, the last run of the file that has completed there, and the file as it was
    /// when that run started.
    pub fn completed(&self) -> Result<BTreeMap<String, (RunId, &AppliedFile)>, Failure> {
        let mut completed = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for run in self.own.iter().rev() {
            for (id, own) in self.runs_by_cluster(run)? {
                // A later fleet may have adopted it.
                if seen.insert(own) && self.state(own)?.is_some_and(|it| has_completed(&it)) {
                    completed.insert(id, (own, &run.file));
                }
            }
        }
        Ok(completed)
    }

    fn runs_by_cluster(&self, run: &FileRun) -> Result<BTreeMap<String, RunId>, Failure> {
        let id = run.state.run;
        Ok(match self.runner.fleet_table(id)? {
            Some(table) => {
                let rows = table.clusters.into_iter();
                rows.filter_map(|row| Some((row.cluster_id, row.run?)))
                    .collect()
            }
            None => run.clusters.keys().map(|one| (one.clone(), id)).collect(),
        })
    }

    /// `None` if the run never started, or was pruned.
    fn state(&self, run: RunId) -> Result<Option<OpenRun>, Failure> {
        match self.runner.view()?.run(run) {
            Err(failure) if failure.kind == FailureClass::NotFound => Ok(None),
            read => Ok(Some(read?.view.state)),
        }
    }

    /// How the file's last run on each of `clusters`, by id, was stopped: one sentence for each
    /// cancellation, rejection and skip, and for each failed canary that is not tried again.
    pub fn stops(&self, clusters: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        let mut stops = self.failed_canaries(clusters)?;
        let mut left = clusters.clone();
        for run in &self.own {
            let is_last = |(id, _): &(&String, &String)| left.remove(id.as_str());
            let ahead: Vec<_> = run.clusters.iter().filter(is_last).collect();
            if ahead.is_empty() {
                continue;
            }
            let by_cluster = self.runs_by_cluster(run)?;
            let mut names = Vec::new();
            for (id, name) in ahead {
                let own = by_cluster.get(id).map(|own| self.state(*own));
                match own.transpose()?.flatten() {
                    Some(own) if has_completed(&own) => continue,
                    Some(own) if own.run != run.state.run => {
                        stops.extend(self.stops_of(&own, &[])?);
                    }
                    Some(_) | None => {}
                }
                names.push(name);
            }
            if !names.is_empty() {
                stops.extend(self.stops_of(&run.state, &names)?);
            }
        }
        Ok(stops)
    }

    fn stops_of(&self, run: &OpenRun, clusters: &[&String]) -> Result<Vec<String>, Failure> {
        let label = self.runner.run_label(run);
        let mut stops = Vec::new();
        for record in self.runner.view()?.records_of(run.run) {
            let stop = stop_in(&record?.event, clusters);
            stops.extend(stop.map(|stop| format!("{label}, run {:#}: {stop}", run.run)));
        }
        Ok(stops)
    }

    fn failed_canaries(&self, again: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        let Some(last) = self.own.first().map(|last| last.state.run) else {
            return Ok(Vec::new());
        };
        let rows = self.runner.fleet_table(last)?;
        let rows = rows.into_iter().flat_map(|table| table.clusters);
        let failed = rows.filter(|row| row.canary && row.state == FleetRowState::Failed);
        let passed_over = failed.filter(|row| !again.contains(row.cluster_id.as_str()));
        let line = |row: FleetRow| {
            format!(
                "the canary {} failed in run {last:#}: {}",
                row.cluster, row.reason
            )
        };
        Ok(passed_over.map(line).collect())
    }

    /// A sentence for each pause that a person has put on an open run, or on its clusters' runs.
    pub fn pauses(&self, run: &FileRun) -> Result<Vec<String>, Failure> {
        let mut runs: BTreeSet<RunId> = self.runs_by_cluster(run)?.into_values().collect();
        runs.insert(run.state.run);
        let mut pauses = Vec::new();
        for id in runs {
            let Some(state) = self.state(id)?.filter(|state| state.ended.is_none()) else {
                continue;
            };
            let label = self.runner.run_label(&state);
            let pause = state.paused.filter(|pause| pause.reason != FILE_CHANGED);
            pauses.extend(pause.map(|pause| {
                format!(
                    "{label}, run {id:#}, is paused by {}: {}",
                    pause.by, pause.reason
                )
            }));
        }
        Ok(pauses)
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

fn has_completed(run: &OpenRun) -> bool {
    matches!(run.ended, Some(RunEnd::Completed(_)))
}

fn stop_in(event: &Event, clusters: &[&String]) -> Option<String> {
    if crate::restore::ends_for_lost_stop(event) {
        return Some(
            "a person had stopped it, or may have, before the journal was restored".to_owned(),
        );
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
