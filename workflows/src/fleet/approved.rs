//! Converts between a plan's scope and the short form that a fleet records of it.

use super::input::{ApprovedScope, FleetInput, FleetMember};
use crate::plan::PlanScope;

impl ApprovedScope {
    /// Adds the lines that `covered` lacks.
    pub fn of(scope: &PlanScope, covered: &mut Vec<String>) -> Self {
        Self {
            lines: positions(&scope.lines, covered),
            nodes: scope.nodes.clone(),
            node_pools: scope.node_pools.clone(),
        }
    }
}

fn positions(lines: &[String], covered: &mut Vec<String>) -> Vec<usize> {
    let position = |line: &String| {
        let known = covered.iter().position(|known| known == line);
        known.unwrap_or_else(|| {
            covered.push(line.clone());
            covered.len() - 1
        })
    };
    lines.iter().map(position).collect()
}

impl FleetInput {
    /// The short form of lines that most clusters share. The input of a thousand must fit one event.
    pub fn share_lines(&mut self, lines: &[String]) -> Vec<usize> {
        positions(lines, &mut self.covered)
    }

    /// The lines at these positions of `covered`.
    pub fn shared_lines(&self, positions: &[usize]) -> Vec<String> {
        let line = |position: &usize| self.covered.get(*position).cloned();
        positions.iter().filter_map(line).collect()
    }

    /// What was approved for a cluster, but for its options: those are in its input.
    pub fn scope_of(&self, member: &FleetMember) -> PlanScope {
        let scope = member.approved.as_ref().map(|approved| PlanScope {
            lines: self.shared_lines(&approved.lines),
            nodes: approved.nodes.clone(),
            node_pools: approved.node_pools.clone(),
            options: String::new(),
        });
        scope.unwrap_or_default()
    }
}
