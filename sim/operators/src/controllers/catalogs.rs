//! CatalogSources: their tags, their pods, what the resolver has read, and PackageManifests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::informer::{CachedPod, ChangeSet, PodKey};
use windlass_sim_common::store::resources::{
    CATALOGSOURCES, PACKAGEMANIFESTS, PODS, SUBSCRIPTIONS,
};
use windlass_sim_common::world::json::{has_annotation, label, name, namespace, text};
use windlass_sim_common::world::shape::OlmTrouble;
use windlass_sim_common::world::workloads::is_probed;

use super::plans::PlanCauses;
use super::queue::{OlmQueue, OlmTask};
use super::writes::{change, delete, publish, release_of};
use crate::bundle::Package;
use crate::catalog::{self, DEFAULT, MARKETPLACE};
use crate::objects::{self, CATALOG_LABEL, MANAGED_BY};

/// The cluster operator that gives the default catalog its own release's tag.
pub(super) const RETAGGER: &str = "marketplace";
/// How long a catalog stays `READY` without its pod.
const STALE: TimeDelta = TimeDelta::seconds(3);
/// Seconds by which PackageManifests follow `READY`.
const PACKAGE_SERVER: Range<u64> = 1..10;
/// How long the resolver uses a catalog that has stopped.
const CACHE: TimeDelta = TimeDelta::minutes(30);
/// How long a slow catalog's image can't be pulled.
const SLOW_PULL: TimeDelta = TimeDelta::hours(2);

#[derive(Default)]
pub(super) struct CatalogRegistries(BTreeMap<PodKey, CatalogRegistry>);

#[derive(Default)]
struct CatalogRegistry {
    /// The image that was read last.
    image: String,
    /// What the resolver has cached.
    packages: Option<Vec<Package>>,
    /// When the connection was lost.
    lost: Option<DateTime<Utc>>,
    publish_at: Option<DateTime<Utc>>,
    pullable_at: Option<DateTime<Utc>>,
}

fn key(source: &Value) -> PodKey {
    (namespace(source).to_owned(), name(source).to_owned())
}

/// The namespaces that subscribe to this catalog, or to any.
pub(super) fn subscribers(cx: &ReconcileContext<'_>, source: Option<&Value>) -> BTreeSet<String> {
    let uses = |spec: &Value, source: &Value| {
        spec["source"] == name(source) && spec["sourceNamespace"] == namespace(source)
    };
    let all = cx.store.list(&SUBSCRIPTIONS);
    all.iter()
        .filter(|one| source.is_none_or(|source| uses(&one["spec"], source)))
        .map(|one| namespace(one).to_owned())
        .collect()
}

pub(super) fn resync_all(cx: &ReconcileContext<'_>, queue: &mut OlmQueue) {
    for ns in subscribers(cx, None) {
        queue.resync(&ns);
    }
}

impl CatalogRegistries {
    /// Takes the catalogs that exist at the start as read.
    pub(super) fn adopt(&mut self, cx: &ReconcileContext<'_>) {
        for source in cx.store.list(&CATALOGSOURCES) {
            let image = text(&source, "/spec/image");
            let registry = CatalogRegistry {
                image: image.to_owned(),
                packages: catalog::packages(&cx.shared.shape, image),
                ..CatalogRegistry::default()
            };
            self.0.insert(key(&source), registry);
        }
    }

    pub(super) fn are_in(&self, ns: &str) -> bool {
        self.0.keys().any(|key| key.0 == ns)
    }

    /// Whether one of their pods may have changed.
    pub(super) fn concern(&self, changes: &ChangeSet) -> bool {
        changes.pods.iter().any(|(ns, _)| self.are_in(ns))
    }

    /// The catalogs that a namespace can use, each with its packages if it can be read.
    pub(super) fn visible(&self, ns: &str) -> Vec<(&PodKey, Option<&[Package]>)> {
        let all = self.0.iter();
        all.filter(|(key, _)| key.0 == ns || key.0 == MARKETPLACE)
            .map(|(key, registry)| (key, registry.packages.as_deref()))
            .collect()
    }

    pub(super) fn sync(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        causes: &mut PlanCauses,
    ) {
        retag(cx);
        let sources = cx.store.list(&CATALOGSOURCES);
        let present: BTreeSet<PodKey> = sources.iter().map(|source| key(source)).collect();
        if !self.0.keys().eq(&present) {
            resync_all(cx, queue);
        }
        for gone in self.0.keys().filter(|key| !present.contains(key)) {
            if let Some(pod) = pod_of(cx, gone) {
                delete(cx, &PODS, &pod.object);
            }
            withdraw_manifests(cx, gone);
        }
        self.0.retain(|key, _| present.contains(key));
        for source in sources {
            let registry = self.0.entry(key(&source)).or_default();
            if registry.run_pod(cx, queue, &source) {
                registry.connect(cx, queue, causes, &source);
            } else {
                registry.disconnect(cx, queue, &source);
            }
            registry.publish(cx, queue, &source);
        }
    }
}

