//! Configures the network operator and waits until the config is applied.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{
    ClusterNetwork, ClusterOperator, Condition, Conditions as _, MachineConfigPool,
    NetworkOperator, Pod, RawNetworkOperator, View as _,
};
use windlass_cluster::{Cluster, Patch, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, waits,
};
use windlass_common::condition::Reason;
use windlass_common::meaning::{Meaning, Premise};
use windlass_common::rbac::{CONFIG, MACHINE_CONFIG, Permission, on};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::reporter::Reporter;
use windlass_engine::{ActivityContext, ActivityError};

use crate::daemons::{READ_DAEMONS, is_deployed};
use crate::egress::{
    EgressObjects, RESTART_OPERATOR, StallWatch, cause_of_stall, refuse_request, refuse_stalled,
};
use crate::rbac::{FIND_STALL, PATCH_OPERATOR, READ_CONFIG, READ_OPERATOR};
use crate::requested::{active, switched_by_others};
use crate::settings::{Features, OvnSettings};
use crate::switch::SwitchPlugin;
use crate::{CLUSTER, NetworkPlugin, OPERATOR_LIMIT, silent};

/// Poll interval.
const PAUSE: Duration = Duration::from_secs(3);

/// The operator reacts within seconds; a longer silence is reported.
const SILENCE: Duration = Duration::from_secs(45);

/// Some operator errors, including egress conversion errors, appear only here.
pub(crate) const OPERATOR_LOG: &str =
    "oc -n openshift-network-operator logs deployment/network-operator";

