//! Adds to a fleet's table what each cluster needs, and when it is expected to work.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_engine::view::StepKind;
use windlass_engine::{Effect, RunId, Timestamp};
use windlass_workflows::fleet::{
    FleetHistory, FleetMember, MemberForecast, MemberProgress, MemberState, wave_gate,
};

use crate::local_time;
use crate::report::fleet::{FleetRow, FleetRowState, FleetTable};
use crate::report::forecast::Forecast;
use crate::report::schedule::RunSchedule;
use crate::report::{person, recheck};
use crate::run::fleet_schedule::{MemberWork, WaveEstimate, WorkProfile, estimate_waves};
use crate::run::model::RunModel;
use crate::run::needs::{Need, NeedDeadline};
use crate::run::planned_gate::is_ahead;
use crate::run::state::RunState;

/// The reasons for which the fleet's clusters need a person.
#[derive(Default)]
struct ClusterCalls {
    /// Each with the cluster, and the words of its own `status`.
    present: Vec<(NeedDeadline, String, Need, String)>,
    /// Each with the gate, as in `gate release-pool-worker of east`.
    coming: Vec<(Timestamp, String)>,
}

impl FleetTable {
    /// `model_of` gives the model of a cluster's open run.
    #[must_use]
    pub fn with_outlook<'a>(
        mut self,
        fleet: &RunModel,
        model_of: impl Fn(RunId) -> Option<&'a RunModel>,
    ) -> Self {
        let state = &fleet.view.state;
        let goes_on = state.ended.is_none() && !state.cancelling;
        let Some(history) = fleet.fleet.as_ref().filter(|_| goes_on) else {
            return self;
        };
        let now = self.now;
        let names = self.clusters.iter().map(|row| row.cluster.clone());
        let rows: BTreeMap<String, usize> = names.zip(0..).collect();
        let mut calls = ClusterCalls::default();
        let mut work = Vec::new();
        for ((_, planned), member) in self.progress.input.members().zip(&self.progress.members) {
            let row = &mut self.clusters[rows[&member.name]];
            let is_running = matches!(member.state, MemberState::Running { .. });
            if let Some(run) = member.run.filter(|_| is_running).and_then(&model_of) {
                row.follow(run, &mut calls, now);
                row.approved_ahead = unused_approvals(run, planned);
            }
            work.push(row.work_left(history, planned, member, now));
        }
        // What follows a cluster without a forecast has none either.
        let work: Option<Vec<MemberWork>> = work.into_iter().collect();
        if let Some(work) = work.filter(|_| !self.stopped && !state.is_suspended()) {
            let failures = |wave| self.progress.failures_against(wave);
            let waves = estimate_waves(&self.progress.input, &work, failures, now);
            self.add_estimates(fleet, &waves, &rows, &mut calls);
        }
        let soak = Duration::from_secs(self.progress.input.strategy.min_success_seconds);
        for row in &mut self.clusters {
            let is_over = matches!(
                row.state,
                FleetRowState::Done | FleetRowState::Failed | FleetRowState::Skipped
            );
            let ends = row.ends_at.filter(|_| !is_over && !row.waits_for_person());
            row.time_left_seconds = ends.map(|at| at.plus(soak).since(now).as_secs());
        }
        for member in &self.progress.members {
            if let MemberState::WaveSoak { until } = member.state {
                let row = &mut self.clusters[rows[&member.name]];
                row.time_left_seconds = until.map(|at| at.since(now).as_secs());
            }
        }
        self.add_calls(calls);
        self
    }

    fn add_estimates(
        &mut self,
        fleet: &RunModel,
        waves: &[WaveEstimate],
        rows: &BTreeMap<String, usize>,
        calls: &mut ClusterCalls,
    ) {
        let input = &self.progress.input;
        self.ends_at = waves.last().map(|last| last.ends);
        let runs = waves.iter().flat_map(|wave| &wave.runs);
        for ((_, planned), run) in input.members().zip(runs) {
            let row = &mut self.clusters[rows[&planned.name]];
            if row.state == FleetRowState::Pending {
                (row.starts_at, row.ends_at) = (run.begins, run.ends);
                self.ends_at = run.ends.and(self.ends_at);
                let history = fleet.fleet.as_ref();
                let gate = history.and_then(|history| row.first_gate(history, planned, run.turn));
                calls.coming.extend(gate);
            }
        }
        for (position, (wave, estimate)) in input.waves.iter().zip(waves).enumerate() {
            let gate = wave_gate(&wave.name);
            let mut members = self.progress.members.iter();
            if input.gated_waves().any(|gated| gated.name == wave.name)
                && !fleet.view.state.approved.contains(&gate)
                && members.any(|one| one.wave == position && one.state == MemberState::Pending)
            {
                calls.coming.push((estimate.begins, format!("gate {gate}")));
            }
        }
    }

    fn add_calls(&mut self, calls: ClusterCalls) {
        let others = match calls.present.len() {
            0 | 1 => String::new(),
            count => format!(", and {} more below", count - 1),
        };
        let urgent = calls.present.into_iter().min_by_key(|call| call.0);
        if let Some((_, cluster, need, when)) = urgent {
            self.need = Some(need);
            self.next_needed = Some(format!("{when} (cluster {cluster}{others})"));
        } else if let Some((at, gate)) = calls.coming.into_iter().min_by_key(|call| call.0) {
            let at = local_time::moment(at);
            self.next_needed = Some(format!("from about {at}, at {gate}"));
        } else if self.ends_at.is_some() {
            let text = "only if something goes wrong: no planned gate is left to answer";
            self.next_needed = Some(text.to_owned());
        }
    }
}

