//! A run's status as JSON.

use serde::Serialize;
use serde_json::{Value, json};
use windlass_engine::view::{GateView, StepKind, StepState, StepView};
use windlass_engine::{RunEnd, RunId};

use crate::report::change::ChangeFate;
use crate::report::fleet::FleetTable;
use crate::report::gate_facts::GateFact;
use crate::report::interference::Interference;
use crate::report::list::{Attention, ListedRun};
use crate::report::person::gates_to_come;
use crate::report::run_details::RunDetails;
use crate::report::schedule::RunSchedule;
use crate::report::watch::WatchStatus;
use crate::report::worse;
use crate::report::{format, logbook, overtaken, recheck, repeat, replica, stop};
use crate::run::first_approval::FirstApproval;
use crate::run::planned_gate::is_ahead;
use crate::run::recorded::fleet_of;
use crate::run::standing::RunStanding;

/// The JSON form of a run; a public contract.
#[derive(Serialize)]
pub struct Object {
    #[serde(flatten)]
    row: ListedRun,
    ended_at: Option<String>,
    steps_done: usize,
    /// It has `parts`, and `as_of` unless they are live.
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<Value>,
    /// The freeze that holds its next step.
    #[serde(skip_serializing_if = "Option::is_none")]
    frozen: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<Value>,
    /// The runner.
    worker: Option<LockOwnerObject>,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
    /// `host` and `driver` of a run that was read from its replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    elsewhere: Option<Value>,
    /// The stops, each with `id` and its keys on the Lease, except `overruled`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stops: Vec<Value>,
    /// `seen` (what people did), `left` (a sentence) and `rest` (the command for what is left).
    #[serde(skip_serializing_if = "Option::is_none")]
    overtaken: Option<Value>,
    /// The newest recheck. `preflight` without a workflow prints the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    recheck: Option<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accepted: Vec<Value>,
    waiting_on: Vec<Value>,
    gates: Vec<Value>,
    /// The first of two approvals that a policy requires.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    first_approvals: Vec<FirstApproval>,
    windows: Vec<Value>,
    deadlines: Vec<Value>,
    /// The changes in place, each with `key`, `fate`, `text`, `prior` and `since`, as in
    /// `leftovers`.
    held: Vec<Value>,
    /// Changes that others undid, and reboots that the run did not ask for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    interference: Vec<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    worse_than_before: Vec<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    alerts: Vec<String>,
    /// The replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    mirror: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fleet: Option<FleetTable>,
    /// What a watch last saw, and when.
    #[serde(skip_serializing_if = "Option::is_none")]
    watch: Option<Value>,
    /// The fleet that started it.
    #[serde(skip_serializing_if = "Option::is_none")]
    parent: Option<RunId>,
    #[serde(flatten)]
    attention: Attention,
    /// All needs, the most pressing first.
    needs: Vec<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gates_to_come: Vec<GateToComeObject>,
    parked: Option<String>,
    error: Option<String>,
    /// A completed run's result. Its `worse` has the texts of `worse_than_before`.
    output: Option<Value>,
    /// The options for a completed update's releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    repeat: Option<Vec<String>>,
}

#[derive(Serialize)]
struct GateToComeObject {
    gate: String,
    at: String,
}

#[derive(Serialize)]
struct LockOwnerObject {
    pid: u32,
    host: String,
    since: String,
}

