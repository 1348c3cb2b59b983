//! The limited live migration: one request starts it, and the network operator does the rest while
//! pods keep their network.

mod phase;
mod wait;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ClusterNetwork, NetworkOperator};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{FieldValue, Meaning};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::patch_line;
use windlass_common::undone::is_foreign;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use crate::rbac::{PATCH_CONFIG, READ_CONFIG, READ_OPERATOR};
use crate::switch::{NETWORK_TYPE, PluginSwitched};
use crate::{CLUSTER, NetworkPlugin};

pub use phase::LivePhase;
pub use wait::AwaitLivePhase;

/// With this annotation on the cluster's network, whatever its value, a change of
/// `spec.networkType` is a live migration.
pub const ANNOTATION: &str = "network.openshift.io/network-type-migration";

pub(crate) fn is_annotated(network: &ClusterNetwork) -> bool {
    network.metadata.annotations.as_ref().is_some_and(|all| all.contains_key(ANNOTATION))
}

/// Requests the live migration. The annotation and the new type go in one patch: the type alone is
/// refused by the operator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StartLiveMigration {
    /// The current plugin.
    pub from: NetworkPlugin,
    /// The plugin to migrate to.
    pub to: NetworkPlugin,
}

impl StartLiveMigration {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({
            "metadata": {"annotations": {ANNOTATION: ""}},
            "spec": {"networkType": self.to.name()},
        }))
    }

    fn started(&self, already: bool) -> PluginSwitched {
        PluginSwitched { network_type: self.to.name().to_owned(), already }
    }

    fn is_requested(&self, network: &ClusterNetwork) -> bool {
        network.spec.network_type == self.to.name() && is_annotated(network)
    }
}

impl ClusterActivity for StartLiveMigration {
    card!("start-live-migration", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.sets(|step| FieldValue::named(step.to.name()));
    type Output = PluginSwitched;

    fn summary(&self) -> String {
        format!("start the live migration from {} to {}", self.from, self.to)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterNetwork>(None, CLUSTER, &self.patch())]
    }

    fn assumed(&self) -> Option<PluginSwitched> {
        Some(self.started(false))
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_CONFIG, READ_OPERATOR, PATCH_CONFIG]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PluginSwitched, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        if self.is_requested(&network) {
            return Ok(self.started(true));
        }
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        if !LivePhase::Finished.is_reached(&network, self.from)
            || !operator.spec.migration.network_type.is_empty()
        {
            let message = "someone started another change of the network since it was checked; \
                 see `oc get network.config,network.operator cluster -o yaml`, then plan again";
            return Err(ActivityError::permanent("network-changed", message));
        }
        cx.world().patch::<ClusterNetwork>(None, CLUSTER, &self.patch()).await?;
        Ok(self.started(false))
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<PluginSwitched>, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let with = if is_annotated(&network) { "with" } else { "without" };
        let seen = format!(
            "spec.networkType is {}, {with} the annotation {ANNOTATION}",
            network.spec.network_type
        );
        Ok(if self.is_requested(&network) {
            OutcomeCheck::Happened {
                output: self.started(is_foreign(&network.metadata, NETWORK_TYPE)),
                evidence: seen,
            }
        } else if LivePhase::Finished.is_reached(&network, self.from) {
            OutcomeCheck::DidNotHappen(seen)
        } else {
            OutcomeCheck::CannotTell(seen)
        })
    }
}

/// Removes the annotation, which would turn the next change of `spec.networkType` into another live
/// migration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndLiveMigration {
    /// The plugin that the migration must have reached.
    pub to: NetworkPlugin,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LiveMigrationEnded {
    pub already: bool,
}

impl EndLiveMigration {
    fn patch() -> Patch {
        Patch::Merge(json!({"metadata": {"annotations": {ANNOTATION: null}}}))
    }
}

impl ClusterActivity for EndLiveMigration {
    card!("end-live-migration", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = LiveMigrationEnded;

    fn summary(&self) -> String {
        "remove the annotation that requests a live migration".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ClusterNetwork>(None, CLUSTER, &Self::patch())]
    }

    fn assumed(&self) -> Option<LiveMigrationEnded> {
        Some(LiveMigrationEnded { already: false })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_CONFIG, PATCH_CONFIG]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<LiveMigrationEnded, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        if !LivePhase::Finished.is_reached(&network, self.to) {
            let message = "a live migration is in progress, and needs its annotation; see `oc get \
                 network.config cluster -o yaml`";
            return Err(ActivityError::permanent("too-early", message));
        }
        let already = !is_annotated(&network);
        if !already {
            cx.world().patch::<ClusterNetwork>(None, CLUSTER, &Self::patch()).await?;
        }
        Ok(LiveMigrationEnded { already })
    }
}
