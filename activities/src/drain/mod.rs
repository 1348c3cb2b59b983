//! Explains stuck drains and predicts future ones.

mod ahead;
mod blocked;
mod budgets;
mod capacity;
mod operators;
mod predict;

pub use ahead::{CheckDrains, DrainsChecked, FindBlockedDrains};
pub use blocked::{BlockedDrain, BlockedEvictions, blocked, explain_blocked_drain};
pub(crate) use budgets::{Allowance, BudgetIndex, full_name};
pub(crate) use capacity::{ClusterCapacity, SchedulingFailure};
pub use predict::{BlockCause, Blocker, PredictedDrain, predict};
pub(crate) use predict::{homeless, predict_every_node};
