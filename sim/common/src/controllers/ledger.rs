//! A record of actual cluster events, for test assertions.

use chrono::{DateTime, TimeDelta, Utc};

use crate::scenario::WorldFault;
use crate::store::{ChangeKind, StoreChange};
use crate::world::json::{name, namespace};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reboot {
    pub node: String,
    /// When its kubelet came back.
    pub at: DateTime<Utc>,
    /// Its new boot id.
    pub boot_id: String,
    /// The rendered config that it rebooted into.
    pub config: String,
    /// The release it booted into.
    pub version: String,
    /// `maxPods` of the kubelet that it booted with.
    pub max_pods: u32,
    /// Whether only the scenario caused it.
    pub scripted: bool,
}

/// How many nodes of a pool its operator had out of service at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolLoad {
    pub pool: String,
    pub at: DateTime<Utc>,
    /// Nodes that were being updated.
    pub updating: usize,
    /// The most that the pool allowed.
    pub allowed: usize,
}

/// The config and the OS image that a node is to run. The image is empty outside image mode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeTarget {
    pub config: String,
    pub image: String,
}

/// A change of a node's `desiredConfig` or `desiredImage` that the node controller did not make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientChoice {
    pub at: DateTime<Utc>,
    pub node: String,
    /// Empty for a node that is in no pool.
    pub pool: String,
    /// Whether an update of the control plane waits for that pool.
    pub is_required: bool,
    pub target: NodeTarget,
    pub class: PoolClass,
    /// Whether the cluster had nodes both in side pools and in general ones.
    pub has_two_lanes: bool,
    /// The choices in other pools whose nodes were neither back nor deleted.
    pub beside: Vec<UnfinishedChoice>,
}

/// What a pool is for, as far as that decides which pools may roll at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolClass {
    /// A run has created the pool for a canary wave.
    Wave,
    /// Every node of the pool has the infra role or the storage label of ODF.
    Side,
    General,
}

/// An earlier choice of a client, whose node has not finished its update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnfinishedChoice {
    /// The place of that choice in [`Ledger::client_choices`].
    pub choice: usize,
    /// The longest time for which the node has not been ready since.
    pub longest_outage: TimeDelta,
}

/// What a pool's controller would have to go by, from this time until the pool's next view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolView {
    pub at: DateTime<Utc>,
    pub pool: String,
    /// `maxUnavailable`, less the nodes that are chosen, cordoned, unfit or degraded.
    pub free_slots: usize,
    /// `None` while the pool's image is not built.
    pub target: Option<NodeTarget>,
    /// How many choices of clients, in any pool, came before it.
    pub choices: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineDeletion {
    pub machine: String,
    /// Its node; empty when it had none.
    pub node: String,
    /// When it was seen.
    pub at: DateTime<Utc>,
    pub by: Deleter,
}

/// The actor that deleted a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleter {
    /// A client of the API.
    Client,
    /// A machine health check.
    HealthCheck,
    /// A machine health check, for a node that the scenario has killed.
    HealthCheckOfDeadNode,
    Scenario,
}

/// A node reboot triggered by a NodeHealthCheck.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remediation {
    pub check: String,
    pub node: String,
    pub at: DateTime<Utc>,
}

/// An API outage caused by a control-plane reboot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiOutage {
    pub from: DateTime<Utc>,
    /// When the API recovered; `None` while it is down.
    pub to: Option<DateTime<Utc>>,
}

/// An update that the version operator accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    pub version: String,
    pub at: DateTime<Utc>,
}

/// The approval of a manual InstallPlan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanApproval {
    pub namespace: String,
    pub plan: String,
    pub csvs: Vec<String>,
    pub at: DateTime<Utc>,
    /// False if a product approved the plan of its dependents.
    pub by_client: bool,
}

/// A CSV's new phase, or `Deleted`. An extension's new bundle is `Installed`, without a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvChange {
    pub namespace: String,
    pub name: String,
    pub phase: &'static str,
    pub at: DateTime<Utc>,
}

/// A CSV, and another of its package that was there first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CsvPair {
    pub namespace: String,
    pub name: String,
    pub other: String,
    pub at: DateTime<Utc>,
}

/// What OLM did, in order.
#[derive(Clone, Debug, Default)]
pub struct OlmLedger {
    pub approvals: Vec<PlanApproval>,
    pub changes: Vec<CsvChange>,
    /// CSVs that were installed beside a newer one.
    pub downgrades: Vec<CsvPair>,
    /// CSVs that succeeded while another was `Succeeded`.
    pub doubles: Vec<CsvPair>,
}

/// Everything that tests may want to count.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// Every reboot, in order.
    pub reboots: Vec<Reboot>,
    /// Nodes that booted without `br-ex` while OVN-Kubernetes was the only plugin.
    pub boots_without_bridge: Vec<String>,
    /// Every change of the number of nodes that a pool updates at once.
    pub pool_loads: Vec<PoolLoad>,
    pub client_choices: Vec<ClientChoice>,
    pub pool_views: Vec<PoolView>,
    pub machine_deletions: Vec<MachineDeletion>,
    /// Every reboot triggered by a NodeHealthCheck.
    pub remediations: Vec<Remediation>,
    /// Every API outage caused by a control-plane node.
    pub api_outages: Vec<ApiOutage>,
    pub accepted: Vec<Accepted>,
    pub operators: OlmLedger,
    /// The faults of the scenario, and when each began.
    pub faults: Vec<(DateTime<Utc>, WorldFault)>,
    /// Changes of stored objects since the start.
    pub changes: u64,
    hasher: blake3::Hasher,
}

impl Ledger {
    /// A digest of every change: type, object and time. Equal digests mean identical runs.
    pub fn digest(&self) -> String {
        self.hasher.finalize().to_hex().to_string()
    }

    /// Whether the scenario deleted this node's machine, or killed the node so that a health check did.
    pub fn lost(&self, node: &str) -> bool {
        self.machine_deletions
            .iter()
            .filter(|it| matches!(it.by, Deleter::Scenario | Deleter::HealthCheckOfDeadNode))
            .any(|deletion| deletion.node == node)
    }

    pub(super) fn note(&mut self, change: &StoreChange, now: DateTime<Utc>) {
        self.changes += 1;
        let kind = match change.kind {
            ChangeKind::Added => 0_u8,
            ChangeKind::Modified => 1,
            ChangeKind::Deleted => 2,
        };
        let object = &change.object;
        for part in [change.resource.plural, "/", namespace(object), "/", name(object), "\n"] {
            self.hasher.update(part.as_bytes());
        }
        self.hasher
            .update(&[kind])
            .update(&change.revision.to_le_bytes())
            .update(&now.timestamp_millis().to_le_bytes());
    }
}
