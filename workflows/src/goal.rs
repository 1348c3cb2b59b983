//! How a cluster shows that a workflow has nothing left to do there.

use windlass_activities::hosted::config::CheckHostedConfig;
use windlass_activities::hosted::update::CheckHostedUpdate;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::preflight::AcceptedCheck;
use windlass_activities::update::goal::FindReached;
use windlass_activities::vsphere::HardwareGoal;

/// What the runner looks for on the cluster before it plans a run.
pub enum Goal {
    Release(Box<FindReached>),
    Network { from: NetworkPlugin, to: NetworkPlugin },
    Hardware { goal: HardwareGoal, accepted_checks: Vec<AcceptedCheck> },
    HostedRelease(Box<CheckHostedUpdate>),
    HostedConfig(Box<CheckHostedConfig>),
}