impl FleetRow {
    /// Takes the times and the need of the cluster's open run.
    fn follow(&mut self, run: &RunModel, calls: &mut ClusterCalls, now: Timestamp) {
        let schedule = RunSchedule::of(&run.view);
        let window = schedule.next_placement(now);
        let opens = window.map(|placed| placed.begin_at);
        self.starts_at = first_change(run).or(opens);
        self.ends_at = Forecast::of(run.at(now)).ends();
        if run.state_at(now) == RunState::WaitingForWindow {
            self.reason = match opens {
                Some(at) if schedule.missed(now).is_some() => {
                    format!("missed a window; next is {}", local_time::weekday_moment(at))
                }
                Some(at) => format!("waits for its window, {}", local_time::weekday_moment(at)),
                None => "waits for a window".to_owned(),
            };
        }
        let label = &self.label;
        if let Some(next) = person::gates_to_come(run, now).first() {
            let gate = format!("gate {} of {label}", next.gate);
            calls.coming.push((next.at, gate));
        }
        let Some(need) = run.need_at(now) else {
            return;
        };
        let first = run.needs(now).into_iter().find(|it| it.kind.is_some());
        let deadline = first.as_ref().map_or(NeedDeadline::Now, |it| it.deadline);
        if let Some(title) = recheck::title(run).filter(|_| !run.view.state.is_suspended()) {
            self.reason = title;
        } else if let Some(first) = first.filter(|_| !self.state.needs_person()) {
            self.reason = first.text;
        }
        self.needs_person = Some(need.as_str());
        self.deadline = deadline;
        let when = person::next_needed(run, now).unwrap_or_else(|| "now".to_owned());
        calls.present.push((deadline, label.clone(), need, when));
    }

    /// `None` if the cluster has a place, and no forecast says when it gives that up.
    fn work_left(
        &mut self,
        history: &FleetHistory,
        planned: &FleetMember,
        member: &MemberProgress,
        now: Timestamp,
    ) -> Option<MemberWork> {
        Some(match member.state {
            MemberState::Pending => MemberWork::Pending(WorkProfile::of_member(history, planned)),
            MemberState::Starting | MemberState::Changed(_) | MemberState::Blocked => {
                let span = WorkProfile::of_member(history, planned).expected(now)?;
                (self.starts_at, self.ends_at) = (Some(span.begins), Some(span.ends));
                MemberWork::UnderWay(span.ends)
            }
            MemberState::Running { .. } => MemberWork::UnderWay(self.ends_at?),
            MemberState::Soaking { until } => {
                let soak = history.progress.input.strategy.min_success_seconds;
                let micros = until.as_micros().saturating_sub_unsigned(soak * 1_000_000);
                if self.reason.is_empty() {
                    self.reason = format!("is checked at {}", local_time::weekday_moment(until));
                }
                MemberWork::UnderWay(Timestamp::from_micros(micros))
            }
            MemberState::WaveSoak { until } => {
                if self.reason.is_empty() {
                    self.reason = match until {
                        Some(at) => format!("is checked at {}", local_time::weekday_moment(at)),
                        None => "its wave's soak begins after the wave's last run".to_owned(),
                    };
                }
                MemberWork::AwaitsWave(until)
            }
            MemberState::Done | MemberState::Failed { .. } | MemberState::Skipped { .. } => {
                MemberWork::Finished
            }
        })
    }

    /// The first gate of a pending cluster that has no approval, and when it opens. If the fleet
    /// has not recorded the work before it, that is the cluster's start.
    fn first_gate(
        &self,
        history: &FleetHistory,
        planned: &FleetMember,
        turn: Timestamp,
    ) -> Option<(Timestamp, String)> {
        let mut gates = planned.forecast.as_ref()?.gates.iter().flatten();
        let gate = gates.find(|gate| {
            !planned.approvals.contains(gate) && !self.approved_ahead.contains(gate)
        })?;
        let opens = gate_opening(history, planned, gate, turn).or(self.starts_at)?;
        Some((opens, format!("gate {gate} of {}", self.label)))
    }
}

/// When the work before a gate ends, for a cluster that gets its turn then.
fn gate_opening(
    history: &FleetHistory,
    planned: &FleetMember,
    gate: &str,
    turn: Timestamp,
) -> Option<Timestamp> {
    let (parts, _) = planned.forecast.as_ref()?.ahead.get(gate)?;
    if let [only] = parts.as_slice() {
        // It waits for no window before the gate.
        return Some(turn.plus(Duration::from_secs(only.in_rounds + only.rest)));
    }
    let until_gate = FleetMember {
        name: planned.name.clone(),
        input: planned.input.clone(),
        forecast: Some(MemberForecast { parts: parts.clone(), ..MemberForecast::default() }),
        ..FleetMember::default()
    };
    WorkProfile::of_member(history, &until_gate).expected_end(turn)
}

/// The approved gates that a cluster's run has not reached, without those of the fleet's plan.
fn unused_approvals(run: &RunModel, planned: &FleetMember) -> Vec<String> {
    let gates = run.view.gates.iter().filter(|gate| {
        let is_approved = gate.decision.as_ref().is_some_and(|it| it.approved);
        is_approved && is_ahead(gate) && !planned.approvals.contains(&gate.name)
    });
    gates.map(|gate| gate.name.clone()).collect()
}

/// When a run first wrote to its cluster.
fn first_change(run: &RunModel) -> Option<Timestamp> {
    let mut steps = run.view.steps.iter();
    let first = steps.find(
        |step| matches!(step.kind, StepKind::Activity { class, .. } if class != Effect::Observe),
    );
    first.map(|step| step.started_at)
}
