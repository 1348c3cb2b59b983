//! Ends a hold, unless that would start an update that no one has approved.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, Subscription, View as _};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pending::pending_update;

use super::catalog::{READ_SOURCE, catalog_trouble};
use super::hold::{HELD, Mark, OperatorHold};
use super::namespace::{LIST_PACKAGES, OlmNamespace, READ_NAMESPACE};
use crate::CatalogId;
use crate::range::is_in;

/// Puts the earlier value back. Returns why it did not. A product's setting is always put back.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseOperator {
    pub hold: OperatorHold,
    /// The release for whose catalogs the extensions are up to date, if any. OLM v1 does not show
    /// what it would install.
    pub current_at: Option<Minor>,
}

impl ReleaseOperator {
    async fn obstacle(
        &self,
        cluster: &Cluster,
        object: &UntypedObject,
        mark: &Mark,
    ) -> Result<Option<String>, ActivityError> {
        let (OperatorHold::Subscription(id) | OperatorHold::Extension(id)) = &self.hold else {
            return Ok(None);
        };
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        if let Some(update) = pending_update(&version) {
            return Ok(Some(format!("{update}, which changes the catalogs")));
        }
        if !id.is_extension() {
            return pending_in(cluster, &id.namespace).await;
        }
        let running = version.status.desired.version.parse().ok();
        if self.current_at.is_none() || running.as_ref().map(Minor::of) != self.current_at {
            return Ok(Some("its catalog may have a newer version".to_owned()));
        }
        let installed = object.status["install"]["bundle"]["version"].as_str();
        let installed = installed.unwrap_or_default();
        let admits = |range: &str| installed.parse().is_ok_and(|it| is_in(range, &it));
        let range = mark.from.as_str().filter(|it| !it.is_empty() && !admits(it));
        Ok(range.map(|range| format!("its earlier range {range} does not admit {installed}")))
    }
}

/// The update that would start if no subscription of a namespace were held. A plan that waits stays
/// manual, but only until OLM makes the next.
async fn pending_in(cluster: &Cluster, namespace: &str) -> Result<Option<String>, ActivityError> {
    let space = OlmNamespace::read(cluster, namespace).await?;
    let is_manual = |it: &Subscription| {
        it.spec.install_plan_approval == "Manual" && it.annotation(HELD).is_none()
    };
    if space.subscriptions.iter().any(is_manual) {
        return Ok(None);
    }
    if let Some(plan) = space.waiting_plan() {
        let csvs = plan.spec.cluster_service_version_names.join(", ");
        return Ok(Some(format!("InstallPlan {} waits with {csvs}", plan.name())));
    }
    for subscription in &space.subscriptions {
        let spec = &subscription.spec;
        let catalog =
            CatalogId { namespace: spec.source_namespace.clone(), name: spec.source.clone() };
        match catalog_trouble(cluster, &catalog).await {
            Ok(Some(reason)) => return Ok(Some(format!("{} {}", reason.subject, reason.what))),
            Ok(None) => {}
            Err(error) if error.code == "not-found" => continue,
            Err(error) => return Err(error),
        }
        if let Some(update) = space.pending_update(cluster, subscription).await? {
            return Ok(Some(update));
        }
    }
    Ok(None)
}

impl ClusterActivity for ReleaseOperator {
    card!("release-operator", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        match &self.hold {
            OperatorHold::Setting(_) => format!("put {} back", self.hold),
            OperatorHold::Subscription(_) | OperatorHold::Extension(_) => {
                format!("release {}, or leave it held if an update would start", self.hold)
            }
        }
    }

    fn requests(&self) -> Vec<String> {
        vec![self.hold.request("the earlier value")]
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        let holds = OperatorHold::permissions();
        [&holds[..], &READ_NAMESPACE, &READ_SOURCE, &[READ_VERSION, LIST_PACKAGES]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let cluster = cx.world();
        let objects = self.hold.objects(cluster).await?;
        for object in objects.iter().filter(|it| it.annotation(HELD).is_some()) {
            // A value that another actor has set since is theirs.
            let mark = self.hold.mark(object);
            if let Some(mark) = &mark
                && let Some(why) = self.obstacle(cluster, object, mark).await?
            {
                return Ok(Some(why));
            }
            self.hold.write(cluster, object, mark.map(|it| it.from), None).await?;
        }
        Ok(None)
    }
}
