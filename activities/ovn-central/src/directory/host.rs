//! Node disk access by any method. Opened only for the expected node, and always closed.

use windlass_cluster::Cluster;
use windlass_cluster::command::CommandOutput;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::hosts::ssh::Ssh;
use windlass_engine::{ActivityContext, ActivityError};

use super::location::DiskLocation;
use super::pod::{HostPod, IfSilent};
use super::{DatabaseDirectory, ssh};
use crate::Database;

/// A node's disk.
pub(super) enum HostDisk<'a> {
    Pod(HostPod<'a>),
    Ssh(Ssh<'a>, &'a DatabaseDirectory),
}

impl<'a> HostDisk<'a> {
    /// Does not connect yet.
    pub(super) fn new(
        cx: &'a ActivityContext<Cluster>,
        place: DiskLocation<'a>,
        access: &'a HostAccess,
    ) -> Result<Self, ActivityError> {
        Ok(match access {
            HostAccess::Daemon => {
                let message =
                    "the database directory can only be reached through a pod or ssh; plan again";
                return Err(ActivityError::permanent("bad-access", message));
            }
            HostAccess::Pod { image } => Self::Pod(HostPod::new(cx, place, image)),
            HostAccess::Ssh { user } => {
                Self::Ssh(Ssh::new(cx.world(), place.address, user)?, place.directory)
            }
        })
    }

    /// Connects and verifies that the node has the expected address.
    pub(super) async fn open(
        &self,
        place: DiskLocation<'_>,
        if_silent: IfSilent,
    ) -> Result<(), ActivityError> {
        match self {
            Self::Pod(pod) => pod.open(if_silent).await,
            Self::Ssh(ssh, _) => ssh::check(ssh, place.node, place.address).await,
        }
    }

    /// Cleans up on the cluster, whatever the outcome.
    pub(super) async fn close<T>(
        self,
        outcome: Result<T, ActivityError>,
    ) -> Result<T, ActivityError> {
        match self {
            Self::Pod(pod) => pod.close(outcome).await,
            Self::Ssh(..) => outcome,
        }
    }

    /// Runs a command on the node, without a local shell.
    pub(super) async fn command(
        &self,
        words: &[&str],
        effect: CommandEffect,
    ) -> Result<CommandOutput, ActivityError> {
        match self {
            Self::Pod(pod) => pod.command(words, effect).await,
            Self::Ssh(ssh, _) => ssh.command(words, effect).await,
        }
    }

    /// The remote path of an entry in the parent directory.
    pub(super) fn path(&self, name: &str) -> String {
        let parent = match self {
            Self::Pod(_) => HostPod::MOUNTED,
            Self::Ssh(_, directory) => directory.parent(),
        };
        if name.is_empty() { parent.to_owned() } else { format!("{parent}/{name}") }
    }

    /// Lists a directory under the parent, which may itself be missing.
    pub(super) async fn names(&self, directory: &str) -> Result<Vec<String>, ActivityError> {
        let path = self.path(directory);
        let listed = self.command(&["ls", "-1A", &path], CommandEffect::Read).await?;
        if listed.code == 0 {
            return Ok(String::from_utf8_lossy(&listed.stdout)
                .lines()
                .map(str::to_owned)
                .collect());
        }
        if matches!(self, Self::Ssh(..))
            && self.command(&["test", "-e", &path], CommandEffect::Read).await?.code == 1
        {
            return Ok(Vec::new());
        }
        Err(ActivityError::transient(
            "not-listed",
            format!("{path} can't be listed: {}", listed.describe()),
        ))
    }

    /// The Raft addresses recorded in the directory's database files, where available.
    pub(super) async fn owners(
        &self,
        directory: &str,
        names: &[String],
    ) -> Result<Vec<String>, ActivityError> {
        let mut owners = Vec::new();
        for database in Database::BOTH
            .into_iter()
            .filter(|database| names.iter().any(|name| name == database.file()))
        {
            let file = self.path(&format!("{directory}/{}", database.file()));
            let output = self
                .command(&["ovsdb-tool", "db-local-address", &file], CommandEffect::Read)
                .await?;
            if output.code == 0 {
                owners.push(String::from_utf8_lossy(&output.stdout).trim().to_owned());
            }
        }
        Ok(owners)
    }
}
