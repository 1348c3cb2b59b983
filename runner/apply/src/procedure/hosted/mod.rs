//! Arguments of the workflows on hosted clusters.

mod backup;
mod config;
mod etcd_replace;
mod etcd_restore;
mod pool_replace;
mod relocate;
mod restart;
mod restore;
mod rollout;
mod settings;
mod update;

use settings::HostedArgs;

#[derive(clap::Subcommand, Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a process has one")]
pub enum HostedProcedure {
    /// Update a hosted cluster: its control plane, then each node pool once
    HostedUpdate(update::HostedUpdateArgs),
    /// Change the configuration of a hosted cluster's nodes, pool by pool
    HostedConfig(config::HostedConfigArgs),
    /// Restart the control plane of a hosted cluster
    HostedRestart(restart::HostedRestartArgs),
    /// Replace a node pool of a hosted cluster with a changed one
    HostedPoolReplace(pool_replace::HostedPoolReplaceArgs),
    /// Replace one broken etcd member of a hosted cluster
    HostedEtcdReplace(etcd_replace::HostedEtcdReplaceArgs),
    /// Restore the etcd of a hosted cluster that has lost its quorum
    HostedEtcdRestore(etcd_restore::HostedEtcdRestoreArgs),
    /// Back up a hosted cluster with OADP, or only its etcd
    HostedBackup(backup::HostedBackupArgs),
    /// Restore a hosted cluster from an OADP backup
    HostedRestore(restore::HostedRestoreArgs),
    /// Move a hosted cluster to another management cluster
    HostedMove(relocate::HostedMoveArgs),
}

impl HostedProcedure {
    pub fn args(&self) -> &dyn HostedArgs {
        match self {
            Self::HostedUpdate(args) => args,
            Self::HostedConfig(args) => args,
            Self::HostedRestart(args) => args,
            Self::HostedPoolReplace(args) => args,
            Self::HostedEtcdReplace(args) => args,
            Self::HostedEtcdRestore(args) => args,
            Self::HostedBackup(args) => args,
            Self::HostedRestore(args) => args,
            Self::HostedMove(args) => args,
        }
    }
}
