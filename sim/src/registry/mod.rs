//! What surrounds a disconnected cluster: its mirror registry, and the vendor's registry, signature
//! store and update service.

mod images;
mod objects;
mod payload;
mod pgp;
mod programs;
mod pulls;
pub(crate) mod rules;
mod server;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::outside::OutsideWorld;
use crate::store::Store;
use crate::world::graph::{Release, UpdateGraph};
use crate::world::shape::ClusterShape;
use images::{ImageName, StoredImage, StoredRepository, signature_tag, sigstore};
pub(crate) use objects::{digest_rules, drafts, is_signed, rule_objects};
pub(crate) use payload::ReleasePayload;
pub use pgp::{public_key, signature};
pub(crate) use pulls::is_of_release;

pub const SOURCE: &str = "quay.io";
pub const RELEASES: &str = "quay.io/openshift-release-dev/ocp-release";
pub const MIRROR: &str = "mirror.harbour.example.com:8443";
pub const MIRROR_RELEASES: &str = "mirror.harbour.example.com:8443/openshift/release-images";
pub const MIRROR_COMPONENTS: &str = "mirror.harbour.example.com:8443/openshift/release";
pub const SIGNATURE_STORE: &str = "https://signatures.example.com/openshift/release";
/// The cluster's own update service.
pub const UPDATE_SERVICE: &str =
    "https://updates.apps.harbour.example.com/api/upgrades_info/v1/graph?registry=mirror";
/// Tells that service from the vendor's where the API server plays both.
pub(crate) const LOCAL_QUERY: &str = "registry=mirror";

/// Seconds between two scans of the mirror by the cluster's update service.
pub(crate) const SCAN_SECONDS: i64 = 300;
/// The component that a pruning hits.
const PRUNED_COMPONENT: &str = "ovn-kubernetes";

/// What the client's machine may do with a registry. The nodes are not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Open,
    ReadOnly,
    /// Its login is refused.
    Denied,
    Unreachable,
}

/// How a registry differs from docker-registry, without harm to a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quirk {
    /// It answers HEAD of a blob with 404, as Harbor's proxy cache does before the first pull.
    BlobsOnlyByGet,
    /// Its token service answers 406 unless JSON is acceptable.
    TokensOnlyAsJson,
}

/// A part of a mirrored release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pruned {
    /// The manifest of the release image.
    Release,
    /// The manifest of a component.
    Component,
    /// A layer of a component, whose manifest stays.
    Blob,
    /// The `.sig` tag of the release image.
    Sigstore,
    /// The `.sig` tag of a component.
    ComponentSigstore,
    /// The GPG signature in the cluster's ConfigMaps.
    Signature,
}

/// The source and the mirror; clones share them.
#[derive(Clone)]
pub struct Registries(Arc<RegistryWorld>);

struct RegistryWorld {
    store: Store,
    /// By version.
    payloads: BTreeMap<String, Arc<ReleasePayload>>,
    has_sigstore: bool,
    state: Mutex<RegistryState>,
}

#[derive(Default)]
struct RegistryState {
    /// By host and path.
    repositories: BTreeMap<String, StoredRepository>,
    /// By host.
    access: BTreeMap<String, Access>,
    /// Each with its host.
    quirks: Vec<(String, Quirk)>,
    /// When each digest was first tagged among the mirror's releases.
    tagged: BTreeMap<String, DateTime<Utc>>,
    copied: Vec<String>,
}

impl fmt::Debug for Registries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Registries")
    }
}

/// The hops of the longest update without known risks, through the newest releases that allow it.
pub fn eus_path(shape: &ClusterShape) -> Vec<Release> {
    path_from(&shape.update_graph(), &shape.version)
}

/// The newest patch release of the installed minor release, if that is another one.
pub fn newest_patch(shape: &ClusterShape) -> Option<Release> {
    let graph = shape.update_graph();
    let installed = graph.release(&shape.version)?.ordinal();
    let patches = recommended(&graph, &shape.version).filter(|to| to.ordinal() == installed);
    patches.max_by_key(|to| to.semver()).cloned()
}

