//! Which earlier run a new run continues, and so inherits options from.

use windlass_activities::hosted::config::ConfigChanges;
use windlass_activities::hosted::pools::PoolChoice;
use windlass_activities::release::Minor;
use windlass_cluster::HostedName;
use windlass_engine::Json;

#[derive(Clone, Copy)]
pub enum InheritsFrom {
    /// The run that left pools paused, or RHEL nodes without their playbook.
    Update,
    /// The migration that left changes behind, if the new run adopts it.
    Migration,
    /// The hosted cluster's last run of this workflow, if it had the same target, and ended early or
    /// left node pools out.
    Rollout(fn(&Json) -> serde_json::Result<HostedRollout>),
}

/// What a run's input asks of the node pools of a hosted cluster.
pub struct HostedRollout {
    pub cluster: HostedName,
    pub pools: PoolChoice,
    pub target: RolloutTarget,
}

#[derive(PartialEq)]
pub enum RolloutTarget {
    Minor(Minor),
    Changes(ConfigChanges),
}
