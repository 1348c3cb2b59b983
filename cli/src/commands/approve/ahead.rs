//! `windlass approve` for the clusters of a fleet that have no run yet, and for a whole wave.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_engine::control::Action;
use windlass_engine::{OpenRun, RunId};
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::format;
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::model::RunModel;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_runner::approval::{GatesAhead, MemberGates};
use windlass_runner::rollout::NamePattern;
use windlass_runner::{Failure, FailureClass, JournalView, user_request};
use windlass_workflows::fleet::{FleetMember, MemberProgress, MemberState, member_gate};

use crate::app::App;
use crate::exit::{Exit, Outcome};

/// A start plans its cluster, which takes under a minute for 500 nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLLS: u32 = 240;

/// Some clusters of an open fleet.
pub(crate) struct FleetClusters {
    pub(crate) fleet: RunId,
    names: Vec<String>,
    /// Of a wave, the clusters that have nothing to approve are passed over.
    is_wave: bool,
}

/// What a person wants to do about some gates.
#[derive(Clone, Copy)]
pub(crate) struct GateRequest<'a> {
    pub(crate) gates: &'a [String],
    pub(crate) withdraws: bool,
    pub(crate) reason: Option<&'a str>,
}

impl FleetClusters {
    pub(crate) fn of_wave(
        journal: &JournalView,
        fleet: RunId,
        wave: &str,
    ) -> Result<Self, Failure> {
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

    /// The cluster with this name, if it waits for its turn in an open fleet, and has no open run.
    pub(crate) fn pending(
        app: &App,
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
                && let Some(table) = app.runner.fleet_table(fleet.run)?
                && (table.progress.members.iter())
                    .any(|it| it.name == member.name && it.finished_at.is_none())
            {
                found.push(Self {
                    fleet: fleet.run,
                    names: vec![member.name.clone()],
                    is_wave: false,
                });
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

    /// The error for an approval without `--ahead`.
    pub(crate) fn not_started(&self, name: &str, gate: Option<&String>) -> Failure {
        Failure::not_found(
            format!(
                "cluster {name} waits for its turn in fleet {:#}, so none of its gates is open",
                self.fleet
            ),
            format!(
                "windlass approve {} {} --ahead",
                quote(name),
                gate.map_or("GATE", String::as_str)
            ),
        )
    }

    /// A refusal for one cluster or gate does not keep the others from being recorded.
    pub(crate) async fn send(&self, app: &App, request: GateRequest<'_>) -> Outcome {
        if request.gates.is_empty() {
            return Err(Failure::usage("no gate is named", self.see_gates()));
        }
        let mut recorded = 0;
        let (mut failed, mut passed_over) = (Vec::new(), Vec::new());
        for pattern in request.gates {
            let answered = recorded + failed.len();
            let mut needless = Vec::new();
            let may_pass_over = self.is_wave || pattern.contains('*');
            for gate in &self.gates_like(app, pattern)? {
                let mut others: BTreeSet<&String> = self.names.iter().collect();
                if !request.withdraws {
                    for (name, answer) in self.approve_pending(app, gate, request.reason).await? {
                        others.remove(&name);
                        recorded += usize::from(answer.is_ok());
                        failed.extend(answer.err());
                    }
                }
                for name in self.names.iter().filter(|name| others.contains(name)) {
                    let (fleet, table) = self.once_started(app, name).await?;
                    let members = table.progress.input.members().map(|(_, it)| it);
                    let mut members = members.zip(&table.progress.members);
                    let Some((planned, member)) = members.find(|(it, _)| it.name == *name) else {
                        continue;
                    };
                    let target = GateTarget {
                        fleet: &fleet,
                        table: &table,
                        planned,
                        member,
                        gate,
                    };
                    match target.send(app, request).await {
                        Ok(()) => recorded += 1,
                        Err(GateRefusal::Needless(failure)) if may_pass_over => {
                            needless.push(failure);
                        }
                        Err(GateRefusal::Needless(failure) | GateRefusal::Failed(failure)) => {
                            failed.push(failure);
                        }
                    }
                }
            }
            // A gate that no cluster takes may be misspelt, so the other gates don't excuse it.
            if recorded + failed.len() == answered {
                failed.push(needless.pop().unwrap_or_else(|| self.nothing_fits(pattern)));
            }
            passed_over.append(&mut needless);
        }
        for failure in passed_over {
            app.ui.info(&format!("passed over: {}", failure.message));
        }
        if recorded > 0 && !request.withdraws {
            app.ui.info(&format!(
                "{} recorded; a gate still asks if its run finds something new",
                format::count(recorded, "approval")
            ));
        }
        let last = failed.pop();
        for failure in &failed {
            app.ui.fail(failure);
        }
        last.map_or(Ok(Exit::Done), Err)
    }

    fn nothing_fits(&self, pattern: &str) -> Failure {
        if self.names.is_empty() {
            return Failure::usage(
                "the wave has no cluster with work to do",
                "name another wave",
            );
        }
        Failure::not_found(format!("no planned gate fits {pattern}"), self.see_gates())
    }

    fn see_gates(&self) -> String {
        format!(
            "`windlass plan -f FILE` lists the gates of fleet {:#}",
            self.fleet
        )
    }

    /// The gates in the plans of these clusters that fit a name, in which `*` stands for any text.
    fn gates_like(&self, app: &App, name: &str) -> Result<Vec<String>, Failure> {
        if !name.contains('*') {
            return Ok(vec![name.to_owned()]);
        }
        let journal = app.runner.view()?;
        let table = app.runner.fleet_table(self.fleet)?;
        let mut gates = BTreeSet::new();
        if let Some(FleetTable { progress, .. }) = &table {
            let members = progress.input.members().zip(&progress.members);
            for ((_, planned), member) in members.filter(|(_, it)| self.names.contains(&it.name)) {
                let own = member.open_run().and_then(|run| journal.plan_of(run));
                let forecast = || planned.forecast.as_ref()?.gates.clone();
                gates.extend(
                    own.map(|plan| plan.gates())
                        .or_else(forecast)
                        .unwrap_or_default(),
                );
            }
        }
        Ok(fitting(name, gates))
    }

    /// Approves a gate of all those clusters for which the fleet keeps the approval, in one go.
    /// Returns each of them with its answer.
    async fn approve_pending(
        &self,
        app: &App,
        gate: &str,
        reason: Option<&str>,
    ) -> Result<Vec<(String, Result<(), Failure>)>, Failure> {
        let journal = app.runner.view()?;
        let fleet = &journal.run(self.fleet)?.view.state;
        let Some(FleetTable { progress, .. }) = &app.runner.fleet_table(self.fleet)? else {
            return Ok(Vec::new());
        };
        let gates = MemberGates { fleet, progress };
        let members = progress.input.members().map(|(_, it)| it);
        let chosen: Vec<_> = (members.filter(|it| self.names.contains(&it.name)))
            .filter_map(|it| Some((it, gates.approvable(&member_gate(gate, &it.name)).ok()?)))
            .collect();
        let digest = journal.approved_digest(self.fleet);
        let approvals = chosen.iter().map(|(_, planned)| {
            let what = Action::approve_ahead(&planned.name, digest.clone());
            user_request(self.fleet, reason.map(str::to_owned), what)
        });
        let (runner, clock) = (&app.runner, app.clock());
        let answers = runner.send_approvals(self.fleet, approvals.collect(), &clock);
        let mut named = Vec::new();
        for ((member, planned), answer) in chosen.iter().zip(answers.await?) {
            if answer.is_ok() {
                print_approved(app, member.label(), gate, planned);
            }
            named.push((member.name.clone(), answer));
        }
        Ok(named)
    }

    /// While a cluster's run is being started, neither the fleet nor that run can take an approval.
    async fn once_started(&self, app: &App, name: &str) -> Result<(OpenRun, FleetTable), Failure> {
        let mut polls = 0;
        loop {
            let fleet = app.runner.view()?.run(self.fleet)?.view.state;
            let table = app.runner.fleet_table(self.fleet)?;
            let table = table.ok_or_else(|| windlass_runner::no_such_run(name))?;
            let is_starting =
                |it: &MemberProgress| it.name == name && it.state == MemberState::Starting;
            if polls == POLLS
                || fleet.is_suspended()
                || !table.progress.members.iter().any(is_starting)
                || app.runner.driver_of(&fleet).await.is_none()
            {
                return Ok((fleet, table));
            }
            polls += 1;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// One gate of one cluster.
struct GateTarget<'a> {
    fleet: &'a OpenRun,
    table: &'a FleetTable,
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

impl GateTarget<'_> {
    /// Sends the request to the cluster's run if it has one, and else to the fleet.
    async fn send(&self, app: &App, request: GateRequest<'_>) -> Result<(), GateRefusal> {
        let Self {
            fleet,
            member,
            gate,
            ..
        } = *self;
        let label = self.planned.label();
        let child = member
            .open_run()
            .filter(|_| member.state != MemberState::Starting);
        let (run, name) = match child {
            Some(run) => (run, gate.to_owned()),
            None => (fleet.run, member_gate(gate, &member.name)),
        };
        if request.withdraws {
            self.withdraw(app, run, &name, request.reason).await?;
            app.ui.info(&format!(
                "cluster {label}: approval withdrawn; gate {gate} waits for a new one"
            ));
            return Ok(());
        }
        let journal = app.runner.view()?;
        let planned = if child.is_some() {
            let steps = journal.plan_of(run).map_or_default(|plan| plan.steps);
            let view = journal.run(run)?.view;
            let approvable = GatesAhead::of(&view, &steps).approvable(gate).cloned();
            if view.open_gates().any(|open| open.name == gate) {
                approvable?
            } else {
                approvable.map_err(GateRefusal::Needless)?
            }
        } else {
            let progress = &self.table.progress;
            match (MemberGates { fleet, progress }).approvable(&name) {
                Err(failure)
                    if failure.kind != FailureClass::Busy && !member.has_changed_plan() =>
                {
                    return Err(GateRefusal::Needless(failure));
                }
                approvable => approvable?,
            }
        };
        let what = Action::approve_ahead(name, journal.approved_digest(run));
        let request = user_request(run, request.reason.map(str::to_owned), what);
        app.runner.send(request, &app.clock()).await?;
        print_approved(app, label, gate, &planned);
        Ok(())
    }

    async fn withdraw(
        &self,
        app: &App,
        run: RunId,
        name: &str,
        reason: Option<&str>,
    ) -> Result<(), GateRefusal> {
        let label = self.planned.label();
        let gate = self.gate;
        if run == self.fleet.run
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
        let model = app.runner.model(run).await?.model;
        if !has_unused_approval(&model, name) || self.member.completed_at.is_some() {
            let message = format!("gate {gate} of cluster {label} has no unused approval");
            let next = format!("`windlass status {run:#}` shows the approved gates");
            return Err(GateRefusal::Needless(Failure::usage(message, next)));
        }
        app.runner
            .withdraw_approval(run, name, reason, &app.clock())
            .await?;
        Ok(())
    }
}

pub(super) fn fitting(pattern: &str, gates: impl IntoIterator<Item = String>) -> Vec<String> {
    let pattern = NamePattern(pattern.to_owned());
    gates.into_iter().filter(|it| pattern.matches(it)).collect()
}

/// That includes one which still needs a second approver.
pub(super) fn has_unused_approval(model: &RunModel, gate: &str) -> bool {
    let mut partial = model.first_approvals.iter();
    model.view.state.approved.contains(gate) || partial.any(|it| it.subject.is_of_gate(gate))
}

fn print_approved(app: &App, label: &str, gate: &str, planned: &PlannedGate) {
    app.ui
        .info(&format!("cluster {label}: gate {gate} approved in advance"));
    for allowed in &planned.allows {
        app.ui.info(&format!("  {allowed}"));
    }
}