fn recommended<'a>(graph: &'a UpdateGraph, from: &'a str) -> impl Iterator<Item = &'a Release> {
    let edges = graph.edges.iter();
    let edges = edges.filter(move |edge| edge.from == from && edge.risks.is_empty());
    edges.filter_map(|edge| graph.release(&edge.to))
}

fn path_from(graph: &UpdateGraph, from: &str) -> Vec<Release> {
    let next = graph.release(from).map(|release| release.ordinal() + 1);
    let hops = recommended(graph, from).filter(|to| Some(to.ordinal()) == next);
    let paths = hops.map(|to| [vec![to.clone()], path_from(graph, &to.version)].concat());
    let rank = |path: &Vec<Release>| {
        let versions: Vec<_> = path.iter().rev().map(Release::semver).collect();
        (path.len(), versions)
    };
    paths.max_by_key(rank).unwrap_or_default()
}

/// The releases in the mirror when the simulation starts.
fn mirrored(shape: &ClusterShape) -> Vec<Release> {
    let Some(mirror) = &shape.add_ons.mirror else {
        return vec![];
    };
    let installed = shape.update_graph().release(&shape.version).cloned();
    let mut all: Vec<Release> = installed.into_iter().collect();
    if !mirror.stale {
        all.extend(newest_patch(shape));
        all.extend(eus_path(shape));
    }
    all
}

impl Registries {
    /// Fills the registries of a disconnected cluster, and lets its clients reach them.
    pub(crate) fn install(
        store: &Store,
        shape: &ClusterShape,
        graph: &UpdateGraph,
        outside: &OutsideWorld,
    ) -> Option<Self> {
        if !shape.disconnected {
            return None;
        }
        let mirror = shape.add_ons.mirror.clone().unwrap_or_default();
        let payloads = graph.releases.iter().filter_map(ReleasePayload::of);
        let all = Self(Arc::new(RegistryWorld {
            store: store.clone(),
            payloads: payloads.map(|it| (it.version.clone(), it)).collect(),
            has_sigstore: !mirror.without_sigstore,
            state: Mutex::default(),
        }));
        for payload in all.0.payloads.values() {
            let repositories = [RELEASES, &payload.components_in];
            all.state().publish(payload, repositories, true);
        }
        for release in mirrored(shape) {
            all.copy_release(&release.version, DateTime::UNIX_EPOCH);
        }
        all.set_access(MIRROR, Access::Open);
        let source = if mirror.stale {
            Access::ReadOnly
        } else {
            Access::Unreachable
        };
        all.set_access(SOURCE, source);
        server::install(&all, outside);
        programs::install(&all, outside);
        Some(all)
    }

    /// The pull spec of a release at the source; empty if there is no such release.
    pub fn release(&self, version: &str) -> String {
        let payload = self.0.payloads.get(version);
        payload.map_or_else(String::new, |it| format!("{RELEASES}@{}", it.digest()))
    }

    /// Whether a registry has an image, by tag or digest, with all its children and blobs.
    pub fn has(&self, image: &str) -> bool {
        let name = ImageName::parse(image);
        let state = self.state();
        let repository = state.repositories.get(name.repository);
        repository.is_some_and(|it| {
            it.find(name.reference)
                .is_some_and(|i| it.lacks(i).is_none())
        })
    }

    /// Each destination that `oc` has written, in order.
    pub fn copied(&self) -> Vec<String> {
        self.state().copied.clone()
    }

    /// The signature store and the vendor's update service are reachable if the source is.
    pub fn set_access(&self, host: &str, access: Access) {
        self.state().access.insert(host.to_owned(), access);
    }

    pub fn add_quirk(&self, host: &str, quirk: Quirk) {
        self.state().quirks.push((host.to_owned(), quirk));
    }

