//! Finds the workloads and nodes that are worse than before a run's work.
//!
//! [`FindWorkloads`] lists all pods, and records a hash of each workload that runs. A large cluster
//! has hundreds of megabytes of pods, so a run does that about once in a window. In between,
//! [`WatchWorkloads`] follows the nodes, reads the pods of each updated one three times, and then
//! follows only the workloads that fail. Both report changes alone, so a calm round adds nothing to
//! the history.
//!
//! Everything is judged here, since a threshold in a workflow could only change behind a patch.
//! `pod.rs` says when a pod fails, `nodes.rs` when a node is lost, and `rule.rs` which workloads
//! stop the run. The workflow keeps the [`Comparison`], and hands its [`Stops`] to each recheck.

mod comparison;
mod find;
mod hashes;
mod nodes;
mod outage;
mod owners;
mod pod;
mod reader;
mod report;
mod restarts;
mod rollouts;
mod rule;
mod settings;
mod stops;
mod tracker;
mod watch;

pub use comparison::{Comparison, WorkloadsRead};
pub use find::{Awaited, FindWorkloads};
pub use outage::LeftOutage;
pub(crate) use pod::PATIENCE;
pub use pod::{PodState, WorkloadName};
pub use reader::{Place, READ_WORKLOADS};
pub use report::{
    FailedRollout, FlappingNode, LostNode, NODE_CHECK, NodeFate, PodCounts, WORKLOAD_CHECK,
    WorkloadStop, Worse, WorseChanges, WorseWorkload,
};
pub use settings::{WorkloadMode, WorkloadSettings};
pub use stops::{StopFinding, Stops};
pub(crate) use tracker::lacking_pods;
pub use watch::{WORSE_SIGNAL, WatchWorkloads, await_first_look};

#[cfg(test)]
mod tests;
