//! Approves gates ahead, or withdraws their approvals, for some clusters of a fleet.
//!
//! A cluster that has a run takes the request there. For one that waits for its turn, the fleet
//! records it, under the name that [`member_gate`] gives.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_engine::{OpenRun, RunId};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_workflows::fleet::{
    FleetMember, FleetProgress, MemberProgress, MemberState, member_gate,
};

use super::ahead::GatesAhead;
use super::members::MemberGates;
use super::withdraw::{has_unused_approval, withdrawable};
use crate::failure::{Failure, FailureClass};
use crate::inspect::models::RunModels;
use crate::journal::{JournalView, no_such_run};
use crate::rollout::NamePattern;
use crate::runner::Runner;

/// A start plans its cluster, which takes under a minute for 500 nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLLS: u32 = 240;

/// What has come of each of some approvals.
pub type GateResults = Vec<Result<(), Failure>>;

/// Records one person's requests. A command and a server each have their way to know that person.
pub trait GateSender {
    /// Approves these gates of one run ahead, and returns an answer for each.
    fn approve(
        &self,
        run: RunId,
        gates: Vec<String>,
    ) -> impl Future<Output = Result<GateResults, Failure>>;

    fn withdraw(&self, run: RunId, gate: &str) -> impl Future<Output = Result<(), Failure>>;
}

/// Some clusters of an open fleet.
pub struct FleetClusters {
    pub fleet: RunId,
    names: Vec<String>,
    /// Of a wave, the clusters that have nothing to approve are passed over.
    is_wave: bool,
}

/// What a person wants to do about some gates of [`FleetClusters`].
pub struct ClustersRequest<'a, S> {
    /// In a name, `*` stands for any text.
    pub gates: &'a [String],
    pub withdraws: bool,
    pub sender: S,
}

/// What has come of a [`ClustersRequest`].
#[derive(Default)]
pub struct ClustersAnswer {
    pub recorded: Vec<ClusterGate>,
    /// Why clusters had nothing to approve or withdraw.
    pub passed_over: Vec<Failure>,
    pub failed: Vec<Failure>,
}

/// A gate whose approval or withdrawal is recorded.
pub struct ClusterGate {
    /// The cluster's name on screens.
    pub label: String,
    pub gate: String,
    /// What an approval allows, by the plan.
    pub allows: Vec<String>,
}

impl FleetClusters {
    pub fn of_wave(journal: &JournalView, fleet: RunId, wave: &str) -> Result<Self, Failure> {
        let input = fleet_input(&journal.run(fleet)?.view.state).ok_or_else(|| {
            let message = format!("run {fleet:#} is not a fleet, so it has no waves");
            Failure::usage(message, "name the fleet, or leave out --wave")
        })?;
        let Some(found) = input.waves.iter().find(|it| it.name == wave) else {
            let names: Vec<&str> = input.waves.iter().map(|it| it.name.as_str()).collect();
            let message = format!("fleet {} has no wave {wave}", input.name);
            let next = format!("its waves are: {}", names.join(", "));
            return Err(Failure::not_found(message, next));
        };
        Ok(Self {
            fleet,
            names: found.clusters.iter().map(|it| it.name.clone()).collect(),
            is_wave: true,
        })
    }

    /// The clusters that a person has chosen, so none is passed over.
    pub fn named(fleet: RunId, names: Vec<String>) -> Self {
        Self { fleet, names, is_wave: false }
    }

    /// The cluster with this name, if it waits for its turn in an open fleet, and has no open run.
    pub fn pending(
        runner: &Runner,
        journal: &JournalView,
        name: &str,
    ) -> Result<Option<Self>, Failure> {
        let open = journal.open_runs().runs;
        let named = journal.resolve(name);
        if named.is_ok_and(|run| open.iter().any(|it| it.run == run)) {
            return Ok(None);
        }
        let mut found = Vec::new();
        for fleet in open.iter().filter(|it| !it.cancelling) {
            if let Some(input) = fleet_input(fleet)
                && let Some(member) = input.member_named(name)
                && let Some(table) = runner.fleet_table(fleet.run)?
                && table
                    .progress
                    .members
                    .iter()
                    .any(|it| it.name == member.name && it.finished_at.is_none())
            {
                found.push(Self::named(fleet.run, vec![member.name.clone()]));
            }
        }
        if let [one, other, ..] = found.as_slice() {
            let (one, other) = (one.fleet, other.fleet);
            return Err(Failure::usage(
                format!("fleets {one:#} and {other:#} both have a pending cluster {name}"),
                format!("windlass approve {one:#} GATE --ahead --wave NAME"),
            ));
        }
        Ok(found.pop())
    }

    /// A refusal for one cluster or gate does not keep the others from being recorded.
    pub async fn send(
        &self,
        runner: &Runner,
        request: &ClustersRequest<'_, impl GateSender>,
    ) -> ClustersAnswer {
        let mut answer = ClustersAnswer::default();
        if request.gates.is_empty() {
            let failure = Failure::usage("no gate is named", self.see_gates());
            answer.failed.push(failure);
        }
        for pattern in request.gates {
            let sent = self.send_pattern(runner, request, pattern, &mut answer);
            if let Err(failure) = Box::pin(sent).await {
                answer.failed.push(failure);
                break;
            }
        }
        answer
    }

