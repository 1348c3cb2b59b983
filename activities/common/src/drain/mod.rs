//! Explains stuck drains and predicts future ones.

mod ahead;
pub mod blocked;
pub mod budgets;
pub mod capacity;
mod deletion;
mod jobs;
pub(crate) mod operators;
mod predicted;
mod siblings;

pub use ahead::{
    CheckDrains, DrainsChecked, FindBlockedDrains, PoolPause, RolloutSize, budget_key,
};
pub use blocked::{BlockedDrain, BlockedEvictions, blocked, explain_blocked_drain};
pub use budgets::{Allowance, BudgetIndex, full_name};
pub use capacity::{ClusterCapacity, SchedulingFailure};
pub use deletion::{DRAIN_RETRY, PodDeletion, is_platform_namespace};
pub use jobs::{doomed_jobs, is_running_job};
pub use predicted::{BlockCause, Blocker, PredictedDrain};
pub use siblings::find_awaited;
pub(crate) use siblings::find_migrating;
