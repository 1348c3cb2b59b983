//! The list of every activity, for the registry of a binary.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::Registry;

use crate::drain::CheckDrains;
use crate::preflight::Preflight;
use crate::update::admin_ack::{AcknowledgeGate, ReadGates};
use crate::update::channel::{AwaitUpdatesRetrieved, SetChannel};
use crate::update::control_plane::{AwaitControlPlane, ReadUpdateState, RequestUpdate};
use crate::update::machine_health::{ListHealthChecks, PauseHealthCheck, ResumeHealthCheck};
use crate::update::node_health::{ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck};
use crate::update::pool::{AwaitPool, ListPools, PausePool, ReleasePool, ReturnPool};
use crate::update::release::{ResolveHop, ResolvePath};
use crate::update::verify::{CheckHealth, FinalVerification};

/// Registers every activity, to work on `cluster`.
pub fn register(registry: Registry, cluster: &Arc<Cluster>) -> Registry {
    let families = [
        crate::update::canary::register,
        crate::update::credentials::register,
        crate::update::deadline::register,
        crate::update::estimate::register,
        crate::update::health::register,
        crate::kuryr::register,
        crate::network::register,
        crate::ovn::register,
        crate::update::target::register,
        crate::windows::register,
    ];
    let registry = families.iter().fold(registry, |registry, family| family(registry, cluster));
    registry
        .activity::<AcknowledgeGate>(cluster)
        .activity::<AwaitControlPlane>(cluster)
        .activity::<AwaitPool>(cluster)
        .activity::<AwaitUpdatesRetrieved>(cluster)
        .activity::<CheckDrains>(cluster)
        .activity::<CheckHealth>(cluster)
        .activity::<FinalVerification>(cluster)
        .activity::<ListHealthChecks>(cluster)
        .activity::<ListNodeHealthChecks>(cluster)
        .activity::<ListPools>(cluster)
        .activity::<PauseHealthCheck>(cluster)
        .activity::<PauseNodeHealthCheck>(cluster)
        .activity::<PausePool>(cluster)
        .activity::<Preflight>(cluster)
        .activity::<ReadGates>(cluster)
        .activity::<ReadUpdateState>(cluster)
        .activity::<ReleasePool>(cluster)
        .activity::<RequestUpdate>(cluster)
        .activity::<ResolveHop>(cluster)
        .activity::<ResolvePath>(cluster)
        .activity::<ResumeHealthCheck>(cluster)
        .activity::<ResumeNodeHealthCheck>(cluster)
        .activity::<ReturnPool>(cluster)
        .activity::<SetChannel>(cluster)
}
