//! What the network operator is told, and waiting until it has applied it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{
    ClusterNetwork, ClusterOperator, Condition, Conditions as _, MachineConfigPool, NetworkOperator, RawNetworkOperator,
    View as _,
};
use windlass_cluster::{Cluster, Patch, Query};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::egress::EgressObjects;
use super::settings::{Features, OvnSettings};
use super::{CLUSTER, NetworkPlugin};
use crate::card::{ClusterActivity, PlanState, Planning, Spread, card};
use crate::network::rbac::{LIST_EGRESS, PATCH_OPERATOR, READ_CONFIG, READ_OPERATOR};
use crate::rbac::{CONFIG, MACHINE_CONFIG, Permission, on};
use crate::text::requests::{ASSUMED, patch_line};

/// How soon the network is looked at again.
const PAUSE: Duration = Duration::from_secs(3);

/// The operator reacts within seconds; after this long its silence is worth a word.
const SILENCE: Duration = Duration::from_secs(45);

/// Some errors of the operator, those of converting egress objects among them, stand only here.
pub(super) const OPERATOR_LOG: &str = "oc -n openshift-network-operator logs deployment/network-operator";

/// Tells the network operator where to migrate to, with all settings in one patch: every node is given another machine configuration
/// once, drained, and rebooted, a pool's at a time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PrepareMigration {
    /// The plugin to migrate to.
    pub to: NetworkPlugin,
    /// What is carried over.
    #[serde(default, skip_serializing_if = "Features::is_default")]
    pub features: Features,
    /// Settings of the new plugin.
    #[serde(default, skip_serializing_if = "OvnSettings::is_default")]
    pub settings: OvnSettings,
}

/// That the operator is told so.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationRequested {
    /// The generation of the object that has it.
    pub generation: i64,
    /// Whether it was so already.
    pub already: bool,
}

impl PrepareMigration {
    fn patch(&self) -> Value {
        let mut migration = json!({"networkType": self.to.name()});
        if !self.features.is_default() {
            migration["features"] = self.features.to_config();
        }
        let mut spec = json!({"migration": migration});
        if !self.settings.is_default() {
            spec["defaultNetwork"] = json!({self.to.settings_field(): self.settings.to_config()});
        }
        json!({"spec": spec})
    }
}

impl Activity for PrepareMigration {
    const NAME: ActivityName = ActivityName::new("prepare-network-migration");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = MigrationRequested;

    fn summary(&self) -> String {
        if self.to.is_prepared_after_switch() {
            return format!("request the migration to {}; the paused pools keep the nodes as they are", self.to);
        }
        format!("prepare all nodes for {}: each drains and reboots", self.to)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<NetworkOperator>(None, CLUSTER, &Patch::Merge(self.patch()))]
    }

    fn assumed(&self) -> Option<MigrationRequested> {
        Some(MigrationRequested { generation: 0, already: false })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationRequested, ActivityError> {
        let found: Value = whole(cx.world()).await?;
        let patch = self.patch();
        let generation = |object: &Value| object["metadata"]["generation"].as_i64().unwrap_or_default();
        if contains(&found["spec"], &patch["spec"]) {
            return Ok(MigrationRequested { generation: generation(&found), already: true });
        }
        let other = found["spec"]["migration"]["networkType"].as_str().filter(|other| *other != self.to.name());
        if let Some(other) = other {
            let message = format!(
                "a migration to {other} was already requested; find out who requested it, end it, then plan \
                                   again"
            );
            return Err(ActivityError::permanent("other-migration", message));
        }
        if self.to.is_prepared_after_switch() {
            refuse_unpaused_pools(cx.world()).await?;
        }
        let set: NetworkOperator = cx.world().patch(None, CLUSTER, &Patch::Merge(patch)).await?;
        Ok(MigrationRequested { generation: set.metadata.generation.unwrap_or_default(), already: false })
    }
}

impl ClusterActivity for PrepareMigration {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, PATCH_OPERATOR, on("list", MACHINE_CONFIG, "machineconfigpools")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::REQUEST
    }
}

/// Also stops runs that an earlier build started, which did not pause the pools.
async fn refuse_unpaused_pools(cluster: &Cluster) -> Result<(), ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let Some(pool) = pools.iter().find(|pool| pool.status.machine_count > 0 && !pool.spec.paused) else { return Ok(()) };
    let message = format!(
        "pool {} is not paused: its nodes would lose the bridge br-ex while OVN-Kubernetes still needs it, so the migration was not \
         requested; start a new run with `windlass start ovn-to-sdn`",
        pool.name()
    );
    Err(ActivityError::permanent(POOL_NOT_PAUSED, message))
}

/// The error code with which the way back is refused before anything is sent.
pub const POOL_NOT_PAUSED: &str = "pool-not-paused";

/// Writes the settings of a plugin that is not in use yet, which changes nothing on the nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfigurePlugin {
    /// The plugin.
    pub plugin: NetworkPlugin,
    /// Its settings.
    pub settings: OvnSettings,
}

impl ConfigurePlugin {
    fn patch(&self) -> Value {
        json!({"spec": {"defaultNetwork": {self.plugin.settings_field(): self.settings.to_config()}}})
    }
}

impl Activity for ConfigurePlugin {
    const NAME: ActivityName = ActivityName::new("configure-network-plugin");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = MigrationRequested;

    fn summary(&self) -> String {
        format!("write the settings of {}", self.plugin)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<NetworkOperator>(None, CLUSTER, &Patch::Merge(self.patch()))]
    }

    fn assumed(&self) -> Option<MigrationRequested> {
        Some(MigrationRequested { generation: 0, already: false })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationRequested, ActivityError> {
        let mut found: RawNetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let already = contains(found.spec(), &self.patch()["spec"]);
        if !already {
            found = cx.world().patch(None, CLUSTER, &Patch::Merge(self.patch())).await?;
        }
        Ok(MigrationRequested { generation: found.metadata.generation.unwrap_or_default(), already })
    }
}

