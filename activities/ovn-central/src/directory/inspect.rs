use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError};

use super::host::HostDisk;
use super::location::DiskLocation;
use super::pod::IfSilent;
use super::{DatabaseDirectory, ports};
use crate::label::member_is_gone;
use crate::rbac::{REACH_DISK, READ_CENTRAL};
use crate::silence::NeededNode;
use crate::{ExactRequests, OvnNamespace};

/// Lists database files left on a node by an earlier membership, and tests its way to the members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LookAtDirectory {
    pub node: NodeName,
    pub address: IpAddr,
    pub access: HostAccess,
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub namespace: OvnNamespace,
    /// The planned directory, if recorded. The Deployment is authoritative.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub directory: Option<DatabaseDirectory>,
    /// The Raft ports that the node must reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<SocketAddr>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct DirectoryFound {
    /// Database files, headers and their copies; empty if a new member can start here.
    pub stale: Vec<String>,
    /// The Raft address of each database file, where available.
    pub belongs_to: Vec<String>,
    /// Why the Raft ports could not be tested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub untested: Option<String>,
}

impl ClusterActivity for LookAtDirectory {
    // Read-only, but it creates and deletes a pod.
    card!("look-at-ovn-directory", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = DirectoryFound;

    fn summary(&self) -> String {
        let directory = self.directory.clone().unwrap_or_default();
        format!("check {directory} on {}", self.node)
    }

    fn requests(&self) -> Vec<String> {
        let directory = self.directory.clone().unwrap_or_default();
        self.place(&directory).requests(&self.access, &[])
    }

    fn assumed(&self) -> Option<DirectoryFound> {
        Some(DirectoryFound::default())
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Err(member_is_gone(&self.node))
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, REACH_DISK].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::COPY
    }

    /// The pod's image may have to be pulled.
    fn limits(&self) -> ActivityOptions {
        slow(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<DirectoryFound, ActivityError> {
        let directory =
            DatabaseDirectory::read(cx.world(), &self.namespace, self.directory.as_ref()).await?;
        let place = self.place(&directory);
        place.check(cx.world(), &self.access).await?;
        let host = HostDisk::new(&cx, place, &self.access)?;
        let found = found(&host, place, &self.peers).await;
        let error = match host.close(found).await {
            Ok(found) => return Ok(found),
            Err(error) if [SilentNode::CODE, ActivityError::FENCED].contains(&&*error.code) => {
                return Err(error);
            }
            Err(error) => error,
        };
        // If the node can't be read, the step's own failure stands.
        let Ok(Some(silent)) = SilentNode::check(cx.world(), self.node.as_str()).await else {
            return Err(error);
        };
        let message = NeededNode::before_first_change(silent).wait(&error.message, cx.now())?;
        Err(ActivityError { message, ..error })
    }
}

impl ExactRequests for LookAtDirectory {
    async fn exact_requests(&self, cluster: &Cluster) -> Result<Vec<String>, ActivityError> {
        let directory =
            DatabaseDirectory::read(cluster, &self.namespace, self.directory.as_ref()).await?;
        Ok(self.place(&directory).exact_requests(&self.access))
    }
}

impl LookAtDirectory {
    fn place<'a>(&'a self, directory: &'a DatabaseDirectory) -> DiskLocation<'a> {
        DiskLocation {
            node: &self.node,
            address: self.address,
            namespace: &self.namespace,
            directory,
        }
    }
}

async fn found(
    host: &HostDisk<'_>,
    place: DiskLocation<'_>,
    peers: &[SocketAddr],
) -> Result<DirectoryFound, ActivityError> {
    host.open(place, IfSilent::Wait).await?;
    let untested = ports::check(host, place.node, peers).await?;
    if !host.names("").await?.iter().any(|name| name == place.directory.name()) {
        return Ok(DirectoryFound { untested, ..DirectoryFound::default() });
    }
    let mut stale = host.names(place.directory.name()).await?;
    stale.retain(|name| is_stale(name));
    stale.sort();
    let belongs_to = host.owners(place.directory.name(), &stale).await?;
    Ok(DirectoryFound { stale, belongs_to, untested })
}

/// Whether the start script would use the file as a database, or to rejoin one.
pub(super) fn is_stale(name: &str) -> bool {
    name.starts_with("ovnnb_db.") || name.starts_with("ovnsb_db.")
}