impl RunDetails<'_> {
    pub fn object(&self) -> Object {
        let view = &self.run.view;
        let (output, error) = match &view.state.ended {
            Some(RunEnd::Completed(output)) => (Some(output.to_value()), None),
            Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => (None, Some(error.clone())),
            None => (None, None),
        };
        let schedule = RunSchedule::of(view);
        let held = |(key, change): (&String, &windlass_engine::PendingRevert)| {
            json!({
                "key": key,
                "fate": ChangeFate::of(self.run, key),
                "text": change.text,
                "prior": change.prior.to_value(),
                "since": format::rfc3339(change.since),
            })
        };
        Object {
            row: ListedRun::of(&view.state)
                .with_view(Some(view))
                .ended_as(self.run.standing.as_ref().and_then(RunStanding::ended_elsewhere)),
            ended_at: view.ended_at.map(format::rfc3339),
            repeat: repeat::options(&view.state),
            steps_done: view.steps_done(),
            progress: self.progress().object(),
            frozen: self.situation().freeze().map(stop::object),
            note: self
                .run
                .note
                .as_ref()
                .map(|it| json!({"text": it.text, "by": it.by, "at": format::rfc3339(it.at)})),
            worker: self.worker.filter(|_| !view.status().is_end()).map(|owner| LockOwnerObject {
                pid: owner.pid,
                host: owner.host.clone(),
                since: format::rfc3339(owner.since),
            }),
            obstacle: self.run.obstacle().map(str::to_owned),
            elsewhere: self.elsewhere.map(|it| json!({"host": it.host, "driver": it.driver})),
            stops: self.run.stops_at(self.now).map(stop::object).collect(),
            overtaken: overtaken::object(self.run),
            recheck: self.run.last_recheck().map(recheck::object),
            accepted: recheck::acceptance_objects(self.run),
            waiting_on: view.current().map(|step| self.wait_object(step)).collect(),
            gates: view.gates.iter().map(|gate| gate_object(self, gate)).collect(),
            first_approvals: self.run.first_approvals.clone(),
            windows: schedule.window_objects(self.now),
            deadlines: schedule.deadline_objects(self.now),
            held: view.state.held.iter().map(held).collect(),
            interference: self.run.interference.iter().map(interference_object).collect(),
            worse_than_before: worse::objects(&self.run.worse.now),
            alerts: self.run.alerts.iter().map(|note| note.0.clone()).collect(),
            mirror: self.replica.map(replica::object),
            fleet: self.fleet.clone(),
            watch: WatchStatus::object(&self.run.watch, self.watch_status().as_ref()),
            parent: fleet_of(&view.by),
            attention: Attention::of(self.run, self.now).needing(self.need()),
            needs: self
                .run
                .shown_needs(self.now)
                .iter()
                .map(|need| need.object(self.now, view.state.last_at))
                .collect(),
            gates_to_come: gates_to_come(self.run, self.now)
                .iter()
                .map(|next| GateToComeObject {
                    gate: next.gate.to_owned(),
                    at: format::rfc3339(next.at),
                })
                .collect(),
            parked: logbook::suspension_reason(&view.state),
            error,
            output,
        }
    }

    fn wait_object(&self, step: &StepView) -> Value {
        let (what, name) = match &step.kind {
            StepKind::Activity { name, .. } => ("activity", name.clone()),
            StepKind::Timer { due_at } => ("timer", format::rfc3339(*due_at)),
            StepKind::Signal { name } => ("signal", name.clone()),
            StepKind::Gate { name } => ("gate", name.clone()),
        };
        let mut object = json!({
            "what": what,
            "name": name,
            "number": step.command.0,
            "step": step.summary,
            "since": format::rfc3339(step.started_at),
        });
        if let Some(progress) = self.situation().progress_of(step) {
            object["why"] = json!(progress.text);
            object["why_since"] = json!(format::rfc3339(progress.at));
            if let Some(details) = &progress.details {
                object["report"] = details.to_value();
            }
        }
        if step.attempts > 0 {
            object["attempt"] = json!(step.attempts);
        }
        if let Some(limit) = step.timeout {
            object["timeout_seconds"] = json!(limit.as_secs());
        }
        if let StepState::RetryDue { due_at } = step.state {
            object["retry_at"] = json!(format::rfc3339(due_at));
        }
        if let Some(error) = &step.error {
            object["error"] = json!(error.message);
        }
        object
    }
}

fn interference_object(interference: &Interference) -> Value {
    json!({
        "key": interference.undone.key,
        "what": interference.undone.what,
        "times": interference.times,
        "last_at": format::rfc3339(interference.last_at),
    })
}

fn gate_object(details: &RunDetails<'_>, gate: &GateView) -> Value {
    let state = match (&gate.decision, gate.opened_at) {
        (Some(decision), _) if decision.approved => "approved",
        (Some(_), _) => "rejected",
        (None, Some(_)) => "open",
        (None, None) => "closed",
    };
    let mut object = json!({
        "gate": gate.name,
        "state": state,
        "text": gate.text,
        "opened_at": gate.opened_at.map(format::rfc3339),
    });
    if gate.is_open() {
        // Only an open gate has it.
        object["digest"] = json!(gate.digest());
        // Only an open gate has them. The topics `worse` and `others` have harm and interference.
        object["facts"] = json!(GateFact::all(details.run, gate, details.now));
    }
    if let Some(decision) = &gate.decision {
        if is_ahead(gate) {
            // Present if it was approved in advance.
            object["ahead"] = json!(true);
        }
        object["seen"] = json!(decision.seen);
        object["plan"] = json!(decision.plan);
        object["by"] = json!(decision.by);
        object["at"] = json!(format::rfc3339(decision.at));
        object["reason"] = json!(decision.reason);
    }
    object
}
