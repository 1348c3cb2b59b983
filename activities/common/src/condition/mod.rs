//! Cluster conditions: pure functions over one snapshot that return met, failed, or why not yet.
//!
//! A condition never trusts a status older than its spec: generation, target and observed
//! generation are compared first. Sources: the ClusterVersion, ClusterOperator and
//! MachineConfigPool APIs, and the thresholds of `oc adm upgrade status`.

mod acceptance;
mod control_plane;
mod cure;
mod degraded;
mod diagnostics;
mod evictions;
pub mod health;
mod nodes;
mod operators;
mod pods;
mod pools;
pub mod recorded;
mod refusal;
mod report;
mod rounds;
mod silence;
#[cfg(test)]
mod tests;
mod updates;
mod verdict;

pub use acceptance::UpdateAcceptance;
pub use control_plane::control_plane_done;
pub(crate) use cure::has_left_drain_request;
pub use cure::{condition_cure, offer_way_back};
pub use degraded::{fails_at_rest, is_failing};
pub(crate) use degraded::{has_only_past_failures, is_recovering};
pub use diagnostics::{Diagnostics, merged};
pub(crate) use evictions::USUAL_HOLD;
pub use evictions::{
    BlockedEvictions, DrainObstacle, Evictions, evictions, held_together, namespaces_left,
};
pub use nodes::{configuring, is_scaled_down, not_ready};
pub use nodes::{drains_blocked, nodes_healthy};
pub(crate) use operators::only_lacks_a_daemon;
pub use operators::{objections, operator_faults, operator_progress, operator_troubles};
pub(crate) use pods::why_unready;
pub use pods::{pod_trouble, stays_unready, unschedulable};
pub use pools::{pool_rolled_out, pool_troubles, rolled_out_config};
pub use report::{
    BudgetDelay, Finding, NodePhase, NodeRollout, PoolRollout, READING, WaitReport, rollouts,
};
pub(crate) use rounds::never_chosen;
pub use rounds::{DrainHold, PoolImage, Refill, Round, is_rhel, moves, never_returned};
pub(crate) use silence::name_silent_nodes;
pub use silence::{dead_node_remedy, find_silence, unplanned_silence};
pub use updates::{CHANNEL_CHANGED, offers_minor, updates_retrieved};
pub use verdict::{Concern, Reason, Severity, Verdict, summarize_reasons};
