//! The etcd of each hosted cluster, modelled or real, with its volumes and tools.

mod backend;
mod command;
mod containers;
mod controller;
mod coreutils;
mod disks;
mod exec;
mod facts;
mod handle;
mod kubelet;
mod model;
mod objects;
mod plane;
mod real;
mod recovery;
mod staging;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::{fmt, io};

use chrono::{DateTime, Utc};
use parking_lot::Mutex;
use windlass_sim_common::store::ApiError;
use windlass_sim_common::world::shape::hosted::HostedClusterShape;

use crate::context::{HostedContext, HostedController};
use crate::state::{ClusterKey, HostedState};
use backend::EtcdBackend;
use containers::EtcdContainers;
use controller::EtcdController;
use plane::{EtcdPlane, SnapshotUrls};

pub use disks::VolumeImage;
pub use facts::EtcdMemberFacts;
pub use handle::HostedEtcd;
pub(crate) use objects::pod_template;
pub use real::missing as real_etcd_missing;
pub use windlass_sim_common::world::shape::hosted_etcd::{
    EtcdRecovery, EtcdShape, EtcdState, EtcdVersion,
};

/// The etcd members of all hosted clusters. A `site` is the index of a management cluster.
#[derive(Clone)]
pub struct EtcdClusters {
    sites: Vec<BTreeMap<ClusterKey, HostedEtcd>>,
    urls: SnapshotUrls,
}

impl fmt::Debug for EtcdClusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdClusters").finish_non_exhaustive()
    }
}

fn prepare(
    state: &Arc<HostedState>,
    site: usize,
    cluster: &HostedClusterShape,
    urls: &SnapshotUrls,
) -> io::Result<HostedEtcd> {
    let key = ClusterKey::from(cluster);
    let ns = key.control_plane();
    let store = state.sites[site].store().clone();
    let shape = cluster.etcd.clone();
    let backend: Box<dyn EtcdBackend> = if shape.real {
        Box::new(real::RealEtcd::new(&ns)?)
    } else {
        Box::new(model::EtcdModel::new(&ns, store.clock().clone()))
    };
    let mut plane = EtcdPlane::new(store, &ns, shape, backend, Arc::clone(urls))?;
    plane.guest = state.guest(&key).map(|guest| (guest.api.store().clone(), 0));
    // The API servers own this through their containers, and the state owns them.
    let state = Arc::downgrade(state);
    Ok(HostedEtcd {
        plane: Arc::new(Mutex::new(plane)),
        is_real: cluster.etcd.real,
        wake: Arc::new(move || state.upgrade().iter().for_each(|state| state.wake())),
    })
}

impl EtcdClusters {
    pub(crate) fn install(state: &Arc<HostedState>) -> Result<Self, ApiError> {
        let urls = SnapshotUrls::default();
        let mut sites = vec![];
        for (site, service) in state.sites.iter().enumerate() {
            let mut clusters = BTreeMap::new();
            for cluster in &state.shape.clusters {
                let etcd = prepare(state, site, cluster, &urls).map_err(|error| {
                    let why = format!("can't run the etcd of {}: {error}", cluster.name);
                    ApiError::new(500, "InternalError", why)
                })?;
                clusters.insert(ClusterKey::from(cluster), etcd);
            }
            service.run_containers(Arc::new(EtcdContainers {
                clusters: clusters.clone(),
                clock: service.store().clock().clone(),
                others: service.containers(),
            }));
            sites.push(clusters);
        }
        Ok(Self { sites, urls })
    }

    pub(crate) fn controllers(&self, site: usize) -> Vec<Box<dyn HostedController>> {
        let of_cluster = |(key, etcd): (&ClusterKey, &HostedEtcd)| {
            Box::new(EtcdController::new(key, &etcd.plane)) as Box<dyn HostedController>
        };
        self.sites[site].iter().map(of_cluster).collect()
    }

    pub(crate) fn has_quorum(&self, cx: &HostedContext<'_>, key: &ClusterKey) -> bool {
        let etcd = self.sites[cx.site].get(key);
        etcd.is_some_and(|etcd| etcd.plane.lock().serves())
    }

    /// The etcd of a hosted cluster on the first management cluster.
    ///
    /// # Panics
    /// If the shape has no hosted cluster of this name.
    pub fn cluster(&self, name: &str) -> HostedEtcd {
        self.cluster_on(0, name)
    }

    /// # Panics
    /// If the shape has no such management cluster or hosted cluster.
    pub fn cluster_on(&self, site: usize, name: &str) -> HostedEtcd {
        let found = self.sites[site].iter().find(|(key, _)| key.name == name);
        found.expect("a hosted cluster of the shape").1.clone()
    }

    fn in_namespace(&self, site: usize, ns: &str) -> Option<&HostedEtcd> {
        let mut clusters = self.sites.get(site)?.iter();
        clusters.find_map(|(key, etcd)| (key.control_plane() == ns).then_some(etcd))
    }

    /// The content of a claim in a control plane's namespace; `None` if there is no such claim.
    pub fn copy_volume(&self, site: usize, ns: &str, claim: &str) -> Option<VolumeImage> {
        let copied = self.in_namespace(site, ns)?.read(|plane| {
            plane.backend.flush()?;
            VolumeImage::of(&plane.disks.volume(ns, claim)?.root)
        });
        let log = |error: &io::Error| tracing::debug!(%error, "a volume was not copied");
        copied.inspect_err(log).ok()
    }

    /// Fills a new claim in a control plane's namespace.
    pub fn fill_volume(
        &self,
        site: usize,
        ns: &str,
        claim: &str,
        image: &VolumeImage,
    ) -> io::Result<()> {
        let etcd = self.in_namespace(site, ns);
        let etcd = etcd.ok_or_else(|| io::Error::other(format!("{ns} has no etcd")))?;
        etcd.read(|plane| image.unpack(&plane.disks.volume(ns, claim)?.root))
    }

    /// Serves a snapshot at a `restoreSnapshotURL` until it expires.
    pub fn publish(&self, url: &str, snapshot: Vec<u8>, expires: DateTime<Utc>) {
        self.urls.lock().insert(url.to_owned(), (snapshot, expires));
    }

    /// The violations of every hosted cluster's etcd.
    pub fn violations(&self) -> Vec<String> {
        let all = self.sites.iter().flat_map(BTreeMap::values);
        all.flat_map(HostedEtcd::violations).collect()
    }
}
