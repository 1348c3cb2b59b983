//! Checks that the hosts' cloud servers can be rebooted, and records their state beforehand.

use futures::{FutureExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use windlass_cluster::{Cluster, NodeName, ServerId};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, card, minutes, slow, through_outage,
};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::{Permission, on};
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, FailureKind};

use super::login::{by_cause, reporting_hosts};
use super::server_status::ServerObservation;
use super::{Boot, Boots, Logins};

/// Maximum concurrent reads: cloud services handle a few dozen requests per second.
const CONCURRENCY: usize = 8;

/// A host and its server before the reboot request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostServer {
    pub node: NodeName,
    /// The boot ID before the reboot.
    pub boot_id: String,
    pub id: ServerId,
    /// Reboot requests already known to the cloud; any other is newer.
    pub reboots: Vec<String>,
}

/// Checks that each host is a running server that we can read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckServers {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
}

impl ClusterActivity for CheckServers {
    card!("check-servers", Observe);
    const PLANNING: Planning<Self> = Planning::Check(Logins::take_findings);
    type Output = Logins;

    fn summary(&self) -> String {
        format!("check that every host is a running server in cloud {}", self.cloud)
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "", "nodes")]
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Logins, ActivityError> {
        let boots = reporting_hosts(cx.world()).await?;
        let found = read_all(cx.world(), &self.cloud, boots.iter()).await;
        let blockers = troubles(boots.iter(), &found)
            .into_iter()
            .map(|trouble| format!("{trouble}; fix that, or choose another --reboot-by"));
        Ok(Logins {
            hosts: u32::try_from(boots.len()).unwrap_or(u32::MAX),
            blockers: blockers.collect(),
        })
    }
}

/// Records each host's and server's state just before the reboots.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadServers {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The nodes and their boot IDs before the reboot.
    pub boots: Boots,
}

/// The hosts with their servers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HostServers {
    /// Sorted by name.
    pub control_plane: Vec<HostServer>,
    /// All other nodes, sorted by name.
    pub workers: Vec<HostServer>,
}

impl ReadServers {
    /// Derives the servers from the nodes, so a plan need not query the cloud again.
    pub fn foreseen(&self) -> HostServers {
        let named = |boots: &[Boot]| {
            let each = boots
                .iter()
                .filter_map(|boot| Some(HostServer::new(boot, boot.server.clone()?, Vec::new())));
            each.collect()
        };
        HostServers {
            control_plane: named(&self.boots.control_plane),
            workers: named(&self.boots.workers),
        }
    }
}

impl ClusterActivity for ReadServers {
    card!("read-servers", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|read, _| Some(read.foreseen()));
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::FindsBegun(Harm::NetworkOutage)]);
    type Output = HostServers;

    fn summary(&self) -> String {
        format!("read the earlier reboots of every host in cloud {}", self.cloud)
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "nodes")]
    }

    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HostServers, ActivityError> {
        let read = read_all(cx.world(), &self.cloud, self.boots.all()).await;
        let mut boots = Vec::new();
        let mut found = Vec::new();
        for (boot, server) in self.boots.all().zip(read) {
            let is_lost = server.as_ref().is_err_and(|error| error.code == "no-server");
            if !is_lost || !is_gone_or_silent(cx.world(), &boot.node).await? {
                boots.push(boot);
                found.push(server);
            }
        }
        let troubles = troubles(boots.into_iter(), &found);
        if !troubles.is_empty() {
            let message = format!("{}; fix that, then retry", troubles.join("; "));
            let passes = found
                .iter()
                .filter_map(|found| found.as_ref().err())
                .any(|error| error.kind == FailureKind::Transient);
            let error = if passes { ActivityError::transient } else { ActivityError::permanent };
            return Err(error("servers", message));
        }
        let (control_plane, workers) = found
            .into_iter()
            .flatten()
            .partition(|host| self.boots.control_plane.iter().any(|it| it.node == host.node));
        Ok(HostServers { control_plane, workers })
    }
}

impl HostServer {
    fn new(boot: &Boot, id: ServerId, reboots: Vec<String>) -> Self {
        Self { node: boot.node.clone(), boot_id: boot.boot_id.clone(), id, reboots }
    }

    /// Reads one server. The same failure gives the same text on every host.
    async fn read(cluster: &Cluster, cloud: &str, boot: &Boot) -> Result<Self, ActivityError> {
        let off = |cause: String| ActivityError::permanent("no-server", cause);
        let id = boot
            .server
            .clone()
            .ok_or_else(|| off("its spec.providerID is not an OpenStack server".to_owned()))?;
        let seen = ServerObservation::of(cluster, cloud, &id).await.map_err(|error| {
            let message = error.message.replace(&format!("/{id}"), "");
            ActivityError { message, ..error }
        })?;
        let seen = seen.ok_or_else(|| off(format!("cloud {cloud} does not have its server")))?;
        if !seen.runs() {
            return Err(off(format!("its server is {}", seen.server.status)));
        }
        // A reboot already in progress suffices; no new request is needed.
        let under_way = usize::from(seen.is_rebooting());
        let before = seen.reboots.into_iter().skip(under_way).map(|reboot| reboot.request_id);
        Ok(Self::new(boot, id, before.collect()))
    }
}

/// A silent node whose server does not run needs no reboot: it gets the new plugin when it starts.
/// The wait for the reboots names it.
async fn is_gone_or_silent(cluster: &Cluster, node: &NodeName) -> Result<bool, ActivityError> {
    Ok(GoneNode::check(cluster, node).await?
        || SilentNode::check(cluster, node.as_str()).await?.is_some())
}

async fn read_all(
    cluster: &Cluster,
    cloud: &str,
    boots: impl Iterator<Item = &Boot>,
) -> Vec<Result<HostServer, ActivityError>> {
    let reads: Vec<_> = boots.map(|boot| HostServer::read(cluster, cloud, boot).boxed()).collect();
    futures::stream::iter(reads).buffered(CONCURRENCY).collect().await
}

/// Hosts that cannot be rebooted, one line per cause.
fn troubles<'a>(
    boots: impl Iterator<Item = &'a Boot>,
    found: &[Result<HostServer, ActivityError>],
) -> Vec<String> {
    let causes = found.iter().map(|found| found.as_ref().err().map(|error| error.message.clone()));
    let each = by_cause(boots.zip(causes)).into_iter();
    each.map(|(names, cause)| format!("{names} can't be rebooted by OpenStack: {cause}")).collect()
}