fn retag(cx: &ReconcileContext<'_>) {
    let source = cx.store.get(&CATALOGSOURCES, Some(MARKETPLACE), DEFAULT.name);
    let source = source.filter(|source| has_annotation(source, MANAGED_BY));
    if let Some((source, release)) = source.zip(release_of(cx, RETAGGER)) {
        change(cx, &CATALOGSOURCES, &source, |source| {
            source["spec"]["image"] = json!(DEFAULT.image(&release));
        });
    }
}

fn pod_of<'a>(cx: &ReconcileContext<'a>, (ns, source): &PodKey) -> Option<&'a CachedPod> {
    let pods = cx.store.list_in(&PODS, ns);
    pods.iter()
        .filter(|pod| label(pod, CATALOG_LABEL) == Some(source.as_str()))
        .filter_map(|pod| cx.informer.pod(&key(pod)))
        .find(|pod| !pod.terminating)
}

fn withdraw_manifests(cx: &ReconcileContext<'_>, (ns, source): &PodKey) {
    for manifest in cx.store.list_in(&PACKAGEMANIFESTS, ns) {
        if label(&manifest, "catalog") == Some(source.as_str()) {
            delete(cx, &PACKAGEMANIFESTS, &manifest);
        }
    }
}

impl CatalogRegistry {
    /// Keeps one pod with the source's image, and returns whether it serves.
    fn run_pod(&mut self, cx: &ReconcileContext<'_>, queue: &mut OlmQueue, source: &Value) -> bool {
        let image = text(source, "/spec/image");
        let can_pull = self.can_pull(cx, queue, image);
        let Some(pod) = pod_of(cx, &key(source)) else {
            cx.create(&PODS, objects::catalog_pod(source, can_pull));
            return false;
        };
        let is_old = text(&pod.object, "/spec/containers/0/image") != image
            || can_pull && is_probed(&pod.object);
        if is_old {
            delete(cx, &PODS, &pod.object);
        }
        pod.ready && !is_old
    }

    fn can_pull(&mut self, cx: &ReconcileContext<'_>, queue: &mut OlmQueue, image: &str) -> bool {
        let shape = &cx.shared.shape;
        match catalog::identify(shape, image) {
            Some((DEFAULT, 1)) if shape.add_ons.olm.suffers(OlmTrouble::SlowCatalog) => {
                let at = *self.pullable_at.get_or_insert(cx.now + SLOW_PULL);
                queue.has_reached(at, OlmTask::Catalogs)
            }
            known => known.is_some(),
        }
    }

    fn connect(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        causes: &mut PlanCauses,
        source: &Value,
    ) {
        report(cx, source, "READY");
        if self.lost.take().is_none() {
            return;
        }
        let image = text(source, "/spec/image");
        let is_new = self.image != image;
        image.clone_into(&mut self.image);
        self.packages = catalog::packages(&cx.shared.shape, image);
        self.publish_at = Some(queue.after(PACKAGE_SERVER));
        resync_all(cx, queue);
        for ns in subscribers(cx, Some(source)) {
            if is_new && !has_annotation(source, MANAGED_BY) {
                causes.steer(&ns);
            }
            queue.soon(OlmTask::Resolve(ns));
        }
    }

    fn disconnect(&mut self, cx: &ReconcileContext<'_>, queue: &mut OlmQueue, source: &Value) {
        let lost = *self.lost.get_or_insert(cx.now);
        if !queue.has_reached(lost + STALE, OlmTask::Catalogs) {
            return;
        }
        report(cx, source, "TRANSIENT_FAILURE");
        self.publish_at = None;
        withdraw_manifests(cx, &key(source));
        if queue.has_reached(lost + CACHE, OlmTask::Catalogs) && self.packages.take().is_some() {
            resync_all(cx, queue);
        }
    }

    fn publish(&mut self, cx: &ReconcileContext<'_>, queue: &mut OlmQueue, source: &Value) {
        let is_due = |at: &mut DateTime<Utc>| queue.has_reached(*at, OlmTask::Catalogs);
        if self.publish_at.take_if(is_due).is_none() {
            return;
        }
        for package in self.packages.iter().flatten() {
            let manifest = objects::package_manifest(source, package);
            publish(cx, &PACKAGEMANIFESTS, &manifest);
        }
    }
}

fn report(cx: &ReconcileContext<'_>, source: &Value, state: &str) {
    if source["status"]["connectionState"]["lastObservedState"] != state {
        change(cx, &CATALOGSOURCES, source, |object| {
            object["status"]["connectionState"] = objects::connection(source, state, cx.now);
        });
    }
}
