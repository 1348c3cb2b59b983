//! Approving a gate of an open run before it opens. The approval covers what the plan showed.

use windlass_cluster::shell::quote;
use windlass_engine::view::{GateView, RunView};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::kind::RunKind;
use windlass_history::run::planned_gate::{PlannedGate, is_ahead};
use windlass_workflows::{PlannedStep, options_of};

use crate::failure::Failure;
use crate::rollout::NamePattern;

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
        Self { view, reached: last.map_or(0, |last| last + 1), planned }
    }

    /// Those that can be approved ahead.
    pub fn undecided(&self) -> Vec<&PlannedGate> {
        let state = &self.view.state;
        if state.ended.is_some() || state.cancelling {
            return Vec::new();
        }
        let to_come = self.planned[self.reached..].iter();
        to_come.filter(|gate| !state.approved.contains(&gate.name)).collect()
    }

    /// The gates with these names, in which `*` stands for any text. Fails for a name that fits no
    /// gate which can be approved ahead.
    pub fn named(&self, names: &[String]) -> Result<Vec<String>, Failure> {
        let mut gates = Vec::new();
        for name in names {
            let pattern = NamePattern(name.clone());
            let mut fitting = self.undecided();
            fitting.retain(|gate| pattern.matches(&gate.name));
            if fitting.is_empty() {
                self.approvable(name)?;
            }
            for gate in fitting {
                if !gates.contains(&gate.name) {
                    gates.push(gate.name.clone());
                }
            }
        }
        Ok(gates)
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
        let run = self.view.state.run;
        if RunKind::of(&self.view.state) == RunKind::Fleet && self.view.state.ended.is_none() {
            let own = match names.join(", ").as_str() {
                "" => String::new(),
                names => format!("these can be approved ahead: {names}; "),
            };
            return format!(
                "{own}for a gate of its clusters, name one cluster, or a wave: `windlass approve \
                 {run:#} GATE --ahead --wave NAME`"
            );
        }
        if names.is_empty() {
            return format!("no gate is left to approve ahead; see `windlass status {run:#}`");
        }
        format!("these can be approved ahead: {}", names.join(", "))
    }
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
