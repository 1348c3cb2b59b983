//! How people have stopped a file's last runs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::lease::Stop;
use windlass_engine::{Event, OpenRun, Timestamp};
use windlass_history::report::fleet::{FleetRow, FleetRowState};
use windlass_history::report::stop::describe;
use windlass_history::run::plan_signal::FILE_SIGNAL;
use windlass_history::run::recorded::{Decision, DecisionKind, Origin, ends_for_lost_stop};

use super::{FileRun, FileRuns, has_completed};
use crate::failure::Failure;
use crate::restore::LeaseStop;
use crate::stops::RunWord;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileStop {
    pub(super) text: String,
    /// When the file's run started.
    pub(super) since: Timestamp,
    /// By id.
    clusters: Vec<String>,
    /// A failed canary stops the other clusters, unless it is tried again.
    is_canary: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_skip: bool,
}

/// A cluster's id and name.
type NamedCluster<'a> = (&'a String, &'a String);

impl FileRuns {
    /// How the file's last run on each of `clusters`, by id, was stopped: one sentence for each
    /// cancellation, rejection, skip and change of its calendar, and for each failed canary that is
    /// not tried again.
    pub fn stops(&self, clusters: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        self.sentences(clusters, |_| true)
    }

    /// Those of [`stops`](Self::stops) that are the skip of a cluster.
    pub fn skips(&self, clusters: &BTreeSet<&str>) -> Result<Vec<String>, Failure> {
        self.sentences(clusters, |stop| stop.is_skip)
    }

    fn sentences(
        &self,
        clusters: &BTreeSet<&str>,
        is_wanted: fn(&FileStop) -> bool,
    ) -> Result<Vec<String>, Failure> {
        let mut stops = self.recorded_stops(clusters)?;
        stops.extend(self.kept_stops()?);
        let mut texts = Vec::new();
        for stop in stops.into_iter().filter(is_wanted) {
            let has_work = stop.clusters.iter().any(|id| clusters.contains(&**id));
            if has_work != stop.is_canary && !texts.contains(&stop.text) {
                texts.push(stop.text);
            }
        }
        Ok(texts)
    }

    /// A sentence for each of these stops of a cluster's list that [`stops`](Self::stops) does not
    /// have from one of the file's own runs.
    pub fn foreign_stops(&self, cluster: &str, stops: &[Stop]) -> Result<Vec<String>, Failure> {
        let mut own = BTreeSet::new();
        for run in self.own.iter().filter(|_| !stops.is_empty()) {
            own.extend(self.runs_by_cluster(run)?.into_values());
        }
        let mut lines = Vec::new();
        for stop in stops {
            let is_known = match stop.run.filter(|run| own.contains(run)) {
                Some(run) => RunWord::of(run, &self.runner.history(run)?).is_ending,
                None => false,
            };
            if !is_known {
                lines.push(format!("{cluster}: {}", describe(stop)));
            }
        }
        Ok(lines)
    }

    /// A sentence for a stop that only the lease of `cluster` has. The lease names no file, so it
    /// counts for all.
    pub fn lost_stop(&self, cluster: &str, stop: &LeaseStop) -> Result<Option<String>, Failure> {
        let LeaseStop { run, position } = stop;
        if self.runner.view_if_present()?.is_some() && self.state(*run)?.is_some() {
            return Ok(None);
        }
        Ok(Some(format!(
            "{cluster}: its lease says that run {run:#} {position}; this journal lacks that run"
        )))
    }

    /// The stops that prunes have kept, as far as no later run has overruled them.
    pub(super) fn kept_stops(&self) -> Result<Vec<FileStop>, Failure> {
        let mut stops = self.runner.read_kept_stops(&self.name)?;
        for stop in &mut stops {
            for later in self.own.iter().filter(|run| run.state.started_at > stop.since) {
                stop.clusters.retain(|id| !stop.is_canary && !later.clusters.contains_key(id));
            }
        }
        stops.retain(|stop| !stop.clusters.is_empty());
        Ok(stops)
    }