    async fn send_pattern(
        &self,
        runner: &Runner,
        request: &ClustersRequest<'_, impl GateSender>,
        pattern: &str,
        answer: &mut ClustersAnswer,
    ) -> Result<(), Failure> {
        let answered = answer.recorded.len() + answer.failed.len();
        let mut needless = Vec::new();
        let may_pass_over = self.is_wave || pattern.contains('*');
        for gate in &self.gates_like(runner, pattern)? {
            let others = if request.withdraws {
                self.names.clone()
            } else {
                let sent = self.approve_pending(runner, &request.sender, gate, answer);
                Box::pin(sent).await?
            };
            for name in &others {
                let (fleet, progress) = self.once_started(runner, name).await?;
                let Some(target) = GateTarget::of(&fleet, &progress, name, gate) else {
                    continue;
                };
                match Box::pin(target.send(runner, request)).await {
                    Ok(recorded) => answer.recorded.push(recorded),
                    Err(GateRefusal::Needless(failure)) if may_pass_over => {
                        needless.push(failure);
                    }
                    Err(GateRefusal::Needless(failure) | GateRefusal::Failed(failure)) => {
                        answer.failed.push(failure);
                    }
                }
            }
        }
        // A gate that no cluster takes may be misspelt, so the other gates don't excuse it.
        if answer.recorded.len() + answer.failed.len() == answered {
            let failure = needless.pop().unwrap_or_else(|| self.nothing_fits(pattern));
            answer.failed.push(failure);
        }
        answer.passed_over.append(&mut needless);
        Ok(())
    }

    fn nothing_fits(&self, pattern: &str) -> Failure {
        if self.names.is_empty() {
            return Failure::usage("the wave has no cluster with work to do", "name another wave");
        }
        Failure::not_found(format!("no planned gate fits {pattern}"), self.see_gates())
    }

    fn see_gates(&self) -> String {
        format!("`windlass plan -f FILE` lists the gates of fleet {:#}", self.fleet)
    }

    fn read(&self, runner: &Runner) -> Result<(OpenRun, FleetProgress), Failure> {
        let fleet = runner.view()?.run(self.fleet)?.view.state;
        let table = runner.fleet_table(self.fleet)?;
        let table = table.ok_or_else(|| no_such_run(&format!("{:#}", self.fleet)))?;
        Ok((fleet, table.progress))
    }

    /// The gates in the plans of these clusters that fit a name.
    fn gates_like(&self, runner: &Runner, name: &str) -> Result<Vec<String>, Failure> {
        if !name.contains('*') {
            return Ok(vec![name.to_owned()]);
        }
        let journal = runner.view()?;
        let (_, progress) = self.read(runner)?;
        let mut gates = BTreeSet::new();
        let members = progress.input.members().zip(&progress.members);
        for ((_, planned), member) in members.filter(|(_, it)| self.names.contains(&it.name)) {
            let own = member.open_run().and_then(|run| journal.plan_of(run));
            let forecast = || planned.forecast.as_ref()?.gates.clone();
            let names = own.map(|plan| plan.gates()).or_else(forecast);
            gates.extend(names.unwrap_or_default());
        }
        let pattern = NamePattern(name.to_owned());
        Ok(gates.into_iter().filter(|it| pattern.matches(it)).collect())
    }

    /// The clusters for which the fleet would keep an approval of this gate, by their names.
    fn pending_at(
        &self,
        runner: &Runner,
        gate: &str,
    ) -> Result<Vec<(String, ClusterGate)>, Failure> {
        let (fleet, progress) = &self.read(runner)?;
        let gates = MemberGates { fleet, progress };
        let pending = |member: &FleetMember| {
            let planned = gates.approvable(&member_gate(gate, &member.name)).ok()?;
            let approved = ClusterGate::new(member, gate, planned.allows);
            Some((member.name.clone(), approved))
        };
        let members = progress.input.members().map(|(_, it)| it);
        let own = members.filter(|it| self.names.contains(&it.name));
        Ok(own.filter_map(pending).collect())
    }

    /// Approves a gate of all those clusters in one go, and returns the names of the others.
    async fn approve_pending(
        &self,
        runner: &Runner,
        sender: &impl GateSender,
        gate: &str,
        answer: &mut ClustersAnswer,
    ) -> Result<Vec<String>, Failure> {
        let pending = self.pending_at(runner, gate)?;
        let mut gates = Vec::new();
        for (name, _) in &pending {
            gates.push(member_gate(gate, name));
        }
        let sent = sender.approve(self.fleet, gates).await?;
        let (mut answered, mut refused) = (BTreeSet::new(), Vec::new());
        for ((name, approved), sent) in pending.into_iter().zip(sent) {
            if let Err(failure) = sent {
                refused.push((name, failure));
            } else {
                answer.recorded.push(approved);
                answered.insert(name);
            }
        }
        if !refused.is_empty() {
            // A cluster whose turn has come in the meantime gets the approval in its run.
            let still = self.pending_at(runner, gate)?;
            for (name, failure) in refused {
                if still.iter().any(|(it, _)| *it == name) {
                    answer.failed.push(failure);
                    answered.insert(name);
                }
            }
        }
        let others = self.names.iter().filter(|name| !answered.contains(*name));
        Ok(others.cloned().collect())
    }

