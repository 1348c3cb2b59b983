//! What the journal knows of the runs that were started from files.

mod kept;
mod stops;

use std::collections::{BTreeMap, BTreeSet};

use windlass_engine::{OpenRun, RunEnd, RunId};
use windlass_history::report::fleet::{FleetRow, FleetRowState};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::labels;
use windlass_history::run::plan_signal::file_in;
use windlass_history::run::recorded::is_pause_to_replace;
use windlass_workflows::fleet::AppliedFile;

use crate::begin::start::StartOptions;
use crate::failure::{Failure, FailureClass};
use crate::journal::JournalView;
use crate::runner::Runner;
use crate::stops::{RunWord, withdrawals_in};

/// A fleet, or a run that was started from a file without clusters.
#[derive(Clone, Debug)]
pub struct FileRun {
    pub state: OpenRun,
    /// As last applied. Without lines, if its build recorded none.
    pub file: AppliedFile,
    /// The names of its clusters, by id.
    pub clusters: BTreeMap<String, String>,
}

/// A sentence for each pause of a file's open runs, and for each approval that was withdrawn.
#[derive(Default)]
pub struct Objections {
    pub pauses: Vec<String>,
    /// The pauses that a cluster's list has, and that so hold a new run too.
    pub lasting_pauses: BTreeSet<String>,
    pub withdrawals: Vec<String>,
}

/// The runs of the files with one name, and the open fleets of others.
pub struct FileRuns {
    runner: Runner,
    name: String,
    /// Newest first.
    own: Vec<FileRun>,
    others: Vec<FileRun>,
}

impl Runner {
    pub fn file_runs(&self, name: &str) -> Result<FileRuns, Failure> {
        let all = self.all_file_runs()?.into_iter();
        let (own, mut others): (Vec<_>, Vec<_>) = all.partition(|run| run.file.name == name);
        others.retain(|run| run.state.ended.is_none());
        Ok(FileRuns { runner: self.clone(), name: name.to_owned(), own, others })
    }

    /// Newest first.
    fn all_file_runs(&self) -> Result<Vec<FileRun>, Failure> {
        let Some(journal) = self.view_if_present()? else {
            return Ok(Vec::new());
        };
        let read = journal.runs();
        if let Some(damage) = read.damage {
            return Err(damage.into());
        }
        let newest_first = read.runs.into_iter().rev();
        Ok(newest_first.filter_map(|state| self.file_run(&journal, state)).collect())
    }

    fn file_run(&self, journal: &JournalView, state: OpenRun) -> Option<FileRun> {
        let (mut file, clusters) = if let Some(input) = fleet_input(&state) {
            let members = input.members();
            let clusters = members.map(|(_, one)| (one.id.clone(), one.name.clone()));
            let clusters = clusters.collect();
            let unrecorded = AppliedFile { name: input.name.clone(), lines: Vec::new() };
            (input.file.clone().unwrap_or(unrecorded), clusters)
        } else {
            labels::file(&state)?;
            let cluster = (state.cluster.clone()?, self.run_label(&state));
            (files_of(journal, state.run).next()?, [cluster].into())
        };
        if labels::is_applied_again(&state) {
            file = files_of(journal, state.run).last().unwrap_or(file);
        }
        Some(FileRun { state, file, clusters })
    }

    /// Fails if the file has had another run on one of these clusters since its plan was made,
    /// also if that has ended: the plan knows neither its work nor how it ended.
    pub(crate) fn refuse_overtaken(
        &self,
        options: &StartOptions,
        clusters: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        let Some((file, known)) = options.file.as_ref().zip(options.known_runs.as_ref()) else {
            return Ok(());
        };
        let is_news = |run: &&FileRun| {
            !known.contains(&run.state.run)
                && run.clusters.keys().any(|id| clusters.contains(id.as_str()))
        };
        let runs = self.file_runs(&file.name)?;
        let Some(other) = runs.own.iter().find(is_news) else {
            return Ok(());
        };
        Err(Failure::new(
            FailureClass::Busy,
            format!(
                "no run was started: run {:#} of this file has started since the plan was made",
                other.state.run
            ),
            "apply the file again, to see what is left",
        ))
    }
}

/// The file that a run was started from, unless it is a fleet, and then those applied to it.
fn files_of(journal: &JournalView, run: RunId) -> impl Iterator<Item = AppliedFile> {
    let records = journal.records_of(run).map_while(Result::ok);
    records.filter_map(|record| file_in(&record.event))
}

impl FileRuns {
    /// For [`StartOptions::known_runs`].
    pub fn ids(&self) -> BTreeSet<RunId> {
        self.own.iter().map(|run| run.state.run).collect()
    }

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
                rows.filter_map(|row| Some((row.cluster_id, row.run?))).collect()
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

    /// What people have said against an open run, or against its clusters' runs.
    pub fn objections(&self, run: &FileRun) -> Result<Objections, Failure> {
        let mut runs: BTreeSet<RunId> = self.runs_by_cluster(run)?.into_values().collect();
        runs.insert(run.state.run);
        let runs: Vec<RunId> = runs.into_iter().collect();
        let reader = self.runner.following(&runs)?;
        let mut found = Objections::default();
        for id in runs {
            let Some(state) = self.state(id)?.filter(|state| state.ended.is_none()) else {
                continue;
            };
            let title = format!("{}, run {id:#}", self.runner.run_label(&state));
            let history = reader.history(id)?;
            let withdrawals = withdrawals_in(&history).into_iter();
            found.withdrawals.extend(withdrawals.map(|line| format!("{title}: {line}")));
            if let Some(pause) = state.paused.as_ref().filter(|it| !is_pause_to_replace(it)) {
                let text = format!("{title}, is paused by {}: {}", pause.by, pause.reason);
                if self.runner.has_list(&state) && RunWord::of(id, &history).is_paused_on_list() {
                    found.lasting_pauses.insert(text.clone());
                }
                found.pauses.push(text);
            }
        }
        Ok(found)
    }

    /// An open fleet of another file that has not finished one of `clusters`, with its name.
    pub fn rival(&self, clusters: &BTreeSet<&str>) -> Result<Option<(&FileRun, String)>, Failure> {
        use FleetRowState::{Done, Failed, Skipped};
        let is_shared = |id: &String| clusters.contains(id.as_str());
        for run in self.others.iter().filter(|run| run.clusters.keys().any(is_shared)) {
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
