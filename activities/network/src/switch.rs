//! The switch to the other plugin, after which only reboots bring the network back, and the wait
//! for multus that follows it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{ClusterNetwork, DaemonSet, View as _};
use windlass_cluster::{Cluster, Patch, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, slow,
};
use windlass_common::meaning::{FieldValue, Harm, Meaning, WorkMark};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, WAIT, within};
use windlass_common::silent::SilentNode;
use windlass_common::text::list;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::undone::is_foreign;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use crate::egress::{UNCONVERTIBLE, cause_of_stall};
use crate::rbac::{FIND_STALL, PATCH_CONFIG, READ_CONFIG};
use crate::settings::ClusterRange;
use crate::{CLUSTER, NetworkPlugin, OPERATOR_LIMIT};

/// `spec.networkType` among the managed fields.
pub(crate) const NETWORK_TYPE: &str = "/f:spec/f:networkType";

/// Switches the cluster to another plugin: from here on pods reach each other only where both nodes
/// have rebooted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwitchPlugin {
    /// The current plugin.
    pub from: NetworkPlugin,
    /// The plugin to switch to.
    pub to: NetworkPlugin,
    /// New pod ranges, if they change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster_network: Vec<ClusterRange>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PluginSwitched {
    /// The current `spec.networkType`.
    pub network_type: String,
    /// Whether someone else had switched it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub already: bool,
}

impl SwitchPlugin {
    /// Fails if the plugin was switched concurrently.
    fn patch(&self) -> Patch {
        let mut operations = vec![
            json!({"op": "test", "path": "/spec/networkType", "value": self.from.name()}),
            json!({"op": "replace", "path": "/spec/networkType", "value": self.to.name()}),
        ];
        if !self.cluster_network.is_empty() {
            operations.push(json!({
                "op": "replace",
                "path": "/spec/clusterNetwork",
                "value": self.cluster_network,
            }));
        }
        Patch::Json(Value::Array(operations))
    }
}

impl ClusterActivity for SwitchPlugin {
    card!("switch-network-plugin", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .sets(|step| FieldValue::named(step.to.name()))
        .marks(&[WorkMark::Begins(Harm::NetworkOutage)]);
    type Output = PluginSwitched;

    fn summary(&self) -> String {
        format!(
            "switch the network from {} to {}: pods have no network until their nodes have \
             rebooted",
            self.from, self.to
        )
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterNetwork>(None, CLUSTER, &self.patch())]
    }

    fn assumed(&self) -> Option<PluginSwitched> {
        Some(PluginSwitched { network_type: self.to.name().to_owned(), already: false })
    }

