//! Backups, restores and moves of hosted clusters, and their deletion.

mod agents;
mod backups;
mod bucket;
mod filter;
mod finalizers;
mod handle;
mod identity;
mod items;
mod modifiers;
mod names;
mod oadp;
mod plugin;
mod records;
mod recovery;
mod restores;
mod staging;
mod sync;
mod teardown;

pub use handle::HostedBackups;
pub(super) use identity::lacks_identity;
pub use windlass_sim_common::world::shape::hosted_backup::{
    BackupFault, BackupShape, HypershiftPlugin,
};
