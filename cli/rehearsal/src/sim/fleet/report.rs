//! What a rehearsed fleet did.

use std::time::Duration;

use serde::Serialize;
use windlass_apply::fleet::render::{strategy, time};
use windlass_engine::{Event, Record, Timestamp};
use windlass_history::report::columns::columns;
use windlass_history::report::format::{self, PushLine as _};
use windlass_workflows::fleet::{
    FleetHistory, FleetWave, MemberProgress, MemberState, is_failure_gate,
};

use super::rule::FleetRule;

/// Failures that the text lists. The JSON has all.
const LISTED: usize = 20;

/// Times are simulated seconds since the start.
#[derive(Serialize)]
pub struct RehearsedFleet {
    workflow: String,
    clusters: usize,
    /// How many of them ran in the simulator.
    simulated: usize,
    /// `stopped` if it waits at a gate for its failures.
    state: &'static str,
    simulated_seconds: u64,
    strategy: Vec<String>,
    waves: Vec<RehearsedWave>,
    failures: Vec<RehearsedFailure>,
    /// When it stopped for failures.
    stops: Vec<u64>,
    rule: FleetRule,
}

#[derive(Serialize)]
struct RehearsedWave {
    name: String,
    clusters: usize,
    done: usize,
    failed: usize,
    not_started: usize,
    most_at_once: usize,
    begins: Option<u64>,
    ends: Option<u64>,
}

#[derive(Serialize)]
struct RehearsedFailure {
    cluster: String,
    wave: String,
    at: Option<u64>,
    cause: String,
}

impl RehearsedFleet {
    pub(super) fn of(records: &[Record], simulated: usize, rule: FleetRule) -> Option<Self> {
        let (first, last) = records.first().zip(records.last())?;
        let mut history = FleetHistory::begin(first)?;
        for record in records {
            history.apply(record);
        }
        let input = &history.progress.input;
        let members = &history.progress.members;
        let since = |at: Timestamp| at.since(first.at).as_secs();
        let held = Duration::from_secs(input.strategy.min_success_seconds);
        let waves = input.waves.iter().enumerate().map(|(index, wave)| {
            let own: Vec<_> = members.iter().filter(|one| one.wave == index).collect();
            RehearsedWave::of(wave, &own, held, &since)
        });
        let failed = members.iter().filter(|one| is_failed(one));
        let failed = failed.map(|one| RehearsedFailure {
            cluster: one.name.clone(),
            wave: input.waves[one.wave].name.clone(),
            at: one.finished_at.map(since),
            cause: one.last_failure.clone().unwrap_or_default(),
        });
        let mut failures: Vec<_> = failed.collect();
        failures.sort_by_key(|failure| failure.at);
        let stops = records.iter().filter(
            |record| matches!(&record.event, Event::GateOpened { gate, .. } if is_failure_gate(gate)),
        );
        Some(Self {
            workflow: input.workflow.clone(),
            clusters: members.len(),
            simulated,
            state: match (last.event.ends_run(), failures.is_empty()) {
                (false, _) => "stopped",
                (true, true) => "completed",
                (true, false) => "ended with failures",
            },
            simulated_seconds: since(last.at),
            strategy: strategy(input),
            waves: waves.collect(),
            failures,
            stops: stops.map(|record| since(record.at)).collect(),
            rule,
        })
    }

    /// The failures that were asked for are the rehearsal's subject, not its fault.
    pub fn is_sound(&self) -> bool {
        !self.rule.has_failed_sample && self.rule.holds()
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        text.line(format!(
            "rehearsal of {} on {}: {} after {} of simulated time",
            self.workflow,
            format::count(self.clusters, "cluster"),
            self.state,
            time(self.simulated_seconds)
        ));
        for line in &self.strategy {
            text.line(format!("  {line}"));
        }
        let titles = ["WAVE", "CLUSTERS", "DONE", "FAILED", "NOT STARTED", "AT ONCE", "FROM", "TO"];
        let rows = self.waves.iter().map(RehearsedWave::row);
        let rows: Vec<_> = std::iter::once(titles.map(str::to_owned)).chain(rows).collect();
        text.extend(["\n", &columns(&rows, None), "\n"]);
        for failure in self.failures.iter().take(LISTED) {
            let at = time(failure.at.unwrap_or_default());
            text.line(format!("after {at}, {}: {}", failure.cluster, failure.cause));
        }
        if self.failures.len() > LISTED {
            text.line(format!("and {} more failures", self.failures.len() - LISTED));
        }
        for at in self.stops.iter().take(LISTED) {
            text.line(format!("after {} the fleet stopped and asked", time(*at)));
        }
        if self.state == "stopped" {
            text.line("--go-on approves each stop, and shows the rest");
        }
        text.line(if self.simulated < self.clusters {
            format!(
                "{} ran in the simulator; the others repeat their times. --full simulates all",
                format::count(self.simulated, "cluster")
            )
        } else {
            "every cluster ran in the simulator".to_owned()
        });
        text.push_str(&self.rule.text());
        text
    }
}

fn is_failed(member: &MemberProgress) -> bool {
    matches!(member.state, MemberState::Failed { .. })
}

impl RehearsedWave {
    /// A cluster has `held` its place after its run for so long. The soak of its wave holds none.
    fn of(
        wave: &FleetWave,
        own: &[&MemberProgress],
        held: Duration,
        since: &dyn Fn(Timestamp) -> u64,
    ) -> Self {
        let count = |is: &dyn Fn(&MemberProgress) -> bool| own.iter().filter(|one| is(one)).count();
        let starts = || own.iter().filter_map(|one| one.started_at);
        let under_way = |at: Timestamp| {
            count(&|one| {
                let left = one.completed_at.map(|it| it.plus(held)).or(one.finished_at);
                one.started_at.is_some_and(|start| start <= at) && left.is_none_or(|end| at < end)
            })
        };
        Self {
            name: wave.name.clone(),
            clusters: own.len(),
            done: count(&|one| one.state == MemberState::Done),
            failed: count(&is_failed),
            not_started: count(&|one| one.state == MemberState::Pending),
            most_at_once: starts().map(under_way).max().unwrap_or_default(),
            begins: starts().min().map(since),
            ends: own.iter().filter_map(|one| one.finished_at).max().map(since),
        }
    }

    fn row(&self) -> [String; 8] {
        let at = |seconds: Option<u64>| seconds.map_or_else(|| "-".to_owned(), time);
        [
            self.name.clone(),
            self.clusters.to_string(),
            self.done.to_string(),
            self.failed.to_string(),
            self.not_started.to_string(),
            self.most_at_once.to_string(),
            at(self.begins),
            at(self.ends),
        ]
    }
}
