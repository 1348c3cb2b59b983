//! The state that the hosted controllers of all management clusters share.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use tokio::sync::Notify;
use windlass_sim_common::api::{ApiService, HOSTED_PATH};
use windlass_sim_common::store::Store;
use windlass_sim_common::world::graph::{Release, UpdateGraph, digest, ordinal, parse};
use windlass_sim_common::world::json::{name, namespace};
use windlass_sim_common::world::shape::ClusterShape;
use windlass_sim_common::world::shape::hosted::{HostedClusterShape, HostedShape};
use windlass_sim_operators::engine_release;

use crate::guest::Guest;
use crate::ledger::HostedLedger;

/// The namespace and name of a HostedCluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterKey {
    pub namespace: String,
    pub name: String,
}

impl ClusterKey {
    pub fn of(cluster: &Value) -> Self {
        Self { namespace: namespace(cluster).to_owned(), name: name(cluster).to_owned() }
    }

    /// The namespace of its control plane.
    pub fn control_plane(&self) -> String {
        format!("{}-{}", self.namespace, self.name.replace('.', "-"))
    }

    /// The path prefix of its API.
    pub fn path(&self) -> String {
        format!("{HOSTED_PATH}{self}")
    }
}

impl From<&HostedClusterShape> for ClusterKey {
    fn from(shape: &HostedClusterShape) -> Self {
        Self { namespace: shape.namespace.clone(), name: shape.name.clone() }
    }
}

impl fmt::Display for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[derive(Debug)]
pub(crate) struct HostedState {
    pub(crate) shape: HostedShape,
    /// The first management cluster's shape.
    pub(crate) management: ClusterShape,
    /// The management clusters.
    pub(crate) sites: Vec<ApiService>,
    pub(crate) started: DateTime<Utc>,
    pub(crate) seed: u64,
    pub(crate) guests: BTreeMap<ClusterKey, Arc<Guest>>,
    /// The update service's graph.
    pub(crate) graph: Arc<Mutex<UpdateGraph>>,
    pub(crate) woken: Notify,
    is_woken: AtomicBool,
    /// Whether the registry has only the releases that were installed at the start.
    pub(crate) is_mirror_stale: AtomicBool,
    /// The last byte of the next load balancer's address.
    next_address: AtomicU8,
    /// What the multicluster engine of the first site supports. A copy, since controllers ask while
    /// they hold the store's lock.
    engine_release: Mutex<Option<u64>>,
    /// By digest.
    releases: HashMap<String, Release>,
    ledger: Arc<Mutex<HostedLedger>>,
    /// When each named thing was first seen.
    seen: Mutex<HashMap<String, DateTime<Utc>>>,
}

impl HostedState {
    /// Mounts an empty API for each hosted cluster on the first of `sites`, which must exist.
    pub(crate) fn new(
        management: &ClusterShape,
        shape: &HostedShape,
        sites: Vec<ApiService>,
        graph: &Arc<Mutex<UpdateGraph>>,
    ) -> Self {
        let ledger = Arc::default();
        let clock = sites[0].store().clock().clone();
        let guest = |(cluster, offset): (&HostedClusterShape, u64)| {
            let key = ClusterKey::from(cluster);
            let store = Store::new(clock.clone(), management.seed.wrapping_add(offset));
            let api = sites[0].mount(key.path(), store);
            (key, Arc::new(Guest::new(api, &cluster.name, Arc::clone(&ledger))))
        };
        let guests = shape.clusters.iter().zip(100..).map(guest).collect();
        let releases = graph.lock().releases.clone();
        let by_digest = |release: Release| (digest(&release.image()).to_owned(), release);
        Self {
            shape: shape.clone(),
            management: management.clone(),
            engine_release: Mutex::new(engine_release(sites[0].store())),
            sites,
            started: clock.now(),
            seed: management.seed,
            guests,
            graph: Arc::clone(graph),
            woken: Notify::new(),
            is_woken: AtomicBool::new(false),
            is_mirror_stale: AtomicBool::new(shape.stale_mirror),
            next_address: AtomicU8::new(10),
            releases: releases.into_iter().map(by_digest).collect(),
            ledger,
            seen: Mutex::default(),
        }
    }

    /// Runs every controller again, after a change outside the stores.
    pub(crate) fn wake(&self) {
        self.is_woken.store(true, Ordering::Release);
        self.woken.notify_one();
    }

    pub(crate) fn take_wake(&self) -> bool {
        self.is_woken.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn guest(&self, key: &ClusterKey) -> Option<Arc<Guest>> {
        self.guests.get(key).cloned()
    }

    pub(crate) fn cluster_shape(&self, name: &str) -> Option<&HostedClusterShape> {
        self.shape.clusters.iter().find(|cluster| cluster.name == name)
    }

    /// The release of an image, by digest or by a tag such as `4.17.11-x86_64`.
    pub(crate) fn release(&self, image: &str) -> Option<&Release> {
        self.releases.get(digest(image)).or_else(|| {
            let (_, tag) = image.rsplit_once(':')?;
            self.release_of(tag.rsplit_once('-')?.0)
        })
    }

    pub(crate) fn release_of(&self, version: &str) -> Option<&Release> {
        self.releases.values().find(|release| release.version == version)
    }

    /// The release that a cluster has at the start.
    pub(crate) fn first_version<'a>(&'a self, cluster: &'a HostedClusterShape) -> &'a str {
        cluster.version.as_ref().unwrap_or(&self.management.version)
    }

    /// The ordinal of the operator's release on a management cluster, which is also the newest that
    /// it supports.
    pub(crate) fn operator_release(&self, site: usize) -> u64 {
        let usual = ordinal(&parse(&self.management.version)) + 2;
        let own = self.shape.target_newest_supported.filter(|_| site > 0);
        let engine = self.engine().filter(|_| site == 0);
        let given = engine.or(own).or(self.shape.newest_supported);
        given.unwrap_or(usual)
    }

    /// Reads the multicluster engine's release again, if there is one.
    pub(crate) fn follow_engine(&self) {
        if self.engine().is_some() {
            *self.engine() = engine_release(self.sites[0].store());
        }
    }

    fn engine(&self) -> MutexGuard<'_, Option<u64>> {
        self.engine_release.lock()
    }

    pub(crate) fn new_address(&self) -> String {
        let last = self.next_address.fetch_add(1, Ordering::Relaxed);
        format!("198.51.100.{last}")
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, HostedLedger> {
        self.ledger.lock()
    }

    pub(crate) fn seen(&self) -> MutexGuard<'_, HashMap<String, DateTime<Utc>>> {
        self.seen.lock()
    }
}
