//! Host access, independent of the method.

use windlass_cluster::Cluster;
use windlass_cluster::command::{CommandLimits, CommandOutput};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::ActivityError;

use super::boots::BootComparison;
use super::daemon::Daemon;
use super::ssh::SshHost;
use crate::hosts::boots::Boot;

/// A host that commands are run on.
pub enum NodeHost<'a> {
    Daemon(Daemon<'a>),
    Ssh(SshHost<'a>),
}

impl<'a> NodeHost<'a> {
    /// Resolves access to a host without running anything.
    pub async fn reach(
        cluster: &'a Cluster,
        boot: &'a Boot,
        way: &'a HostAccess,
    ) -> Result<Self, ActivityError> {
        match way {
            HostAccess::Daemon => Daemon::on(cluster, &boot.node).await.map(Self::Daemon),
            HostAccess::Ssh { user } => SshHost::to(cluster, boot, user).map(Self::Ssh),
            HostAccess::Pod { .. } => {
                let message = "this step needs the machine-config daemon or ssh; plan again";
                Err(ActivityError::permanent("bad-access", message))
            }
        }
    }

    /// The same, and verifies that it is the node's host.
    pub async fn open(
        cluster: &'a Cluster,
        boot: &'a Boot,
        way: &'a HostAccess,
    ) -> Result<Self, ActivityError> {
        let host = Self::reach(cluster, boot, way).await?;
        host.identify().await.map(|_| host)
    }

    /// Verifies the host's identity: an address may lead elsewhere, a pod cannot.
    pub async fn identify(&self) -> Result<BootComparison, ActivityError> {
        match self {
            Self::Daemon(_) => Ok(BootComparison::SameBoot),
            Self::Ssh(login) => login.identify().await,
        }
    }

    /// Runs a command on the host as root.
    pub async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<CommandOutput, ActivityError> {
        self.command_within(words, effect, CommandLimits::QUICK).await
    }

    /// The same for a command that takes longer, or prints more.
    pub async fn command_within(
        &self,
        words: &[&str],
        effect: CommandEffect,
        limits: CommandLimits,
    ) -> Result<CommandOutput, ActivityError> {
        match self {
            Self::Daemon(daemon) => daemon.command(words, effect, limits).await,
            Self::Ssh(login) => login.command(words, effect, limits).await,
        }
    }

    /// How a user gets a shell on the host.
    pub fn shell(&self) -> String {
        match self {
            Self::Daemon(daemon) => daemon.shell(),
            Self::Ssh(login) => login.shell(),
        }
    }
}
