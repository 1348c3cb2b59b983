//! The switch to the other plugin, after which only reboots bring the network back, and the wait
//! for multus that follows it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{ClusterNetwork, DaemonSet, View as _};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, slow,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::{Permission, within};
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
        Some(PluginSwitched {
            network_type: self.to.name().to_owned(),
            already: false,
        })
    }

    fn permissions() -> Vec<Permission> {
        [vec![READ_CONFIG, PATCH_CONFIG], FIND_STALL.concat()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PluginSwitched, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let wished = network.spec.network_type.as_str();
        if wished == self.to.name() {
            return Ok(PluginSwitched {
                network_type: wished.to_owned(),
                already: true,
            });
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
        Ok(PluginSwitched {
            network_type: set.spec.network_type,
            already: false,
        })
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

/// Poll interval.
const PAUSE: Duration = Duration::from_secs(5);

/// Waits a limited time for the Multus rollout. It cannot finish on nodes without a network, and
/// proves nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitMultus {
    /// Timeout.
    pub minutes: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MultusObservation {
    /// Whether all of its pods are new and ready.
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
        Some(MultusObservation {
            complete: true,
            evidence: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        vec![within("openshift-multus", "get", "apps", "daemonsets").named("multus")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        slow(OPERATOR_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MultusObservation, ActivityError> {
        let limit = Duration::from_secs(u64::from(self.minutes) * 60);
        poll::until(&cx, PAUSE, Limit::After(limit), || async {
            let evidence = match cx.world().get::<DaemonSet>(Some(MULTUS.0), MULTUS.1).await {
                Ok(Some(set)) if is_rolled_out(&set) => {
                    return Ok(Look::Done(MultusObservation {
                        complete: true,
                        evidence: describe(&set),
                    }));
                }
                Ok(Some(set)) => describe(&set),
                Ok(None) => "there is no multus".to_owned(),
                Err(error) => format!("the cluster can't be reached: {error}"),
            };
            let incomplete = MultusObservation {
                complete: false,
                evidence: format!("{evidence}; stopped waiting"),
            };
            Ok(Look::NotYet {
                why: evidence,
                at_limit: Ok(incomplete),
            })
        })
        .await
    }
}

fn is_rolled_out(set: &DaemonSet) -> bool {
    let status = &set.status;
    set.generation() <= status.observed_generation
        && status.updated_number_scheduled >= status.desired_number_scheduled
        && status.number_available >= status.desired_number_scheduled
}

fn describe(set: &DaemonSet) -> String {
    let status = &set.status;
    format!(
        "{} of {} multus pods are updated, {} available",
        status.updated_number_scheduled, status.desired_number_scheduled, status.number_available
    )
}
