//! Removes, adds and replaces members of Kube-OVN's ovn-central, one at a time, in both databases
//! and everywhere their addresses are configured. Source: Kube-OVN's "replace ovn-central node";
//! docs/dev/internals.md explains the deviations.
//!
//! It has no seam with another subject.

mod add;
mod central;
mod clients;
mod disks;
mod placement;
mod remove;
mod replace;
mod settings;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub(crate) use add::OVN_CENTRAL_ADD;
pub use add::{OvnCentralAdd, ovn_central_add};
pub(crate) use central::is_half_changed;
pub(crate) use remove::OVN_CENTRAL_REMOVE;
pub use remove::{OvnCentralRemove, ovn_central_remove};
pub(crate) use replace::OVN_CENTRAL_REPLACE;
pub use replace::{OvnCentralReplace, ovn_central_replace};
pub use settings::{CentralSettings, Pins};

use crate::activities::{Activities, cards};

/// Activities used by the three workflows.
const ACTIVITIES: &[Activities] = &[Activities::Always(cards! {
    ovn_central::backup::{BackUpDatabase},
    ovn_central::central::{AwaitCentralRollout, RemoveCentralPod, SetCentralMembers},
    ovn_central::check::{CheckCentral},
    ovn_central::clients::{AwaitClient, ListClients, ListStalePods, RestartOvsPod, SetDatabaseAddresses},
    ovn_central::directory::{FindDiskLoginProblem, LookAtDirectory, MoveDirectoryAside, SweepHostPods},
    ovn_central::interference::{FindCentralInterference},
    ovn_central::kick::{KickServer},
    ovn_central::label::{LabelNode},
    ovn_central::members::{AwaitMembers},
    ovn_central::monitor::{MoveMonitor},
    ovn_central::recheck::{FindCentralObstacles},
    windows::{FindWindow, MissedWindow},
})];

/// The key that records an unfinished change as pending.
pub(crate) const UNFINISHED_KEY: &str = "ovn-central-members";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralChanged {
    /// The members before, in the order of `NODE_IPS`.
    pub from: Vec<IpAddr>,
    /// The members now.
    pub to: Vec<IpAddr>,
    /// The final check's findings and the backup locations, one line each.
    pub evidence: Vec<String>,
    /// Manual tasks for the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow_up: Vec<String>,
}
