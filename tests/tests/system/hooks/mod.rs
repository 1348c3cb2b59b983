//! The team's own steps: when they run, that they run once, and the examples.

mod command_line;
mod endings;
mod gitops;
mod order;

use std::path::Path;

use serde_json::{Value, json};
use windlass_activities::hooks::Hooks;
use windlass_sim::ClusterShape;
use windlass_tests::{RunOutcome, TestCluster};

use crate::shapes::{lean, short_timing};

/// Nodes that update in minutes.
fn small_cluster(workers: u32) -> ClusterShape {
    let shape = ClusterShape { timing: short_timing(), ..lean() };
    shape.with_nodes(&format!("3+{workers}")).expect("a shape")
}

/// The part of an input for this file in this folder.
fn extras(yaml: &str, folder: &Path) -> Value {
    json!({"hooks": Hooks::parse(yaml, folder).expect("the file is valid")})
}

fn at_gate(gate: &str) -> RunOutcome {
    RunOutcome::AtGates(vec![gate.to_owned()])
}

fn held(cluster: &TestCluster) -> Vec<String> {
    let state = cluster.state().expect("the run exists");
    state.held.into_keys().collect()
}
