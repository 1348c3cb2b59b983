//! What the start script and the leader checker of ovn-central do with modelled and real servers
//! alike.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use semver::Version;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Database, Member};

/// The script waits 30 s for each database to connect, and only then starts ovn-northd.
pub(crate) const CONNECT_SECONDS: u32 = 60;
/// Why the probe fails until then.
pub(crate) const NO_NORTHD: &str = "ovn-northd is not running";

const KEEPS_HEADERS_SINCE: Version = Version::new(1, 14, 25);
/// The first release with Open vSwitch 3.3, which has a pre-vote.
const PRE_VOTE_SINCE: Version = Version::new(1, 13, 0);
const SEEKS_RIVALS_SINCE: Version = Version::new(1, 14, 21);

/// A `.hdr` file, from which a server that has lost its database rejoins under its old id.
#[derive(Serialize, Deserialize)]
pub(crate) struct RaftHeader {
    pub(crate) name: String,
    pub(crate) server_id: Uuid,
    pub(crate) cluster_id: Uuid,
    pub(crate) local_address: String,
}

impl Member {
    /// A tag that is not a version counts as the newest.
    fn is_at_least(&self, first: &Version) -> bool {
        !Version::parse(self.version.trim_start_matches('v')).is_ok_and(|own| own < *first)
    }

    pub(crate) fn keeps_headers(&self) -> bool {
        self.is_at_least(&KEEPS_HEADERS_SINCE)
    }

    pub(crate) fn has_pre_vote(&self) -> bool {
        self.is_at_least(&PRE_VOTE_SINCE)
    }

    fn others(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.node_ips.iter().copied().filter(|ip| *ip != self.address)
    }

    /// The Raft addresses of the other nodes in `NODE_IPS`.
    pub(crate) fn remotes(&self, database: Database) -> Vec<String> {
        self.others().map(|ip| database.raft_address(ip)).collect()
    }

    fn header_file(&self, database: Database) -> PathBuf {
        self.directory.join(format!("{}.hdr", database.stem()))
    }

    pub(crate) fn save_header(&self, database: Database, server_id: Uuid, cluster_id: Uuid) {
        let header = serde_json::json!(RaftHeader {
            name: database.schema().to_owned(),
            server_id,
            cluster_id,
            local_address: database.raft_address(self.address),
        });
        if let Err(error) = fs::write(self.header_file(database), format!("{header:#}")) {
            tracing::debug!(%error, "a raft header was not written");
        }
    }

    /// The header from which the script rebuilds a missing database file.
    pub(crate) fn header(&self, database: Database) -> Option<RaftHeader> {
        if !self.keeps_headers() || self.others().next().is_none() {
            return None;
        }
        serde_json::from_slice(&fs::read(self.header_file(database)).ok()?).ok()
    }

    /// Why the leader checker exits: its own server leads, and so does another one.
    pub(crate) fn rival_leader(
        &self,
        leads: impl Fn(Ipv4Addr, Database) -> bool,
    ) -> Option<String> {
        if !self.is_at_least(&SEEKS_RIVALS_SINCE) {
            return None;
        }
        for (database, name) in Database::BOTH.into_iter().zip(["ovn-nb", "ovn-sb"]) {
            if leads(self.address, database)
                && let Some(rival) = self.others().find(|ip| leads(*ip, database))
            {
                return Some(format!("found another {name} leader at {rival}"));
            }
        }
        None
    }
}
