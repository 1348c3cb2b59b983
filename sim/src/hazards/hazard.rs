//! What a hazard consists of.

use windlass_sim_common::scenario::{Scenario, WorldFault};
use windlass_sim_common::world::shape::ClusterShape;

/// One failure mode, reproduced in a simulated cluster.
#[derive(Clone, Copy, Debug)]
pub struct Hazard {
    /// 7 for F7.
    pub number: u8,
    /// One-line description.
    pub title: &'static str,
    /// Sets up the initial state.
    pub apply: fn(&mut ClusterShape),
    /// The faults that occur later.
    pub scenario: fn() -> Scenario,
}

/// The scenario of the hazard with this number.
pub(super) fn of(number: u8, world: Vec<WorldFault>) -> Scenario {
    Scenario { name: format!("F{number}"), world, ..Scenario::default() }
}
