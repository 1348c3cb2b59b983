//! Hosted control planes: a management cluster with HyperShift, and the clusters that it hosts.

mod addresses;
mod admission;
pub mod backup;
mod boot_disks;
mod components;
mod context;
mod control_plane;
mod core_config;
mod driver;
pub mod etcd;
mod events;
mod guest;
mod guest_objects;
mod handle;
mod ledger;
mod objects;
mod operator;
mod pools;
mod releases;
mod roles;
pub mod shape;
mod state;
mod stateful;
mod storage;
mod version;
mod warm;

pub use handle::Hosted;
pub use ledger::{DestroyedMachine, DestructionCause, HostedLedger, NodeRoll, RecordedRelease};
pub use shape::{
    HostedClusterShape, HostedEvent, HostedMoment, HostedPlatform, HostedShape, NodePoolShape,
    UpgradeType, VolumeReach,
};
pub use state::ClusterKey;

/// The path prefix of the second management cluster.
pub const TARGET_PATH: &str = "/management/target";
