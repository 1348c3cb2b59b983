//! The runs of a fleet's clusters, as the fleet's report, history and export include them.

use windlass_engine::{Effect, Event, Record, RunId, Timestamp};
use windlass_workflows::fleet::FleetHistory;

use crate::report::identity::Identities;
use crate::report::logbook::{LogFilter, Logbook};
use crate::run::recorded::fleet_of;

/// One run that a fleet has started or adopted.
#[derive(Clone, Debug)]
pub struct ClusterRun {
    /// The cluster's name in the fleet.
    pub cluster: String,
    /// Its name on screens.
    pub label: String,
    pub run: RunId,
    /// Empty if its history is not at hand.
    pub records: Vec<Record>,
}

/// What a person has done in the run of a fleet's cluster.
pub struct ClusterDecision<'a> {
    pub label: &'a str,
    pub record: &'a Record,
    /// As the run's own history words it.
    pub text: String,
    /// Who vouches for the person's name.
    pub identity: Option<String>,
}

/// The whole history of a fleet. `None` unless the records are a fleet's.
pub fn fleet_history(records: &[Record]) -> Option<FleetHistory> {
    let mut history = FleetHistory::begin(records.first()?)?;
    for record in records {
        history.apply(record);
    }
    Some(history)
}

/// The runs that a history names, still without their records. Empty unless it is a fleet's.
pub fn runs_of_fleet(records: &[Record]) -> Vec<ClusterRun> {
    let Some(history) = fleet_history(records) else {
        return Vec::new();
    };
    let members: Vec<_> = history.progress.input.members().collect();
    let run = |(index, run): (usize, RunId)| ClusterRun {
        cluster: members[index].1.name.clone(),
        label: members[index].1.label().to_owned(),
        run,
        records: Vec::new(),
    };
    history.runs().map(run).collect()
}

/// The decisions in all of these runs, in the order of time.
pub fn cluster_decisions(runs: &[ClusterRun]) -> Vec<ClusterDecision<'_>> {
    let mut decisions = Vec::new();
    for run in runs {
        let identities = Identities::of(&run.records);
        let mut logbook = Logbook::plain().on_cluster(Some(run.label.clone()));
        for record in &run.records {
            // The line about its plan follows, and names the people behind that start.
            let is_fleets_start =
                matches!(&record.event, Event::RunStarted { by, .. } if fleet_of(by).is_some());
            if let Some(line) = logbook.line(record)
                && LogFilter::People.keeps(&line)
                && !is_fleets_start
            {
                decisions.push(ClusterDecision {
                    label: &run.label,
                    record,
                    text: line.text,
                    identity: identities.describe(record.seq),
                });
            }
        }
    }
    decisions.sort_by_key(|decision| decision.record.at);
    decisions
}

impl ClusterRun {
    /// When it first wrote to its cluster. Its start may be days earlier, before its window.
    pub fn began_at(&self) -> Option<Timestamp> {
        let is_write = |record: &&Record| matches!(record.event, Event::ActivityScheduled { class, .. } if class != Effect::Observe);
        self.records.iter().find(is_write).map(|record| record.at)
    }

    pub fn ended_at(&self) -> Option<Timestamp> {
        let last = self.records.last()?;
        last.event.ends_run().then_some(last.at)
    }
}
