//! The gates that a plan shows.

use serde_json::{Value, json};
use windlass_engine::view::GateView;
use windlass_engine::{Effect, Timestamp};
use windlass_workflows::PlannedStep;
use windlass_workflows::fleet::{FleetInput, FleetMember, FleetWave, wave_gate};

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
            let to = to.map_or_default(|to| format!(" to {to}"));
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

    /// What a fleet's plan showed of a cluster's work, on one line:
    /// `eus-update from 4.16.21 to 4.18.5 on east; pool worker has 6 nodes`.
    pub fn work_of(input: &FleetInput, member: &FleetMember) -> String {
        let forecast = member.forecast.as_ref();
        let releases = forecast.and_then(|it| it.from.as_ref().zip(it.to.as_ref()));
        let releases = releases.map(|(from, to)| format!(" from {from} to {to}"));
        let releases = releases.unwrap_or_default();
        let mut parts = vec![format!("{}{releases} on {}", input.workflow, member.label())];
        for (pool, nodes) in input.scope_of(member).nodes {
            let nodes = format::count(nodes as usize, "node");
            parts.push(format!("pool {pool} has {nodes}"));
        }
        parts.join("; ")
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

/// Whether the gate is decided, and the run has not reached it.
pub fn is_ahead(gate: &GateView) -> bool {
    // A gate that was left unanswered keeps only its text.
    gate.opened_at.is_none() && gate.text.is_empty()
}
