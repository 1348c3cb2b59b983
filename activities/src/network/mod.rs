//! The network plugin that connects a cluster's pods, and its exchange for another one: what stands in the way, the nodes prepared, the
//! plugin switched, every node told to reboot once, and what is left over removed.
//!
//! In the order of a migration: [`check`], [`tunnels`], [`backup`], [`policies`], [`operator`], [`prepared`], [`switch`], [`reboot`], [`stranded`], [`egress`], [`remove`]. Of one that somebody else began: [`infer`].
//! The migration that the network operator drives itself: [`live`].

pub mod backup;
pub mod check;
pub mod egress;
pub mod infer;
pub mod live;
mod machines;
pub mod operator;
mod permissions;
mod plugin;
pub mod policies;
pub mod prepared;
pub mod reboot;
pub mod remove;
pub mod settings;
pub mod stranded;
pub mod switch;
pub mod tunnels;

use std::sync::Arc;

use windlass_engine::Registry;

pub use plugin::NetworkPlugin;

pub use permissions::narrowed;
pub(crate) use permissions::needed_by;

use windlass_cluster::Cluster;

/// The name of both network objects.
const CLUSTER: &str = "cluster";

/// Registers the activities of this family, to work on `cluster`.
pub(crate) fn register(registry: Registry, cluster: &Arc<Cluster>) -> Registry {
    registry
        .activity::<backup::BackUpNetwork>(cluster)
        .activity::<check::CheckMigration>(cluster)
        .activity::<tunnels::CheckTunnels>(cluster)
        .activity::<egress::AwaitEgress>(cluster)
        .activity::<infer::InferStep>(cluster)
        .activity::<live::AwaitLivePhase>(cluster)
        .activity::<live::EndLiveMigration>(cluster)
        .activity::<live::StartLiveMigration>(cluster)
        .activity::<operator::ConfigurePlugin>(cluster)
        .activity::<operator::AwaitNetworkOperator>(cluster)
        .activity::<operator::PrepareMigration>(cluster)
        .activity::<operator::EndMigration>(cluster)
        .activity::<policies::BackUpHostPolicies>(cluster)
        .activity::<policies::DeleteHostPolicy>(cluster)
        .activity::<prepared::CheckPrepared>(cluster)
        .activity::<reboot::ArmReboot>(cluster)
        .activity::<reboot::AwaitReboots>(cluster)
        .activity::<reboot::CheckLogins>(cluster)
        .activity::<reboot::CheckServers>(cluster)
        .activity::<reboot::ReadBoots>(cluster)
        .activity::<reboot::ReadServers>(cluster)
        .activity::<reboot::RebootServer>(cluster)
        .activity::<stranded::AwaitPods>(cluster)
        .activity::<remove::AwaitNamespaceGone>(cluster)
        .activity::<remove::ClearPluginSettings>(cluster)
        .activity::<remove::DeleteNamespace>(cluster)
        .activity::<switch::AwaitMultus>(cluster)
        .activity::<switch::SwitchPlugin>(cluster)
}
