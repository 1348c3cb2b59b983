//! Host access, independent of the method.

use windlass_cluster::Cluster;
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::ActivityError;

use super::Boot;
use super::boots::BootComparison;
use super::daemon::Daemon;
use super::ssh::SshHost;

/// A host that commands are run on.
pub(super) enum RebootHost<'a> {
    Daemon(Daemon<'a>),
    Ssh(SshHost<'a>),
}

impl<'a> RebootHost<'a> {
    /// Resolves access to a host without running anything.
    pub(super) async fn reach(
        cluster: &'a Cluster,
        boot: &'a Boot,
        way: &'a HostAccess,
    ) -> Result<Self, ActivityError> {
        match way {
            HostAccess::Daemon => Daemon::on(cluster, &boot.node).await.map(Self::Daemon),
            HostAccess::Ssh { user } => SshHost::to(cluster, boot, user).map(Self::Ssh),
            HostAccess::Pod { .. } => {
                let message = "a reboot needs the machine-config daemon or ssh; plan again";
                Err(ActivityError::permanent("bad-access", message))
            }
        }
    }

    /// Verifies the host's identity: an address may lead elsewhere, a pod cannot.
    pub(super) async fn identify(&self) -> Result<BootComparison, ActivityError> {
        match self {
            Self::Daemon(_) => Ok(BootComparison::SameBoot),
            Self::Ssh(login) => login.identify().await,
        }
    }

    /// Runs a command on the host as root.
    pub(super) async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<CommandOutput, ActivityError> {
        match self {
            Self::Daemon(daemon) => daemon.command(words, effect).await,
            Self::Ssh(login) => login.command(words, effect).await,
        }
    }

    /// How a user gets a shell on the host.
    pub(super) fn shell(&self) -> String {
        match self {
            Self::Daemon(daemon) => daemon.shell(),
            Self::Ssh(login) => login.shell(),
        }
    }
}