    fn permissions() -> Vec<Permission> {
        [vec![READ_CONFIG, PATCH_CONFIG], FIND_STALL.concat()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PluginSwitched, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let wished = network.spec.network_type.as_str();
        if wished == self.to.name() {
            return Ok(PluginSwitched { network_type: wished.to_owned(), already: true });
        }
        if wished != self.from.name() || network.status.migration.network_type != self.to.name() {
            let message = format!(
                "spec.networkType is {wished} and the accepted migration leads to {:?}, not from \
                 {} to {}; someone changed that; check `oc get network.config cluster -o yaml`, \
                 then plan again",
                network.status.migration.network_type,
                self.from.name(),
                self.to.name()
            );
            return Err(ActivityError::permanent("network-changed", message));
        }
        if let Some(cause) = cause_of_stall(cx.world()).await? {
            let message = format!("the network was not switched: {cause}");
            return Err(ActivityError::permanent(UNCONVERTIBLE, message));
        }
        let set: ClusterNetwork = cx.world().patch(None, CLUSTER, &self.patch()).await?;
        Ok(PluginSwitched { network_type: set.spec.network_type, already: false })
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<PluginSwitched>, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let network_type = network.spec.network_type;
        let seen = format!("spec.networkType is {network_type}");
        Ok(if network_type == self.to.name() {
            OutcomeCheck::Happened {
                output: PluginSwitched {
                    network_type,
                    already: is_foreign(&network.metadata, NETWORK_TYPE),
                },
                evidence: seen,
            }
        } else if network_type == self.from.name() {
            OutcomeCheck::DidNotHappen(seen)
        } else {
            OutcomeCheck::CannotTell(seen)
        })
    }
}

/// The Multus namespace and DaemonSet.
const MULTUS: (&str, &str) = ("openshift-multus", "multus");

/// Maximum nodes listed per line.
const MAX_LISTED: usize = 3;

/// Poll interval.
const PAUSE: Duration = Duration::from_secs(5);

/// Waits a limited time until the Multus pods are updated, other than those on silent nodes. They
/// need not be available: they restart for as long as the new plugin has not settled on their node.
/// From 4.14 the switch changes no Multus pod. upstream: multus-only-restarts
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitMultus {
    /// Timeout.
    pub minutes: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MultusObservation {
    /// Whether all of its pods are updated, other than those on silent nodes.
    pub complete: bool,
    /// The last observation.
    pub evidence: String,
}

impl ClusterActivity for AwaitMultus {
    card!("await-multus", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = MultusObservation;

    fn summary(&self) -> String {
        format!("wait up to {} minutes for multus to roll out", self.minutes)
    }

    fn assumed(&self) -> Option<MultusObservation> {
        Some(MultusObservation { complete: true, evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        let own = within("openshift-multus", "get", "apps", "daemonsets").named("multus");
        [WAIT, &[own]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        slow(OPERATOR_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MultusObservation, ActivityError> {
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        let snapshots = cx.world().snapshots();
        poll::until(&cx, PAUSE, Limit::After(limit), || async {
            let silent = silent_nodes(&snapshots.borrow());
            let evidence = match cx.world().get::<DaemonSet>(Some(MULTUS.0), MULTUS.1).await {
                Ok(Some(set)) if is_rolled_out(&set, silent.len()) => {
                    return Ok(Look::Done(MultusObservation {
                        complete: true,
                        evidence: describe(&set, &silent),
                    }));
                }
                Ok(Some(set)) => describe(&set, &silent),
                Ok(None) => "there is no multus".to_owned(),
                Err(error) => format!("multus can't be read: {error}"),
            };
            let incomplete = MultusObservation {
                complete: false,
                evidence: format!("{evidence}; stopped waiting"),
            };
            Ok(Look::NotYet { why: evidence, at_limit: Ok(incomplete) })
        })
        .await
    }
}

fn silent_nodes(snapshot: &Snapshot) -> Vec<SilentNode> {
    let nodes = snapshot.restless_nodes();
    nodes.filter_map(SilentNode::of).collect()
}

fn is_rolled_out(set: &DaemonSet, silent_nodes: usize) -> bool {
    let status = &set.status;
    let outdated = status.desired_number_scheduled.saturating_sub(status.updated_number_scheduled);
    set.generation() <= status.observed_generation
        && usize::try_from(outdated).unwrap_or(0) <= silent_nodes
}

fn describe(set: &DaemonSet, silent: &[SilentNode]) -> String {
    let status = &set.status;
    let updated = format!(
        "{} of {} multus pods are updated",
        status.updated_number_scheduled, status.desired_number_scheduled
    );
    if silent.is_empty() {
        return updated;
    }
    format!("{updated}; {}", list::and_more(silent, MAX_LISTED))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// upstream: multus-only-restarts
    #[test]
    fn multus_need_only_be_updated_and_only_on_nodes_that_report() {
        for (observed, updated, silent, expected) in
            [(2, 5, 0, true), (1, 5, 0, false), (2, 4, 0, false), (2, 4, 1, true)]
        {
            let status = json!({"observedGeneration": observed, "desiredNumberScheduled": 5,
                "updatedNumberScheduled": updated, "numberAvailable": 0});
            let set = json!({"metadata": {"generation": 2}, "status": status});
            let found = is_rolled_out(&serde_json::from_value(set).unwrap(), silent);
            assert_eq!(found, expected, "{status}, {silent} silent");
        }
    }
}
