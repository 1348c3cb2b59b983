//! A host, however it is told.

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
    /// Finds the way to a host; nothing is done there yet.
    pub(super) async fn reach(cluster: &'a Cluster, boot: &'a Boot, way: &'a HostAccess) -> Result<Self, ActivityError> {
        match way {
            HostAccess::Daemon => Daemon::on(cluster, &boot.node).await.map(Self::Daemon),
            HostAccess::Ssh { user } => SshHost::to(cluster, boot, user).map(Self::Ssh),
            HostAccess::Pod { .. } => {
                let message = "a reboot needs the machine-config daemon or ssh; plan again";
                Err(ActivityError::permanent("bad-access", message))
            }
        }
    }

    /// Makes sure that it is the host that is meant: an address may lead elsewhere, a pod can't.
    pub(super) async fn identify(&self) -> Result<BootComparison, ActivityError> {
        match self {
            Self::Daemon(_) => Ok(BootComparison::SameBoot),
            Self::Ssh(login) => login.identify().await,
        }
    }

    /// Runs a command there as root.
    pub(super) async fn command(&self, words: &[&str], effect: CommandEffect) -> Result<CommandOutput, ActivityError> {
        match self {
            Self::Daemon(daemon) => daemon.command(words, effect).await,
            Self::Ssh(login) => login.command(words, effect).await,
        }
    }

    /// How a person gets a shell there.
    pub(super) fn shell(&self) -> String {
        match self {
            Self::Daemon(daemon) => daemon.shell(),
            Self::Ssh(login) => login.shell(),
        }
    }
}
