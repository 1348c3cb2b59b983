//! Refuses to maintain the cluster that the journal's etcd runs on: a reboot of its nodes would take
//! the journal away in the middle of the step that caused it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use windlass_cluster::views::{Node, View as _};
use windlass_cluster::{Cluster, Connection, Query};

use crate::connect::access::ClusterAccess;
use crate::failure::Failure;
use crate::journal::JournalLocation;
use crate::runner::Runner;

const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

impl Runner {
    /// Only addresses are compared. A route or a tunnel into the cluster is not noticed.
    pub(crate) async fn refuse_own_etcd(
        &self,
        cluster: &Cluster,
        access: &ClusterAccess,
    ) -> Result<(), Failure> {
        let JournalLocation::Etcd(location) = self.journal_location()? else {
            return Ok(());
        };
        let mut places = Vec::new();
        // Preflight and the run's own steps report a cluster whose nodes can't be listed.
        let nodes = cluster.list::<Node>(&Query::default()).await;
        for node in nodes.unwrap_or_default() {
            let addresses = node.status.addresses.iter();
            let addresses = addresses.filter_map(|one| one.address.parse().ok());
            places.push((format!("node {}", node.name()), addresses.collect()));
        }
        if let Some((_, server)) = access.connection().and_then(Connection::pinned) {
            let authority = server.rsplit("://").next().unwrap_or_default();
            let mut addresses = resolve(authority.split('/').next().unwrap_or_default()).await;
            // A tunnel or a simulator.
            addresses.retain(|address| !address.is_loopback());
            places.push(("the API server".to_owned(), addresses));
        }
        for member in location.address.members() {
            let addresses = resolve(member).await;
            let mut places = places.iter();
            if let Some((place, _)) = places.find(|(_, own)| !addresses.is_disjoint(own)) {
                return Err(Failure::usage(
                    format!(
                        "etcd member {member} has the address of {place} of cluster {}; \
                         maintenance of that cluster could take the journal away",
                        cluster.id()
                    ),
                    "name an etcd outside of this cluster, or a directory, with --journal",
                ));
            }
        }
        Ok(())
    }
}

/// Empty for a name that can't be resolved.
async fn resolve(authority: &str) -> BTreeSet<IpAddr> {
    let authority = authority.rsplit('@').next().unwrap_or_default();
    let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let port = if has_port { "" } else { ":443" };
    let lookup = tokio::net::lookup_host(format!("{authority}{port}"));
    match tokio::time::timeout(LOOKUP_LIMIT, lookup).await {
        Ok(Ok(found)) => found.map(|address| address.ip()).collect(),
        Ok(Err(_)) | Err(_) => BTreeSet::new(),
    }
}
