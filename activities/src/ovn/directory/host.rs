//! A node's disk, however it is reached: opened only if the node is the one that is meant, and closed on every ending.

use windlass_cluster::Cluster;
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_engine::{ActivityContext, ActivityError};

use super::location::DiskLocation;
use super::pod::HostPod;
use super::{DatabaseDirectory, ssh};
use crate::ovn::Database;

/// A node's disk.
pub(super) enum HostDisk<'a> {
    Pod(HostPod<'a>),
    Ssh(Ssh<'a>, &'a DatabaseDirectory),
}

impl<'a> HostDisk<'a> {
    /// Nothing is reached yet.
    pub(super) fn new(
        cx: &'a ActivityContext<Cluster>,
        place: DiskLocation<'a>,
        access: &'a HostAccess,
    ) -> Result<Self, ActivityError> {
        Ok(match access {
            HostAccess::Daemon => {
                let message = "the database directory can only be reached through a pod or ssh; plan again";
                return Err(ActivityError::permanent("bad-access", message));
            }
            HostAccess::Pod { image } => Self::Pod(HostPod::new(cx, place, image)),
            HostAccess::Ssh { user } => Self::Ssh(Ssh::new(cx.world(), place.address, user)?, place.directory),
        })
    }

    /// Reaches the node and makes sure that it is the one at the address.
    pub(super) async fn open(&self, place: DiskLocation<'_>) -> Result<(), ActivityError> {
        match self {
            Self::Pod(pod) => pod.open().await,
            Self::Ssh(ssh, _) => ssh::check(ssh, place).await,
        }
    }

    /// Leaves nothing behind on the cluster, however the work ended.
    pub(super) async fn close<T>(self, outcome: Result<T, ActivityError>) -> Result<T, ActivityError> {
        match self {
            Self::Pod(pod) => pod.close(outcome).await,
            Self::Ssh(..) => outcome,
        }
    }

    /// Runs a command there; no shell of ours reads it.
    pub(super) async fn command(&self, words: &[&str], effect: CommandEffect) -> Result<CommandOutput, ActivityError> {
        match self {
            Self::Pod(pod) => pod.command(words, effect).await,
            Self::Ssh(ssh, _) => ssh.command(words, effect).await,
        }
    }

    /// A path in the parent directory as it is called there.
    pub(super) fn path(&self, name: &str) -> String {
        let parent = match self {
            Self::Pod(_) => HostPod::MOUNTED,
            Self::Ssh(_, directory) => directory.parent(),
        };
        if name.is_empty() { parent.to_owned() } else { format!("{parent}/{name}") }
    }

    /// The names in a directory in the parent directory, which itself may be missing.
    pub(super) async fn names(&self, directory: &str) -> Result<Vec<String>, ActivityError> {
        let path = self.path(directory);
        let listed = self.command(&["ls", "-1A", &path], CommandEffect::Read).await?;
        if listed.code == 0 {
            return Ok(String::from_utf8_lossy(&listed.stdout).lines().map(str::to_owned).collect());
        }
        if matches!(self, Self::Ssh(..)) && self.command(&["test", "-e", &path], CommandEffect::Read).await?.code == 1 {
            return Ok(Vec::new());
        }
        Err(ActivityError::transient("not-listed", format!("{path} can't be listed: {}", listed.describe())))
    }

    /// The raft addresses that the database files in the directory were made for, as far as they tell.
    pub(super) async fn owners(&self, directory: &str, names: &[String]) -> Result<Vec<String>, ActivityError> {
        let mut owners = Vec::new();
        for database in Database::BOTH.into_iter().filter(|database| names.iter().any(|name| name == database.file())) {
            let file = self.path(&format!("{directory}/{}", database.file()));
            let output = self.command(&["ovsdb-tool", "db-local-address", &file], CommandEffect::Read).await?;
            if output.code == 0 {
                owners.push(String::from_utf8_lossy(&output.stdout).trim().to_owned());
            }
        }
        Ok(owners)
    }
}
