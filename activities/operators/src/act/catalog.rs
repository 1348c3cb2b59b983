//! Moves the catalogs that do not follow the platform, and waits until all serve their image.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{CatalogSource, ClusterCatalog, Conditions, Pod, View as _};
use windlass_cluster::{Cluster, Patch, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::{Concern, Reason, pod_trouble};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

use super::wait::{self, PATIENCE, done_unless, until};
use super::{OLM, OLM_V1, find, found_by_list, in_namespace};
use crate::CatalogId;

const LIST_SOURCES: Permission = on("list", OLM, "catalogsources");
const LIST_CATALOGS: Permission = on("list", OLM_V1, "clustercatalogs");
pub(super) const READ_SOURCE: [Permission; 2] = [LIST_SOURCES, on("list", "", "pods")];

/// Sets a catalog's image. That is not reverted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveCatalog {
    pub id: CatalogId,
    pub image: String,
}

impl MoveCatalog {
    async fn is_done(&self, cluster: &Cluster) -> Result<bool, ActivityError> {
        let CatalogId { namespace, name } = &self.id;
        let image = if namespace.is_empty() {
            let catalog: ClusterCatalog = find(cluster, namespace, name).await?;
            catalog.spec.source.image.reference
        } else {
            let source: CatalogSource = find(cluster, namespace, name).await?;
            source.spec.image
        };
        Ok(image == self.image)
    }

    fn patch(&self) -> Patch {
        Patch::Merge(if self.id.namespace.is_empty() {
            json!({"spec": {"source": {"image": {"ref": self.image}}}})
        } else {
            json!({"spec": {"image": self.image}})
        })
    }
}

impl ClusterActivity for MoveCatalog {
    card!("move-catalog", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("set the image of catalog {} to {}", self.id.name, self.image)
    }

    fn requests(&self) -> Vec<String> {
        let CatalogId { namespace, name } = &self.id;
        vec![if namespace.is_empty() {
            patch_line::<ClusterCatalog>(None, name, &self.patch())
        } else {
            patch_line::<CatalogSource>(Some(namespace), name, &self.patch())
        }]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        found_by_list(LastingWrite::of_requests(&self.requests()))
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            LIST_SOURCES,
            LIST_CATALOGS,
            on("patch", OLM, "catalogsources"),
            on("patch", OLM_V1, "clustercatalogs"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let cluster = cx.world();
        let CatalogId { namespace, name } = &self.id;
        let patch = self.patch();
        if self.is_done(cluster).await? {
            return Ok(());
        }
        if namespace.is_empty() {
            cluster.patch::<ClusterCatalog>(None, name, &patch).await?;
        } else {
            let patched = cluster.patch::<CatalogSource>(Some(namespace), name, &patch);
            patched.await?;
        }
        Ok(())
    }
}

/// Why a catalog does not serve its image yet. `READY` may still be about the last one.
pub(super) async fn catalog_trouble(
    cluster: &Cluster,
    id: &CatalogId,
) -> Result<Option<Reason>, ActivityError> {
    let CatalogId { namespace, name } = id;
    let about = |what: String| Reason::waiting(format!("catalog {name}"), what);
    if namespace.is_empty() {
        let catalog: ClusterCatalog = find(cluster, namespace, name).await?;
        let look = format!("oc describe clustercatalog {}", quote(name));
        let trouble = unfinished(&catalog, catalog.generation(), "Serving");
        return Ok(trouble.map(|what| about(what).look(look)));
    }
    let source: CatalogSource = find(cluster, namespace, name).await?;
    let label = format!("olm.catalogSource={name}");
    let look = format!("oc -n {} get pods -l {}", quote(namespace), quote(&label));
    let its_pods = Query { labels: Some(label), ..in_namespace(namespace) };
    let mut pods: Vec<Pod> = cluster.list(&its_pods).await?;
    pods.retain(|pod| !pod.has_ended());
    let image = &source.spec.image;
    let is_old = |pod: &&Pod| {
        let mut containers = pod.spec.containers.iter().chain(&pod.spec.init_containers);
        !image.is_empty() && containers.all(|it| it.image != *image)
    };
    let state = &source.status.connection_state.last_observed_state;
    let reason = if let Some(pod) = pods.iter().find(|pod| !pod.is_ready()) {
        match pod_trouble(pod, cluster.time()) {
            Some(trouble) => about(format!("has a pod that {trouble}")).graded(Concern::Broken),
            None => about(format!("is starting its pod {}", pod.name())),
        }
    } else if let Some(pod) = pods.iter().find(is_old) {
        about(format!("does not run {image} yet in its pod {}", pod.name()))
    } else if state != "READY" {
        about(format!("does not answer: its connection is {state:?}")).graded(Concern::Broken)
    } else {
        return Ok(None);
    };
    Ok(Some(reason.look(look)))
}

/// Why an object of OLM v1 is not at rest. `Progressing` stays true, with the reason `Succeeded`.
pub(super) fn unfinished(object: &impl Conditions, generation: i64, goal: &str) -> Option<String> {
    match object.current("Progressing", generation) {
        None => Some("has a change that OLM has not seen yet".to_owned()),
        Some(it) if it.reason != "Succeeded" => {
            Some(format!("is {}: {}", it.reason, it.explanation()))
        }
        Some(_) => object.holds(goal).is_none().then(|| format!("is not {goal}")),
    }
}

/// Waits until these catalogs serve their images. OLM plans from a cache of one that is down.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitCatalogs {
    pub catalogs: Vec<CatalogId>,
    /// The images that the run has just given to some of them.
    pub moved: Vec<MoveCatalog>,
}

impl ClusterActivity for AwaitCatalogs {
    card!("await-catalogs", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "wait until the operators' catalogs are ready".to_owned()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        [&READ_SOURCE[..], &[LIST_CATALOGS]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    fn limits(&self) -> ActivityOptions {
        wait::limits(PATIENCE)
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let look = || async {
            let mut reasons = Vec::new();
            for moved in &self.moved {
                if !moved.is_done(cx.world()).await? {
                    let what = format!("no longer has the image {}", moved.image);
                    let reason = Reason::waiting(format!("catalog {}", moved.id.name), what);
                    let remedy = "set that image in git too, or stop what manages the catalog";
                    reasons.push(reason.graded(Concern::Broken).remedy(remedy));
                }
            }
            for id in &self.catalogs {
                reasons.extend(catalog_trouble(cx.world(), id).await?);
            }
            Ok(done_unless(reasons, ()))
        };
        // The package server follows a catalog some seconds later.
        until(&cx, PATIENCE, 3, look).await
    }
}
