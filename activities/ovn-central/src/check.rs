//! Preflight for an ovn-central membership change.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{FieldReading, FieldValue, Meaning};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::table::{self, families};
use windlass_openshift::preflight::{CheckFamily, CheckIds, PlanFindings};

use crate::clients::{ListClients, OvnClient};
use crate::directory::DatabaseDirectory;
use crate::observe::{PAUSE, POLLS, look};
use crate::rbac::READ_CENTRAL;
use crate::{Central, Database, Installation, OvnNamespace, list};

mod disks;
mod judge;
mod lists;
mod made;
mod repair;
mod silent_nodes;
mod unknown;
mod version;

/// The checks of all three membership changes.
pub const CENTRAL_CHECKS: CheckFamily = CheckFamily {
    row: families::OVN_CENTRAL,
    shares: &[],
    others: &[table::RECONCILERS.id, table::WEBHOOKS.id, UNKNOWN_VERSION, DISK_PRESSURE],
};

/// Begins a warning that views recognize in stored plans, so these words must stay readable.
pub const REMOVED_FIRST: &str = "the old member is removed first";

/// With `--add-first`, the image does not show Kube-OVN's version. Accept that if you know the
/// version.
const UNKNOWN_VERSION: &str = "unknown-version";

/// A node that stays or joins has disk pressure. Accept that if the databases are on another disk
/// than the one that the kubelet watches.
const DISK_PRESSURE: &str = "disk-pressure";

/// Checks whether a membership change is safe.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckCentral {
    /// The node to remove, or the member's address if its node is gone.
    pub remove: Option<NodeName>,
    /// The node to add.
    pub add: Option<NodeName>,
    /// Whether the new one joins before the old one leaves.
    #[serde(default)]
    pub add_first: bool,
}

/// The state of ovn-central before a change, and any blockers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CentralReport {
    pub central: Central,
    /// The member to remove.
    pub leaving: Option<Leaving>,
    /// The members without a node that a damaged one takes along. Nothing could restart safely
    /// while they have a vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub along: Vec<Leaving>,
    /// The address of the node to add.
    pub joining: Option<IpAddr>,
    /// How many nodes the cluster has.
    #[serde(default)]
    pub nodes: u32,
    /// One line each, with evidence and remedy.
    pub blockers: Vec<String>,
    #[serde(default, skip_serializing_if = "CheckIds::is_empty")]
    pub check_ids: CheckIds,
    pub warnings: Vec<String>,
    /// `None` in runs recorded before this field existed.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub installation: Option<Installation>,
}

impl CentralReport {
    pub fn findings(&self) -> PlanFindings {
        let members = list(&self.central.node_ips).replace(',', ", ");
        let passed = format!("both databases are healthy, with the members {members}");
        CENTRAL_CHECKS.findings(&self.blockers, &self.check_ids, &self.warnings, &passed)
    }

    /// Whether a blocker can't be accepted.
    pub fn is_firmly_blocked(&self) -> bool {
        let is_firm = |line: &String| !self.check_ids.contains_key(line);
        self.blockers.iter().any(is_firm)
    }

    /// Every member to remove, the named one first.
    pub fn all_leaving(&self) -> impl Iterator<Item = &Leaving> {
        self.leaving.iter().chain(&self.along)
    }

    /// Says how to correct each client that lacks the address of a member that stays, or has another.
    pub fn corrections(&self, clients: &[OvnClient]) -> Vec<String> {
        let staying = |addresses: &[IpAddr]| -> BTreeSet<IpAddr> {
            let stays = |address: &IpAddr| self.all_leaving().all(|it| it.address != *address);
            addresses.iter().copied().filter(stays).collect()
        };
        let members = &self.central.node_ips;
        let others = clients.iter().filter(|it| staying(&it.addresses) != staying(members));
        others.map(|client| client.correction(members)).collect()
    }

    pub fn namespace(&self) -> OvnNamespace {
        self.installation.as_ref().map_or_default(|found| found.namespace.clone())
    }

    fn members_afterwards(&self) -> Vec<IpAddr> {
        let mut members = self.central.node_ips.clone();
        members.retain(|member| self.all_leaving().all(|it| it.address != *member));
        members.extend(self.joining);
        members
    }

    /// How to keep the next Kube-OVN upgrade from undoing the change.
    pub fn upgrade_advice(&self) -> Option<String> {
        let members = self.members_afterwards();
        Some(self.installation.as_ref()?.upgrade_advice(&members, self.central.version.as_ref()))
    }
}

/// The member to remove from both databases.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leaving {
    /// The node name, or the address if the node is gone.
    pub node: NodeName,
    pub address: IpAddr,
    /// Whether the node is gone; the member is then identified by address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gone: bool,
    /// Its ovn-central pod, if any.
    pub pod: Option<crate::CentralPod>,
    /// Its server in each database that lists it, northbound first.
    pub servers: Vec<LeavingServer>,
}

impl Leaving {
    /// Its node and its address.
    pub fn describe(&self) -> String {
        let Self { node, address, gone, .. } = self;
        if *gone { format!("{address} (its node is gone)") } else { format!("{node} ({address})") }
    }
}

/// A server to remove from a database.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeavingServer {
    pub database: Database,
    /// The cluster that it belongs to.
    pub cluster: Uuid,
    /// The full ID, if the server reported it.
    pub id: Option<Uuid>,
    /// The ID prefix.
    pub short: String,
    /// Whether it is the leader.
    pub leads: bool,
}

impl ClusterActivity for CheckCentral {
    card!("check-ovn-central", Observe);
    const PLANNING: Planning<Self> = Planning::Check(|report: &mut CentralReport| {
        let findings = report.findings();
        report.blockers.clear();
        findings
    });
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.finds(|_, report| {
        Some(FieldReading {
            namespace: Some(report.namespace().to_string()),
            ..FieldReading::first([FieldValue::members(report.central.node_ips.clone())])
        })
    });
    type Output = CentralReport;

    fn summary(&self) -> String {
        "check ovn-central and both of its databases".to_owned()
    }

    fn assumed(&self) -> Option<CentralReport> {
        None
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL.to_vec(), ListClients::permissions()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<CentralReport, ActivityError> {
        let namespace = OvnNamespace::find(cx.world()).await?;
        let mut seen = look(cx.world(), &namespace).await?;
        let directory = DatabaseDirectory::read(cx.world(), &namespace, None).await?;
        let mut report = judge::judge(&self, &seen, &directory);
        for _ in 1..POLLS {
            if !report.is_firmly_blocked() {
                break;
            }
            // Busy leaders and elections pass in seconds, so only persistent blockers count.
            cx.progress(report.blockers.join("; "));
            cx.sleep(PAUSE).await;
            seen = look(cx.world(), &namespace).await?;
            report = judge::judge(&self, &seen, &directory);
        }
        if let Some(made) = made::find(&self, &seen) {
            let clients = ListClients { namespace }.run(cx).await?;
            made::advise(&mut report, made, &clients);
        }
        Ok(report)
    }
}
