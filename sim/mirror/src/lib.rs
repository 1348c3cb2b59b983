//! What surrounds a disconnected cluster: its mirror registry, and the vendor's registry, signature
//! store and update service.
//!
//! Seam: the controllers pull through [`Mirror`].

mod programs;
mod pulls;
mod server;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use windlass_sim_common::outside::OutsideWorld;
use windlass_sim_common::releases::images::{
    ImageName, StoredImage, StoredRepository, signature_tag, sigstore,
};
use windlass_sim_common::releases::paths::mirrored;
use windlass_sim_common::releases::{SCAN_SECONDS, objects};
use windlass_sim_common::seams::Mirror;
use windlass_sim_common::store::Store;
use windlass_sim_common::world::graph::UpdateGraph;
use windlass_sim_common::world::graph::payload::ReleasePayload;
use windlass_sim_common::world::shape::ClusterShape;

pub use windlass_sim_common::releases::paths::{eus_path, newest_patch};
pub use windlass_sim_common::releases::pgp::{public_key, signature};
pub use windlass_sim_common::releases::{
    MIRROR, MIRROR_COMPONENTS, MIRROR_RELEASES, Pruned, RELEASES, SIGNATURE_STORE, SOURCE,
    UPDATE_SERVICE,
};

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

impl Registries {
    /// Fills the registries of a disconnected cluster, and lets its clients reach them.
    pub fn install(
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
        let source = if mirror.stale { Access::ReadOnly } else { Access::Unreachable };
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
        repository.is_some_and(|it| it.find(name.reference).is_some_and(|i| it.lacks(i).is_none()))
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
    pub fn local_graph(&self, whole: &UpdateGraph) -> UpdateGraph {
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

    pub fn access(&self, host: &str) -> Access {
        let access = self.state().access.get(host).copied();
        access.unwrap_or(Access::Unreachable)
    }

    fn state(&self) -> MutexGuard<'_, RegistryState> {
        self.0.state.lock()
    }
}

impl Mirror for Registries {
    fn pull(&self, node: &str, image: &str) -> Result<(), String> {
        Registries::pull(self, node, image)
    }

    fn pull_with(&self, config: &str, image: &str) -> Result<(), String> {
        Registries::pull_with(self, config, image)
    }

    fn local_graph(&self, whole: &UpdateGraph) -> UpdateGraph {
        Registries::local_graph(self, whole)
    }

    fn prune(&self, version: &str, what: Pruned) {
        Registries::prune(self, version, what);
    }

    fn refill(&self, version: &str) {
        Registries::refill(self, version);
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
