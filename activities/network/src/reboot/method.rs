//! Reboot methods.

use serde::{Deserialize, Serialize};

/// How a host is rebooted. Histories without it default to the daemon.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RebootMethod {
    /// Through the host's machine-config daemon pod.
    #[default]
    Daemon,
    /// Over the system's `ssh`, with the agent, jump hosts and ports from the user's SSH config.
    Ssh {
        /// Needs passwordless `sudo`.
        user: String,
    },
    /// Through Nova.
    #[serde(rename = "openstack")]
    OpenStack {
        /// The cloud's name in `clouds.yaml`.
        cloud: String,
    },
}

impl RebootMethod {
    /// The default SSH user of the host OS.
    pub const USER: &'static str = "core";

    /// The daemon is the default and is not serialized.
    pub fn is_daemon(&self) -> bool {
        *self == Self::Daemon
    }
}
