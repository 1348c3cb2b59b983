//! Infers the progress of a manually started migration with a pure function over one snapshot.
//! Refuses if it is ambiguous.

mod decide;
mod snapshot;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, requests_per_node};
use windlass_common::meaning::{FieldReading, FieldValue, Harm, Meaning, WorkMark};
use windlass_common::rbac::{CONFIG, MACHINE_CONFIG, Permission, on};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::hosts::daemon::EXEC_ON_HOSTS;
use windlass_openshift::pool::PoolState;

use crate::NetworkPlugin;
use crate::check::NETWORK_CHECKS;
use crate::rbac::{READ_CONFIG, READ_OPERATOR};
use crate::reboot::Boots;

/// Determines a migration's progress, regardless of who ran it. Read-only.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct InferStep {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
}

/// A migration's progress.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationStep {
    /// Requested, but not every node is prepared.
    Preparing,
    /// Ready for the switch: every node is prepared or, on rollback, every pool is paused.
    Prepared,
    /// The plugin is switched, and not every node has rebooted since.
    Switched,
    /// Every node has rebooted since the switch.
    Rebooted,
    /// The migration has ended, but parts of the old plugin remain.
    CleanedInPart,
    /// Nothing is left to do.
    Done,
}

/// The inferred state and its evidence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Inferred {
    /// `None` if it cannot be determined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<MigrationStep>,
    /// One line per observation.
    pub evidence: Vec<String>,
    /// Reasons not to continue, with alternatives; one line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<String>,
    /// Completed steps that will not be repeated, one line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub done: Vec<String>,
    /// Remaining steps, one line each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next: Vec<String>,
    /// Non-empty pools whose target config does not prepare their nodes yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrendered: Vec<PoolState>,
    /// The other non-empty pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rendered: Vec<PoolState>,
    /// Nodes not rebooted since the switch, with their boot IDs. Empty before the switch.
    pub left: Boots,
    /// The UID of the old plugin's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_namespace: Option<String>,
}

impl Inferred {
    pub fn paused_pools(&self) -> Vec<PoolState> {
        let pools = self.unrendered.iter().chain(&self.rendered);
        pools.filter(|pool| pool.paused).cloned().collect()
    }

    /// Whether approving this also covers `later`: the same step, and no additional node to reboot.
    pub fn covers(&self, later: &Self) -> bool {
        let known = |boot| self.left.all().any(|agreed| agreed == boot);
        self.step == later.step && later.refusals.is_empty() && later.left.all().all(known)
    }
}

impl ClusterActivity for InferStep {
    card!("infer-network-step", Observe);
    const PLANNING: Planning<Self> = Planning::Check(|found: &mut Inferred| {
        NETWORK_CHECKS.blocked(NETWORK_CHECKS.row.id, &found.refusals)
    });
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .finds(|step, found| {
            let is_switched = found.step? >= MigrationStep::Switched;
            let plugin = if is_switched { step.to } else { step.from };
            Some(FieldReading::latest([FieldValue::named(plugin.name())]))
        })
        .marks_by(|_, found| match found.map(|it| it.step) {
            Some(Some(MigrationStep::Switched)) => vec![WorkMark::FindsBegun(Harm::NetworkOutage)],
            Some(_) => vec![WorkMark::FindsNone(Harm::NetworkOutage)],
            None => Vec::new(),
        });
    type Output = Inferred;

    fn summary(&self) -> String {
        format!("find out how far the migration from {} to {} got", self.from, self.to)
    }

    fn permissions() -> Vec<Permission> {
        [READ_PROGRESS, EXEC_ON_HOSTS].concat()
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Inferred, ActivityError> {
        let picture = snapshot::take(&cx, self.from, self.to).await?;
        Ok(decide::decide(&picture))
    }
}

const READ_PROGRESS: &[Permission] = &[
    READ_CONFIG,
    READ_OPERATOR,
    on("list", CONFIG, "clusteroperators"),
    on("list", MACHINE_CONFIG, "machineconfigpools"),
    on("get", MACHINE_CONFIG, "machineconfigs"),
    on("list", "", "nodes"),
    on("get", "", "namespaces"),
    on("get", "apps", "daemonsets"),
];
