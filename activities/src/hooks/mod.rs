//! The team's own steps.

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Hooks {}

impl Hooks {
    pub fn is_empty(&self) -> bool {
        true
    }
}

/// The kinds of a run's parts that hooks come before and after.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StageKind {
    Run,
    /// A maintenance window in which the run disrupts something.
    Window,
    /// An update of the control plane.
    Hop,
    /// The rollout of a pool, over as many windows as it takes.
    Pool,
    /// The updates of operators before, between or after the hops.
    Operators,
    /// Any other disruptive step.
    Step,
}