impl ClusterActivity for ConfigurePlugin {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, PATCH_OPERATOR]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::REQUEST
    }
}

/// The operator's object with every field that it has.
async fn whole(cluster: &Cluster) -> Result<Value, ActivityError> {
    let found: RawNetworkOperator = cluster.must_get(None, CLUSTER).await?;
    Ok(json!({"metadata": {"generation": found.metadata.generation}, "spec": found.spec()}))
}

/// Whether an object has all that a merge patch would set.
fn contains(object: &Value, patch: &Value) -> bool {
    match (object, patch) {
        (Value::Object(object), Value::Object(patch)) => {
            patch.iter().all(|(key, value)| object.get(key).is_some_and(|found| contains(found, value)))
        }
        (object, patch) => object == patch,
    }
}

/// Takes the migration out of what the network operator is told. Before the plugin is switched, this takes every node back; after it, it
/// changes nothing on them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndMigration {
    /// The plugin that must be applied for this to be safe.
    pub applied: NetworkPlugin,
}

/// That no migration is asked for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationEnded {
    /// Where it was to lead, if one was asked for.
    pub was: Option<String>,
}

impl EndMigration {
    fn patch() -> Patch {
        Patch::Merge(json!({"spec": {"migration": null}}))
    }
}

impl Activity for EndMigration {
    const NAME: ActivityName = ActivityName::new("end-network-migration");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = MigrationEnded;

    fn summary(&self) -> String {
        "remove the migration from the network operator's configuration".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<NetworkOperator>(None, CLUSTER, &Self::patch())]
    }

    fn assumed(&self) -> Option<MigrationEnded> {
        Some(MigrationEnded { was: None })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationEnded, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        if network.status.network_type != self.applied.name() {
            let message = format!(
                "the applied network is {}, not {}: ending the migration now would roll back every node; check `oc get \
                 network.config cluster -o yaml`",
                network.status.network_type,
                self.applied.name()
            );
            return Err(ActivityError::permanent("too-early", message));
        }
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let was = operator.spec.migration.network_type;
        if was.is_empty() {
            return Ok(MigrationEnded { was: None });
        }
        if was != self.applied.name() {
            let (own, moved) = EgressObjects::read_both(cx.world(), self.applied, &was).await?;
            if let Some(why) = own.egress_ips_lost(&moved) {
                return Err(ActivityError::permanent("egress-ips-lost", why));
            }
        }
        cx.world().patch::<NetworkOperator>(None, CLUSTER, &Self::patch()).await?;
        Ok(MigrationEnded { was: Some(was) })
    }
}

impl ClusterActivity for EndMigration {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        [LIST_EGRESS, &[READ_CONFIG, READ_OPERATOR, PATCH_OPERATOR]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::REQUEST
    }
}

/// Waits until the network operator has applied a plugin and a migration; its refusal ends the wait at once, in its words.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNetworkOperator {
    /// The plugin that it is to have applied.
    pub applied: NetworkPlugin,
    /// The migration that it is to have accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<NetworkPlugin>,
}

/// That the operator has applied it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkApplied {
    /// What was seen.
    pub evidence: String,
}

impl Activity for AwaitNetworkOperator {
    const NAME: ActivityName = ActivityName::new("await-network-operator");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = NetworkApplied;

    fn summary(&self) -> String {
        match self.migration {
            Some(to) if to != self.applied => format!("wait until the network operator accepts a migration to {to}"),
            Some(_) => format!("wait until the network operator applies {}", self.applied),
            None => "wait until the network operator has dropped the migration".to_owned(),
        }
    }

    fn assumed(&self) -> Option<NetworkApplied> {
        Some(NetworkApplied { evidence: ASSUMED.to_owned() })
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NetworkApplied, ActivityError> {
        let started = cx.now();
        loop {
            let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
            let (plugin, migration) = (network.status.network_type, network.status.migration.network_type);
            let seen = format!(
                "status.networkType is {plugin}, status.migration {}",
                if migration.is_empty() { "empty" } else { &migration }
            );
            if plugin == self.applied.name() && migration == self.migration.map_or("", NetworkPlugin::name) {
                return Ok(NetworkApplied { evidence: seen });
            }
            let operator: ClusterOperator = cx.world().must_get(None, "network").await?;
            if let Some(refused) = refusal(&operator) {
                return Err(ActivityError::permanent("refused-by-operator", refused.message.clone()));
            }
            cx.progress(match operator.holds("Degraded") {
                Some(found) => format!("!! the network operator is degraded ({}): {}; {seen}", found.reason, found.explanation()),
                None if cx.now().since(started) >= SILENCE => {
                    format!("{seen}; the operator gives no reason, see `{OPERATOR_LOG}`")
                }
                None => seen,
            });
            cx.sleep(PAUSE).await;
        }
    }
}

impl ClusterActivity for AwaitNetworkOperator {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        vec![READ_CONFIG, on("get", CONFIG, "clusteroperators").named("network")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }
}

/// What the operator will not do until a person changes its configuration. It tries again after its other errors, and a run that stopped
/// for one of them after the switch would prolong the outage.
pub(super) fn refusal(operator: &ClusterOperator) -> Option<&Condition> {
    let reasons = ["InvalidOperatorConfig", "InvalidClusterConfig", "NetworkTypeMigrationFailed"];
    operator.holds("Degraded").filter(|found| reasons.contains(&found.reason.as_str()))
}