    /// While a cluster's run is being started, neither the fleet nor that run can take an approval.
    async fn once_started(
        &self,
        runner: &Runner,
        name: &str,
    ) -> Result<(OpenRun, FleetProgress), Failure> {
        let mut polls = 0;
        loop {
            let (fleet, progress) = self.read(runner)?;
            let is_starting = progress
                .members
                .iter()
                .any(|it| it.name == name && it.state == MemberState::Starting);
            if polls == POLLS
                || fleet.is_suspended()
                || !is_starting
                || runner.driver_of(&fleet).await.is_none()
            {
                return Ok((fleet, progress));
            }
            polls += 1;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl ClusterGate {
    fn new(member: &FleetMember, gate: &str, allows: Vec<String>) -> Self {
        Self { label: member.label().to_owned(), gate: gate.to_owned(), allows }
    }
}

/// One gate of one cluster.
struct GateTarget<'a> {
    gates: MemberGates<'a>,
    planned: &'a FleetMember,
    member: &'a MemberProgress,
    gate: &'a str,
}

enum GateRefusal {
    /// The cluster has no such gate ahead, or no such approval to withdraw.
    Needless(Failure),
    Failed(Failure),
}

impl From<Failure> for GateRefusal {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl<'a> GateTarget<'a> {
    fn of(
        fleet: &'a OpenRun,
        progress: &'a FleetProgress,
        name: &str,
        gate: &'a str,
    ) -> Option<Self> {
        let mut members = progress.input.members().zip(&progress.members);
        let ((_, planned), member) = members.find(|(_, it)| it.name == name)?;
        Some(Self { gates: MemberGates { fleet, progress }, planned, member, gate })
    }

    /// Sends the request to the cluster's run if it has one, and else to the fleet.
    async fn send(
        &self,
        runner: &Runner,
        request: &ClustersRequest<'_, impl GateSender>,
    ) -> Result<ClusterGate, GateRefusal> {
        let Self { member, gate, .. } = *self;
        let (run, name) = match member.open_run() {
            Some(run) if member.state != MemberState::Starting => (run, gate.to_owned()),
            Some(_) | None => (self.gates.fleet.run, member_gate(gate, &member.name)),
        };
        if request.withdraws {
            self.check_withdrawal(runner, run, &name)?;
            request.sender.withdraw(run, &name).await?;
            return Ok(ClusterGate::new(self.planned, gate, Vec::new()));
        }
        let planned = self.approvable(runner, run, &name)?;
        let sent = request.sender.approve(run, vec![name]).await?;
        sent.into_iter().collect::<Result<(), Failure>>()?;
        Ok(ClusterGate::new(self.planned, gate, planned.allows))
    }

    fn approvable(
        &self,
        runner: &Runner,
        run: RunId,
        name: &str,
    ) -> Result<PlannedGate, GateRefusal> {
        if run == self.gates.fleet.run {
            return self.gates.approvable(name).map_err(|failure| {
                if failure.kind == FailureClass::Busy || self.member.has_changed_plan() {
                    GateRefusal::Failed(failure)
                } else {
                    GateRefusal::Needless(failure)
                }
            });
        }
        let journal = runner.view()?;
        let steps = journal.plan_of(run).map_or_default(|plan| plan.steps);
        let view = journal.run(run)?.view;
        let approvable = GatesAhead::of(&view, &steps).approvable(name).cloned();
        if view.open_gates().any(|open| open.name == name) {
            return Ok(approvable?);
        }
        approvable.map_err(GateRefusal::Needless)
    }

    fn check_withdrawal(&self, runner: &Runner, run: RunId, name: &str) -> Result<(), GateRefusal> {
        let label = self.planned.label();
        let gate = self.gate;
        if run == self.gates.fleet.run
            && self.planned.approvals.iter().any(|it| it == gate)
            && self.member.finished_at.is_none()
        {
            return Err(GateRefusal::Failed(Failure::usage(
                format!(
                    "gate {gate} of cluster {label} was approved with the fleet's plan, and that \
                     can be withdrawn only from the cluster's run"
                ),
                format!("to keep that run from starting: windlass pause {run:#} --reason TEXT"),
            )));
        }
        let journal = runner.view()?;
        let state = journal.run(run)?.view.state;
        let now = runner.clock_of_run(&state).now();
        let models = RunModels::read(runner, &journal, &[state]);
        let has_answer = models.get(run).is_some_and(|model| {
            has_unused_approval(model, name)
                || withdrawable(model, now).iter().any(|it| it.name == name)
        });
        if !has_answer || self.member.completed_at.is_some() {
            let message = format!("gate {gate} of cluster {label} has no unused approval");
            let next = format!("`windlass status {run:#}` shows the approved gates");
            return Err(GateRefusal::Needless(Failure::usage(message, next)));
        }
        Ok(())
    }
}
