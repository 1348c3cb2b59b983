//! Approving a gate of an open run before it opens. The approval covers what the plan showed.

use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_engine::view::{GateView, RunView};
use windlass_engine::{Effect, Timestamp};
use windlass_workflows::fleet::{FleetInput, FleetMember, FleetWave, wave_gate};
use windlass_workflows::{PlannedStep, options_of};

use crate::failure::Failure;
use crate::fleet::fleet_input;
use crate::report::format;

/// A gate, as the plan shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedGate {
    pub name: String,
    /// If each step takes its median time, and each earlier gate is answered at once.
    pub expected_at: Option<Timestamp>,
    /// The changes from this gate to the next.
    pub allows: Vec<String>,
}

impl PlannedGate {
    /// The gates of a plan's steps, in order.
    pub fn in_steps(steps: &[PlannedStep]) -> Vec<Self> {
        let mut gates: Vec<Self> = Vec::new();
        let mut last = None;
        for step in steps {
            let position = step.gate.as_ref().map(|name| {
                let known = gates.iter().position(|gate| gate.name == *name);
                known.unwrap_or_else(|| {
                    gates.push(Self {
                        name: name.clone(),
                        expected_at: step.expected_at,
                        allows: Vec::new(),
                    });
                    gates.len() - 1
                })
            });
            if step.is_gate() {
                last = position;
            } else if let Some(position) = position.or(last)
                && step.class != Effect::Observe
            {
                gates[position].allows.push(match step.class {
                    Effect::Irreversible | Effect::Once => {
                        format!("{} (irreversible)", step.summary)
                    }
                    Effect::Observe | Effect::Declare | Effect::Guarded => step.summary.clone(),
                });
            }
        }
        gates
    }

    /// The gates of a fleet's own run, in order.
    pub fn in_fleet(input: &FleetInput) -> Vec<Self> {
        let start = |member: &FleetMember| {
            let to = member.forecast.as_ref().and_then(|it| it.to.as_ref());
            let to = to.map(|to| format!(" to {to}")).unwrap_or_default();
            format!("start {}{to} on {}", input.workflow, member.name)
        };
        let gate = |wave: &FleetWave| {
            let turn = |member: &FleetMember| member.forecast.as_ref()?.turn;
            Self {
                name: wave_gate(&wave.name),
                expected_at: wave.clusters.iter().filter_map(turn).min(),
                allows: wave.clusters.iter().map(start).collect(),
            }
        };
        input.gated_waves().map(gate).collect()
    }

    /// The JSON form is a public contract.
    pub fn object(&self) -> Value {
        json!({
            "gate": self.name,
            "expected_at_utc": self.expected_at.map(format::rfc3339),
            "allows": self.allows,
        })
    }
}

/// The planned gates of a run, and how far it has come.
pub struct GatesAhead<'a> {
    view: &'a RunView,
    planned: Vec<PlannedGate>,
    /// How many of them the run has reached or left behind.
    reached: usize,
}

impl<'a> GatesAhead<'a> {
    /// `steps` are those of the run's recorded plan.
    pub fn of(view: &'a RunView, steps: &[PlannedStep]) -> Self {
        let mut planned = match fleet_input(&view.state) {
            Some(input) => PlannedGate::in_fleet(&input),
            None => PlannedGate::in_steps(steps),
        };
        let options = options_of(&view.state.workflow, &view.state.input).unwrap_or_default();
        for gate in &mut planned {
            gate.allows.extend(options.unplanned_change(&gate.name));
        }
        let has_opened =
            |gate: &PlannedGate| recorded(view, &gate.name).is_some_and(|it| !is_ahead(it));
        let last = planned.iter().rposition(has_opened);
        Self {
            view,
            reached: last.map_or(0, |last| last + 1),
            planned,
        }
    }

    /// Those that can be approved ahead.
    pub fn undecided(&self) -> Vec<&PlannedGate> {
        let state = &self.view.state;
        if state.ended.is_some() || state.cancelling {
            return Vec::new();
        }
        let to_come = self.planned[self.reached..].iter();
        to_come
            .filter(|gate| !state.approved.contains(&gate.name))
            .collect()
    }

    /// The gate, or why it can't be approved ahead.
    pub fn approvable(&self, name: &str) -> Result<&PlannedGate, Failure> {
        if let Some(gate) = self.undecided().into_iter().find(|it| it.name == name) {
            return Ok(gate);
        }
        let state = &self.view.state;
        let run = state.run;
        let known = recorded(self.view, name);
        if known.is_some_and(GateView::is_open) {
            // Its text may have news, which the plan did not show.
            return Err(Failure::usage(
                format!("gate {name} of run {run:#} is open now, so it can't be approved ahead"),
                format!(
                    "read it with `windlass status {run:#}`, then `windlass approve {run:#} {}`",
                    quote(name)
                ),
            ));
        }
        let message = if state.ended.is_some() || state.cancelling {
            format!("run {run:#} has ended or is being cancelled")
        } else if let Some(by) = approver_ahead(self.view, name) {
            format!("{by} has already approved gate {name} of run {run:#}")
        } else if self.planned.iter().any(|gate| gate.name == name) {
            format!("run {run:#} has passed gate {name}")
        } else {
            let message = format!("the plan of run {run:#} has no gate {name}");
            return Err(Failure::not_found(message, self.choices()));
        };
        Err(Failure::usage(message, self.choices()))
    }

    /// Names the gates that can be approved ahead.
    pub fn choices(&self) -> String {
        let undecided = self.undecided();
        let names: Vec<&str> = undecided.iter().map(|gate| gate.name.as_str()).collect();
        if names.is_empty() {
            let run = self.view.state.run;
            return format!("no gate is left to approve ahead; see `windlass status {run:#}`");
        }
        format!("these can be approved ahead: {}", names.join(", "))
    }
}

/// Whether the gate is decided, and the run has not reached it.
pub fn is_ahead(gate: &GateView) -> bool {
    // A gate that was left unanswered keeps only its text.
    gate.opened_at.is_none() && gate.text.is_empty()
}

/// Only an open gate can be rejected. For one that is approved ahead, this names what stops the run.
pub fn refuse_rejection_ahead(view: &RunView, gate: &str) -> Result<(), Failure> {
    let run = view.state.run;
    match approver_ahead(view, gate) {
        Some(by) if view.state.ended.is_none() => Err(Failure::usage(
            format!(
                "gate {gate} of run {run:#} can't be rejected: {by} has approved it in advance, \
                 and that still holds"
            ),
            format!(
                "`windlass approve {run:#} {} --withdraw` makes the gate ask; `windlass cancel \
                 {run:#}` ends the run",
                quote(gate)
            ),
        )),
        Some(_) | None => Ok(()),
    }
}

fn approver_ahead<'a>(view: &'a RunView, name: &str) -> Option<&'a str> {
    let gate = recorded(view, name).filter(|gate| is_ahead(gate))?;
    Some(&gate.decision.as_ref()?.by)
}

fn recorded<'a>(view: &'a RunView, name: &str) -> Option<&'a GateView> {
    view.gates.iter().find(|gate| gate.name == name)
}
