//! The processes in an ovn-central pod: two database servers and their start script.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use futures::future::BoxFuture;
use windlass_sim_common::containers::Output;

/// One of OVN's two databases.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Database {
    /// `OVN_Northbound`, clients on 6641, raft on 6643.
    Northbound,
    /// `OVN_Southbound`, clients on 6642, raft on 6644.
    Southbound,
}

impl Database {
    /// In the start script's order.
    pub const BOTH: [Self; 2] = [Self::Northbound, Self::Southbound];

    /// The schema's name: `OVN_Northbound`.
    pub fn schema(self) -> &'static str {
        match self {
            Self::Northbound => "OVN_Northbound",
            Self::Southbound => "OVN_Southbound",
        }
    }

    /// Base name of its files and sockets: `ovnnb_db`.
    pub fn stem(self) -> &'static str {
        match self {
            Self::Northbound => "ovnnb_db",
            Self::Southbound => "ovnsb_db",
        }
    }

    pub fn client_port(self) -> u16 {
        match self {
            Self::Northbound => 6641,
            Self::Southbound => 6642,
        }
    }

    pub fn raft_port(self) -> u16 {
        match self {
            Self::Northbound => 6643,
            Self::Southbound => 6644,
        }
    }
}

/// Start parameters of an ovn-central pod.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// The pod's name; never reused.
    pub pod: String,
    pub node: String,
    /// The node's address, where the servers listen.
    pub address: Ipv4Addr,
    /// `NODE_IPS` of its environment, in order.
    pub node_ips: Vec<Ipv4Addr>,
    /// Local path of the node's database directory. The start script creates it if missing.
    pub directory: PathBuf,
    /// Kube-OVN's version: `1.13.2`.
    pub version: String,
}

/// The health of an ovn-central container.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Health {
    /// Its servers are being started.
    Starting,
    /// The readiness probe passes. Its servers may still be joining, or know no leader.
    Ready,
    /// Running, but the readiness probe fails for this reason.
    Unready(String),
    /// The start script exited with this message; the kubelet restarts it.
    Ended(String),
}

/// How an attempt to open a TCP connection ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Dialed {
    Connected,
    Refused,
    /// Nothing answers.
    Dropped,
}

/// Runs ovn-central pods. Calls do not block; results show up in `health`.
pub trait Backend: Send + Sync + 'static {
    /// Starts a pod's servers like Kube-OVN's start script. Uses existing files, or joins a leader
    /// found through `NODE_IPS`. Without a leader, the first address bootstraps a cluster. Fails if
    /// the pod's address is not listed.
    fn start(&self, member: Member);

    /// Stops a pod's servers, as on pod deletion. Their files remain.
    fn stop(&self, pod: &str);

    /// A container's health; [`Health::Ended`] if it never started.
    fn health(&self, pod: &str) -> Health;

    /// Freezes or resumes a pod's servers, to simulate a hung or isolated host.
    fn suspend(&self, pod: &str, suspended: bool);

    /// Connects from a node to the Raft port of a database on a host.
    fn dial(&self, node: &str, host: Ipv4Addr, database: Database) -> Dialed;

    /// Crashes one of a pod's servers.
    fn crash(&self, pod: &str, database: Database);

    /// Runs a command in the pod's container: `ovn-appctl`, `ovs-appctl`, `ovsdb-client`,
    /// `ovsdb-tool`, `ovn-nbctl`, `ovn-sbctl`, with the pod's paths; `None` for any other command,
    /// or if nothing runs there.
    fn exec(&self, pod: &str, words: Vec<String>) -> BoxFuture<'static, Option<Output>>;
}