/// Requests the migration with all settings in one patch. Each node gets a new machine config,
/// drains and reboots once, in turn within its pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PrepareMigration {
    /// The plugin to migrate to.
    pub to: NetworkPlugin,
    /// The features to migrate.
    #[serde(default, skip_serializing_if = "Features::is_default")]
    pub features: Features,
    /// Settings of the new plugin.
    #[serde(default, skip_serializing_if = "OvnSettings::is_default")]
    pub settings: OvnSettings,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationRequested {
    /// The generation that includes the request.
    pub generation: i64,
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

impl ClusterActivity for PrepareMigration {
    card!("prepare-network-migration", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .establishes(|_, _| vec![still_requested().only_for(AwaitNetworkOperator::NAME)]);
    type Output = MigrationRequested;

    fn summary(&self) -> String {
        if self.to.is_prepared_after_switch() {
            return format!(
                "request the migration to {}; the paused pools keep the nodes as they are",
                self.to
            );
        }
        format!("prepare all nodes for {}: each drains and reboots", self.to)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<NetworkOperator>(None, CLUSTER, &Patch::Merge(self.patch()))]
    }

    fn assumed(&self) -> Option<MigrationRequested> {
        Some(MigrationRequested { generation: 0, already: false })
    }

    fn permissions() -> Vec<Permission> {
        let own =
            vec![READ_CONFIG, PATCH_OPERATOR, on("list", MACHINE_CONFIG, "machineconfigpools")];
        [own, FIND_STALL.concat()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationRequested, ActivityError> {
        let found: Value = whole(cx.world()).await?;
        let patch = self.patch();
        let generation =
            |object: &Value| object["metadata"]["generation"].as_i64().unwrap_or_default();
        if contains(&found["spec"], &patch["spec"]) {
            return Ok(MigrationRequested { generation: generation(&found), already: true });
        }
        if active(&cx.world().must_get(None, CLUSTER).await?) == Some(self.to) {
            return Err(switched_by_others(self.to));
        }
        let other = found["spec"]["migration"]["networkType"]
            .as_str()
            .filter(|other| *other != self.to.name());
        if let Some(other) = other {
            let message = format!(
                "a migration to {other} was already requested; find out who requested it, end it, \
                 then plan again"
            );
            return Err(ActivityError::permanent("other-migration", message));
        }
        if self.to.is_prepared_after_switch() {
            refuse_unpaused_pools(cx.world()).await?;
        }
        refuse_request(cx.world(), self.to, self.features).await?;
        let set: NetworkOperator = cx.world().patch(None, CLUSTER, &Patch::Merge(patch)).await?;
        Ok(MigrationRequested {
            generation: set.metadata.generation.unwrap_or_default(),
            already: false,
        })
    }
}

/// The migration that the run has requested is still there.
fn still_requested() -> Premise {
    let clause = "the migration is no longer requested".to_owned();
    Premise::about::<NetworkOperator>(None, CLUSTER, "spec.migration").broken_if(clause, |found| {
        found.is_some_and(|it| it.spec.migration.network_type.is_empty())
    })
}

/// Also stops runs that an earlier build started, which did not pause the pools.
async fn refuse_unpaused_pools(cluster: &Cluster) -> Result<(), ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let Some(pool) = pools.iter().find(|pool| pool.status.machine_count > 0 && !pool.spec.paused)
    else {
        return Ok(());
    };
    let message = format!(
        "pool {} is not paused: its nodes would lose the bridge br-ex while OVN-Kubernetes still \
         needs it, so the migration was not requested; start a new run with `windlass start \
         ovn-to-sdn`",
        pool.name()
    );
    Err(ActivityError::permanent(POOL_NOT_PAUSED, message))
}

/// The error code for a rollback refused before any write.
pub const POOL_NOT_PAUSED: &str = "pool-not-paused";

/// Writes the settings of a plugin that is not in use yet, which changes nothing on the nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfigurePlugin {
    pub plugin: NetworkPlugin,
    pub settings: OvnSettings,
}

impl ConfigurePlugin {
    fn patch(&self) -> Value {
        json!({
            "spec": {"defaultNetwork": {self.plugin.settings_field(): self.settings.to_config()}},
        })
    }
}

impl ClusterActivity for ConfigurePlugin {
    card!("configure-network-plugin", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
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

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, PATCH_OPERATOR]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationRequested, ActivityError> {
        let mut found: RawNetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let already = contains(found.spec(), &self.patch()["spec"]);
        if !already {
            found = cx.world().patch(None, CLUSTER, &Patch::Merge(self.patch())).await?;
        }
        Ok(MigrationRequested {
            generation: found.metadata.generation.unwrap_or_default(),
            already,
        })
    }
}

/// The operator's object with all its fields.
async fn whole(cluster: &Cluster) -> Result<Value, ActivityError> {
    let found: RawNetworkOperator = cluster.must_get(None, CLUSTER).await?;
    Ok(json!({"metadata": {"generation": found.metadata.generation}, "spec": found.spec()}))
}

/// Whether an object has all that a merge patch would set.
fn contains(object: &Value, patch: &Value) -> bool {
    match (object, patch) {
        (Value::Object(object), Value::Object(patch)) => patch
            .iter()
            .all(|(key, value)| object.get(key).is_some_and(|found| contains(found, value))),
        (object, patch) => object == patch,
    }
}

/// Removes the migration from the operator's config. Before the switch this reverts every node;
/// afterwards it does not affect them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct EndMigration {
    /// The plugin that must be applied for this to be safe.
    pub applied: NetworkPlugin,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MigrationEnded {
    /// The target of the removed migration, if any.
    pub was: Option<String>,
}

impl EndMigration {
    fn patch() -> Patch {
        Patch::Merge(json!({"spec": {"migration": null}}))
    }
}

impl ClusterActivity for EndMigration {
    card!("end-network-migration", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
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

    fn permissions() -> Vec<Permission> {
        [vec![READ_CONFIG, PATCH_OPERATOR], FIND_STALL.concat()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MigrationEnded, ActivityError> {
        let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        if let Some(other) = active(&network).filter(|it| *it != self.applied) {
            return Err(switched_by_others(other));
        }
        let was = operator.spec.migration.network_type;
        if was == self.applied.name() {
            // The operator would delete the objects that it has not converted.
            refuse_stalled(cx.world()).await?;
        }
        if network.status.network_type != self.applied.name() {
            let message = format!(
                "the network operator reports {}, not {}, so its work is not finished; fix what \
                 `{OPERATOR_LOG}` shows; {RESTART_OPERATOR}",
                network.status.network_type,
                self.applied.name()
            );
            return Err(ActivityError::permanent("too-early", message));
        }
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

/// Waits until the network operator has applied a plugin and a migration. A rejection fails the
/// wait immediately, with the operator's message. After a switch the DaemonSets are enough.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNetworkOperator {
    /// The plugin it must have applied.
    pub applied: NetworkPlugin,
    /// The migration it must have accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<NetworkPlugin>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkApplied {
    pub evidence: String,
    /// Why the operator has not reported a switch that it has made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<String>,
}

impl ClusterActivity for AwaitNetworkOperator {
    card!("await-network-operator", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    /// An accepted migration stays requested until the switch. From then on there is an outage to end.
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|step, _| {
        let accepted = step.migration.filter(|to| *to != step.applied);
        let requested = still_requested().also_until(SwitchPlugin::NAME);
        Vec::from_iter(accepted.map(|_| requested.yields_to_repairs()))
    });
    type Output = NetworkApplied;

    fn summary(&self) -> String {
        match self.migration {
            Some(to) if to != self.applied => {
                format!("wait until the network operator accepts a migration to {to}")
            }
            Some(_) => format!("wait until the network operator applies {}", self.applied),
            None => "wait until the network operator has dropped the migration".to_owned(),
        }
    }

    fn assumed(&self) -> Option<NetworkApplied> {
        Some(NetworkApplied { evidence: ASSUMED.to_owned(), stall: None })
    }

    fn permissions() -> Vec<Permission> {
        let own = vec![
            READ_CONFIG,
            on("get", CONFIG, "clusteroperators").named("network"),
            on("get", "", "nodes"),
        ];
        [own, READ_DAEMONS.to_vec(), FIND_STALL.concat()].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(OPERATOR_LIMIT)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NetworkApplied, ActivityError> {
        let started = cx.now();
        let mut stall = StallWatch::after(started.plus(SILENCE));
        loop {
            let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
            if let Some(other) = active(&network).filter(|it| *it != self.applied) {
                return Err(switched_by_others(other));
            }
            let plugin = network.status.network_type;
            let migration = network.status.migration.network_type;
            let seen = format!(
                "status.networkType is {plugin}, status.migration {}",
                if migration.is_empty() { "empty" } else { &migration }
            );
            // People may have ended the migration since its switch.
            let has_ended = self.migration == Some(self.applied) && migration.is_empty();
            if plugin == self.applied.name()
                && (has_ended || migration == self.migration.map_or("", NetworkPlugin::name))
            {
                return Ok(NetworkApplied { evidence: seen, stall: None });
            }
            let operator: ClusterOperator = cx.world().must_get(None, "network").await?;
            let is_late = cx.now().since(started) >= SILENCE;
            if (is_late || refusal(&operator).is_some())
                && self.has_replaced(cx.world(), &plugin).await?
            {
                let evidence = format!("only {} is deployed, although {seen}", self.applied);
                let stall = match cause_of_stall(cx.world()).await {
                    Ok(cause) => cause,
                    // No read may hold up the reboots.
                    Err(error) => Some(format!("the egress objects were not checked: {error}")),
                };
                return Ok(NetworkApplied { evidence, stall });
            }
            if let Some(refused) = refusal(&operator) {
                return Err(ActivityError::permanent(
                    "refused-by-operator",
                    refused.message.clone(),
                ));
            }
            if is_late && let Some(reasons) = silent_operator(cx.world()).await {
                Reporter::new(&cx).give(&reasons);
                cx.sleep(PAUSE).await;
                continue;
            }
            cx.progress(match (operator.holds("Degraded"), stall.cause(&cx).await?) {
                (Some(found), _) => format!(
                    "!! the network operator is degraded ({}): {}; {seen}",
                    found.reason,
                    found.explanation()
                ),
                (None, Some(cause)) => format!("!! {cause}; {RESTART_OPERATOR}"),
                (None, None) if is_late => {
                    format!("{seen}; the operator gives no reason, see `{OPERATOR_LOG}`")
                }
                (None, None) => seen,
            });
            cx.sleep(PAUSE).await;
        }
    }
}

impl AwaitNetworkOperator {
    /// Whether it waits for a switch that has happened. Pods then have no network, and an operator
    /// that fails after deploying the plugin never reports it.
    async fn has_replaced(&self, cluster: &Cluster, reported: &str) -> Result<bool, ActivityError> {
        let Some(old) = NetworkPlugin::named(reported) else {
            return Ok(false);
        };
        Ok(self.migration == Some(self.applied)
            && is_deployed(cluster, self.applied).await?
            && !is_deployed(cluster, old).await?)
    }
}

/// The silent node under the operator, unless it has a pod elsewhere. This only explains a wait, so
/// a read that fails is no finding.
async fn silent_operator(cluster: &Cluster) -> Option<Vec<Reason>> {
    let query = Query {
        namespace: Some("openshift-network-operator".to_owned()),
        labels: Some("name=network-operator".to_owned()),
        fields: None,
    };
    let pods: Vec<Pod> = cluster.list(&query).await.ok()?;
    let reasons = silent::under_pods(cluster, &pods).await.ok()?;
    (!reasons.is_empty() && reasons.len() == pods.len()).then_some(reasons)
}

/// An error that needs a manual config change. The operator retries other errors, and stopping for
/// one after the switch would prolong the outage.
pub(crate) fn refusal(operator: &ClusterOperator) -> Option<&Condition> {
    let reasons = ["InvalidOperatorConfig", "InvalidClusterConfig", "NetworkTypeMigrationFailed"];
    operator.holds("Degraded").filter(|found| reasons.contains(&found.reason.as_str()))
}