    fn has_quirk(&self, host: &str, quirk: Quirk) -> bool {
        self.state().quirks.contains(&(host.to_owned(), quirk))
    }

    /// Removes a part of a release from every repository of the mirror.
    pub fn prune(&self, version: &str, what: Pruned) {
        let Some(payload) = self.0.payloads.get(version) else {
            return;
        };
        let component = payload.component(PRUNED_COMPONENT);
        let image = match (what, component) {
            (Pruned::Signature, _) => return objects::unsign(&self.0.store, payload.digest()),
            (Pruned::Release | Pruned::Sigstore, _) | (_, None) => &payload.image,
            (_, Some(component)) => component,
        };
        let mut state = self.state();
        let repositories = state.repositories.iter_mut();
        for (_, repository) in repositories.filter(|(name, _)| name.starts_with(MIRROR)) {
            match what {
                Pruned::Release | Pruned::Component => repository.remove(image.digest()),
                Pruned::Blob => {
                    let layer = image.native().blobs.last();
                    let is_kept = |digest: &String| layer.is_none_or(|it| it.digest != *digest);
                    repository.blobs.retain(|digest, _| is_kept(digest));
                }
                Pruned::Sigstore | Pruned::ComponentSigstore | Pruned::Signature => {
                    repository.remove(sigstore(image.native().digest()).digest());
                }
            }
        }
    }

    /// Mirrors a release as oc-mirror does, and adds its signature to the cluster.
    pub fn refill(&self, version: &str) {
        self.copy_release(version, self.0.store.clock().now());
        if let Some(payload) = self.0.payloads.get(version) {
            objects::sign(&self.0.store, payload.digest());
        }
    }

    fn copy_release(&self, version: &str, at: DateTime<Utc>) {
        if let Some(payload) = self.0.payloads.get(version) {
            let mut state = self.state();
            let repositories = [MIRROR_RELEASES, MIRROR_COMPONENTS];
            state.publish(payload, repositories, self.0.has_sigstore);
            state.tagged.entry(payload.digest().into()).or_insert(at);
        }
    }

    /// What the cluster's update service offers: the releases that had a tag at its last scan,
    /// named by the mirror's repository.
    pub(crate) fn local_graph(&self, whole: &UpdateGraph) -> UpdateGraph {
        let now = self.0.store.clock().now().timestamp();
        let scanned = now - now % SCAN_SECONDS;
        let state = self.state();
        let tags = state.repositories.get(MIRROR_RELEASES).map(|it| &it.tags);
        let is_offered = |digest: &str| {
            let since = state.tagged.get(digest);
            since.is_some_and(|at| at.timestamp() < scanned)
                && tags.is_some_and(|tags| tags.values().any(|tagged| tagged == digest))
        };
        let mut graph = whole.clone();
        graph.releases.retain(|release| {
            ReleasePayload::of(release).is_some_and(|it| is_offered(it.digest()))
        });
        for published in graph.releases.iter_mut().flat_map(|it| &mut it.published) {
            published.repository = MIRROR_RELEASES;
        }
        graph
    }

    pub(crate) fn access(&self, host: &str) -> Access {
        let access = self.state().access.get(host).copied();
        access.unwrap_or(Access::Unreachable)
    }

    fn state(&self) -> MutexGuard<'_, RegistryState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RegistryState {
    fn publish(&mut self, payload: &ReleasePayload, into: [&str; 2], with_sigstore: bool) {
        let mut push = |repository: &str, tag: String, image: &Arc<StoredImage>| {
            let repository = self.repositories.entry(repository.to_owned()).or_default();
            repository.push(Some(tag), image);
            let signed = image.children.iter().chain([image]);
            for digest in signed.map(|it| it.digest()).filter(|_| with_sigstore) {
                repository.push(Some(signature_tag(digest)), &sigstore(digest));
            }
        };
        for (name, image) in &payload.components {
            push(into[1], format!("{}-{name}", payload.tag), image);
        }
        push(into[0], payload.tag.clone(), &payload.image);
    }
}
