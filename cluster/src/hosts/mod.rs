//! Access to the hosts of a cluster.

pub mod ssh;

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::client::Cluster;

/// How commands are run on a host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostAccess {
    /// In the host's machine-config daemon pod. OpenShift only.
    #[default]
    Daemon,
    /// In a short-lived pod that is pinned to the node and mounts one of its directories.
    Pod {
        /// Must contain the commands that are run.
        image: String,
    },
    /// Over the system's `ssh`, which must not prompt.
    Ssh {
        /// `root`, or a user with passwordless `sudo`.
        user: String,
    },
}

impl HostAccess {
    /// The daemon is the default, and is left out of journals.
    pub fn is_daemon(&self) -> bool {
        *self == Self::Daemon
    }
}

impl Cluster {
    /// Whether a port of a host accepts a connection within `limit`.
    pub async fn port_is_open(&self, address: IpAddr, port: u16, limit: Duration) -> bool {
        self.external.hosts.port_is_open(Some(&self.transport), (address, port).into(), limit).await
            == Some(true)
    }
}