    /// The stops of the runs that are in the journal.
    pub(super) fn recorded_stops(
        &self,
        clusters: &BTreeSet<&str>,
    ) -> Result<Vec<FileStop>, Failure> {
        let mut stops = self.failed_canaries()?;
        let mut left = clusters.clone();
        for run in &self.own {
            let is_last = |(id, _): &NamedCluster<'_>| left.remove(id.as_str());
            let ahead: Vec<_> = run.clusters.iter().filter(is_last).collect();
            if ahead.is_empty() {
                continue;
            }
            let by_cluster = self.runs_by_cluster(run)?;
            let mut unfinished = Vec::new();
            for cluster in ahead {
                let own = by_cluster.get(cluster.0).map(|own| self.state(*own));
                match own.transpose()?.flatten() {
                    Some(own) if has_completed(&own) => continue,
                    Some(own) if own.run != run.state.run => {
                        stops.extend(self.stops_of(run, &own, &[cluster])?);
                    }
                    Some(_) | None => {}
                }
                unfinished.push(cluster);
            }
            if !unfinished.is_empty() {
                stops.extend(self.stops_of(run, &run.state, &unfinished)?);
            }
        }
        Ok(stops)
    }

    /// `run` is the file's run, or that of one of its clusters.
    fn stops_of(
        &self,
        of_file: &FileRun,
        run: &OpenRun,
        clusters: &[NamedCluster<'_>],
    ) -> Result<Vec<FileStop>, Failure> {
        let label = self.runner.run_label(run);
        let file_applied = self.last_application(of_file)?;
        let mut stops = Vec::new();
        for record in self.runner.view()?.records_of(run.run) {
            let record = record?;
            let Some((text, only)) = stop_in(&record.event, record.global <= file_applied) else {
                continue;
            };
            let is_meant = |name: &String| only.as_ref().is_none_or(|only| only == name);
            let meant = clusters.iter().filter(|(_, name)| is_meant(name));
            stops.push(FileStop {
                text: format!("{label}, run {:#}: {text}", run.run),
                since: of_file.state.started_at,
                clusters: meant.map(|(id, _)| (*id).clone()).collect(),
                is_canary: false,
                is_skip: only.is_some(),
            });
        }
        Ok(stops)
    }

    /// The place in the journal at which `apply` last changed or replaced this run. It has shown
    /// what the file lacks of the run's calendar until then.
    fn last_application(&self, of_file: &FileRun) -> Result<u64, Failure> {
        let mut last = 0;
        for record in self.runner.view()?.records_of(of_file.state.run) {
            let record = record?;
            let is_file = matches!(&record.event, Event::SignalReceived { signal, .. } if signal == FILE_SIGNAL);
            let is_replacement = Decision::of(&record.event).is_some_and(|it| {
                it.kind == DecisionKind::Cancel && it.origin == Origin::Replacement
            });
            if is_file || is_replacement {
                last = record.global;
            }
        }
        Ok(last)
    }

    fn failed_canaries(&self) -> Result<Vec<FileStop>, Failure> {
        let Some(last) = self.own.first().map(|last| &last.state) else {
            return Ok(Vec::new());
        };
        let rows = self.runner.fleet_table(last.run)?;
        let rows = rows.into_iter().flat_map(|table| table.clusters);
        let failed = rows.filter(|row| row.canary && row.state == FleetRowState::Failed);
        let stop = |row: FleetRow| FileStop {
            text: format!(
                "the canary {} failed in run {:#}: {}",
                row.cluster, last.run, row.reason
            ),
            since: last.started_at,
            clusters: vec![row.cluster_id],
            is_canary: true,
            is_skip: false,
        };
        Ok(failed.map(stop).collect())
    }
}

/// A person's stop as a sentence, and the name of its cluster if it is a skip. A new run has the
/// file's calendar, so a change of it counts too, unless `apply` has shown that already.
fn stop_in(event: &Event, is_shown: bool) -> Option<(String, Option<String>)> {
    if ends_for_lost_stop(event) {
        let text = "a person had stopped it, or may have, before the journal was restored";
        return Some((text.to_owned(), None));
    }
    // A fleet only passes on what its own history has.
    let decision = Decision::of(event).filter(|it| it.origin == Origin::Person)?;
    match &decision.kind {
        DecisionKind::Cancel => Some((decision.describe("cancelled"), None)),
        // Also one that has not ended the run: released digests cover it.
        DecisionKind::Reject { gate, .. } => {
            Some((decision.describe(&format!("gate {gate} rejected")), None))
        }
        DecisionKind::SkipCluster(name) => {
            let text = decision.describe(&format!("cluster {name} skipped"));
            Some((text, Some(name.clone())))
        }
        DecisionKind::Reschedule if !is_shown => {
            let Decision { by, reason, .. } = decision;
            let reason = reason.map_or_default(|it| format!(" ({it})"));
            let text = format!("calendar changed by {by}{reason}; a new run has only the file's");
            Some((text, None))
        }
        DecisionKind::Reschedule
        | DecisionKind::Pause
        | DecisionKind::Withdraw(_)
        | DecisionKind::OverrideStep
        | DecisionKind::RetryCluster => None,
    }
}
