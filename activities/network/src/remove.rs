//! Removes the old plugin's settings and namespace (by UID) once the cluster is healthy.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{
    Condition, Conditions as _, Namespace, NetworkOperator, Pod, Status, View as _, timestamp,
};
use windlass_cluster::{Cluster, Patch, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Concern, Reason};
use windlass_common::lasting::LastingWrite;
use windlass_common::overtaken::overtaken;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::reporter::Reporter;
use windlass_engine::{ActivityContext, ActivityError};

use crate::rbac::{PATCH_OPERATOR, READ_OPERATOR};
use crate::requested::switched_by_others;
use crate::{CLUSTER, NetworkPlugin, silent};

const PAUSE: Duration = Duration::from_secs(3);

/// A plugin's namespace is gone within a minute or two. What holds it for longer does not let go.
const USUAL_DELETION: Duration = minutes(5);

/// The pause after that, when each look also reads the namespace's pods and their nodes.
const LONG_PAUSE: Duration = Duration::from_secs(30);

/// Removes a plugin's settings from the network operator's config.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClearPluginSettings {
    /// The plugin, which must not be the managed one.
    pub plugin: NetworkPlugin,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SettingsCleared {
    pub already: bool,
}

impl ClearPluginSettings {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"defaultNetwork": {self.plugin.settings_field(): null}}}))
    }
}

impl ClusterActivity for ClearPluginSettings {
    card!("clear-network-settings", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = SettingsCleared;

    fn summary(&self) -> String {
        format!("remove the settings of {} from the network operator's configuration", self.plugin)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<NetworkOperator>(None, CLUSTER, &self.patch())]
    }

    /// It only tidies up: the settings of a plugin that is gone do no harm.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        Vec::new()
    }

    fn assumed(&self) -> Option<SettingsCleared> {
        Some(SettingsCleared { already: false })
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, PATCH_OPERATOR]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<SettingsCleared, ActivityError> {
        let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let network = &operator.spec.default_network;
        if network.kind == self.plugin.name() {
            let message = format!(
                "{} is the active network, so its settings were kept; plan again",
                self.plugin
            );
            return Err(overtaken(message));
        }
        let there = match self.plugin {
            NetworkPlugin::OvnKubernetes => network.ovn.is_some(),
            NetworkPlugin::OpenShiftSdn => network.sdn.is_some(),
            NetworkPlugin::Kuryr => network.kuryr.is_some(),
        };
        if there {
            cx.world().patch::<NetworkOperator>(None, CLUSTER, &self.patch()).await?;
        }
        Ok(SettingsCleared { already: !there })
    }
}

/// Deletes the old plugin's namespace by UID.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteNamespace {
    pub name: String,
    /// The UID from before the migration; a recreated namespace is left alone.
    pub uid: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NamespaceDeleted {
    /// Deletion was requested.
    Deleted,
    Gone,
    /// A different namespace now has this name and was left alone.
    Another,
}

impl ClusterActivity for DeleteNamespace {
    card!("delete-namespace", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NamespaceDeleted;

    fn summary(&self) -> String {
        format!("delete namespace {} and everything in it", self.name)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE /api/v1/namespaces/{}", self.name)]
    }

    fn assumed(&self) -> Option<NamespaceDeleted> {
        Some(NamespaceDeleted::Deleted)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_OPERATOR, on("get", "", "namespaces"), on("delete", "", "namespaces")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NamespaceDeleted, ActivityError> {
        let Some(found) = cx.world().get::<Namespace>(None, &self.name).await? else {
            return Ok(NamespaceDeleted::Gone);
        };
        if found.uid_text() != self.uid {
            return Ok(NamespaceDeleted::Another);
        }
        if found.metadata.deletion_timestamp.is_none() {
            // A plugin that people have gone back to runs in its old namespace, with the same UID.
            let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
            let active = NetworkPlugin::named(&operator.spec.default_network.kind);
            if let Some(active) = active.filter(|it| it.namespace() == self.name) {
                return Err(switched_by_others(active));
            }
            cx.world().delete::<Namespace>(None, &self.name, &self.uid).await?;
        }
        Ok(NamespaceDeleted::Deleted)
    }
}

/// Waits until a namespace is gone, and reports what blocks it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitNamespaceGone {
    pub name: String,
    /// The UID of the deleted namespace.
    pub uid: String,
}

/// The namespace controller's explanation of what blocks deletion.
fn what_holds(found: &Namespace) -> String {
    let finalizers = found.metadata.finalizers.iter().flatten().map(|one| format!("held by {one}"));
    let remaining = |condition: &&Condition| {
        condition.kind.starts_with("Namespace") && condition.status == Status::True
    };
    let detail =
        found.conditions().iter().filter(remaining).map(|condition| condition.message.clone());
    let all: Vec<String> = finalizers.chain(detail).collect();
    if all.is_empty() { String::new() } else { format!(": {}", all.join("; ")) }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NamespaceGone {
    pub evidence: String,
}

impl ClusterActivity for AwaitNamespaceGone {
    card!("await-namespace-gone", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NamespaceGone;

    fn summary(&self) -> String {
        format!("wait until namespace {} is gone", self.name)
    }

    fn assumed(&self) -> Option<NamespaceGone> {
        Some(NamespaceGone { evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        vec![on("get", "", "namespaces"), on("list", "", "pods"), on("get", "", "nodes")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    /// A plugin's namespace has a few hundred objects.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NamespaceGone, ActivityError> {
        let mut reporter = Reporter::new(&cx);
        loop {
            let found: Option<Namespace> = cx.world().get(None, &self.name).await?;
            let Some(found) = found.filter(|found| found.uid_text() == self.uid) else {
                return Ok(NamespaceGone {
                    evidence: format!("namespace {} does not exist", self.name),
                });
            };
            let subject = format!("namespace {}", self.name);
            let reason =
                Reason::waiting(subject, format!("is being deleted{}", what_holds(&found)));
            let since = found.metadata.deletion_timestamp.as_ref().map(timestamp);
            if since.is_some_and(|it| cx.world().time().since(it) >= USUAL_DELETION) {
                reporter.give(&self.causes(cx.world(), reason.since(since)).await?);
                cx.sleep(LONG_PAUSE).await;
            } else {
                reporter.give(&[reason]);
                cx.sleep(PAUSE).await;
            }
            reporter.beat();
        }
    }
}

impl AwaitNamespaceGone {
    /// Why the deletion is late: first the silent nodes on which its pods can't end.
    async fn causes(&self, cluster: &Cluster, held: Reason) -> Result<Vec<Reason>, ActivityError> {
        let within = Query { namespace: Some(self.name.clone()), ..Query::default() };
        let pods: Vec<Pod> = cluster.list(&within).await?;
        let mut reasons = silent::under_pods(cluster, &pods).await?;
        reasons.push(
            held.look(format!("oc describe namespace {}", self.name))
                .remedy(
                    "repair or remove what holds it: a finalizer's controller, or an API service",
                )
                .graded(Concern::Broken),
        );
        Ok(reasons)
    }
}
