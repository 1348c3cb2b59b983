//! A whole simulated cluster behind one handle.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use windlass_sim_common::api::{ApiService, UPDATE_SERVICE_PATH};
use windlass_sim_common::audit::Audit;
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::controllers::ledger::{Ledger, Reboot};
use windlass_sim_common::controllers::{Controllers, FaultSource};
use windlass_sim_common::disruption::Disruption;
use windlass_sim_common::faults::{FaultInjector, FaultScript};
use windlass_sim_common::ingress::{Ingress, publish_bundle};
use windlass_sim_common::machine_daemon::{HostBackups, MachineDaemons, Units};
use windlass_sim_common::monitoring::Monitoring;
use windlass_sim_common::releases::{LOCAL_QUERY, SOURCE};
use windlass_sim_common::scenario::{FaultLog, Scenario, WorldFault};
use windlass_sim_common::seams::Backends;
use windlass_sim_common::store::resources::{
    CLUSTERVERSIONS, HOSTEDCLUSTERS, NAMESPACES, NODES, PROXIES,
};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::graph::{Release, UpdateGraph};
use windlass_sim_common::world::json::{name, text};
use windlass_sim_common::world::overlay;
use windlass_sim_common::world::shape::{ClusterShape, NetworkPlugin, Platform};
use windlass_sim_common::world::updates::retrieve;
use windlass_sim_hosted::{Hosted, TARGET_PATH};
use windlass_sim_kuryr::openstack::OpenStack;
use windlass_sim_mirror::{Access, Registries};
use windlass_sim_operators::{RenderedCatalog, catalogs, running_versions};
use windlass_sim_ovn_central::{Backend, KUBELET, KubeOvn};
use windlass_sim_update::rhel::RhelHosts;
use windlass_sim_update::update_service;
use windlass_sim_vsphere::Vcenter;

use crate::lineup::Lineup;
use crate::populate::populate;
use crate::serve::SimServer;

/// A running simulated cluster; dropping it stops its controllers.
#[derive(Debug)]
pub struct Sim {
    service: ApiService,
    ledger: Arc<Mutex<Ledger>>,
    graph: Arc<Mutex<UpdateGraph>>,
    cluster_id: String,
    registries: Option<Registries>,
    catalogs: Vec<RenderedCatalog>,
    /// Whether the update service is hosted separately, as in every served cluster.
    updates_apart: Arc<AtomicBool>,
    monitoring: Arc<Monitoring>,
    backups: Arc<HostBackups>,
    rhel: RhelHosts,
    kube_ovn: Option<KubeOvn>,
    openstack: Option<OpenStack>,
    vsphere: Option<Vcenter>,
    hosted: Option<Hosted>,
    /// The second management cluster.
    target: Option<Box<Self>>,
    faults: mpsc::UnboundedSender<WorldFault>,
    tasks: Vec<AbortHandle>,
}

impl Sim {
    /// Builds the cluster and starts its controllers on the current runtime.
    ///
    /// Fails if the shape cannot be stored, such as with two pools of the same name.
    pub fn start(
        shape: ClusterShape,
        scenario: Scenario,
        clock: SimClock,
    ) -> Result<Self, ApiError> {
        Self::start_on(shape, scenario, clock, None)
    }

    /// Like [`Sim::start`], but this backend runs OVN's databases instead of the model. Its members
    /// first bootstrap their clusters.
    pub fn start_with(
        shape: ClusterShape,
        scenario: Scenario,
        clock: SimClock,
        backend: Arc<dyn Backend>,
    ) -> Result<Self, ApiError> {
        Self::start_on(shape, scenario, clock, Some(backend))
    }

    fn start_on(
        mut shape: ClusterShape,
        scenario: Scenario,
        clock: SimClock,
        backend: Option<Arc<dyn Backend>>,
    ) -> Result<Self, ApiError> {
        if shape.network == NetworkPlugin::Kuryr {
            shape.use_kuryr();
        }
        let store = Store::new(clock, shape.seed);
        let service = ApiService::with_faults(store, FaultScript { api: scenario.api }, shape.seed);
        let (mut sim, controllers) = Self::build(service, &shape, scenario.world, backend)?;
        let mut second = None;
        if shape.hosted.as_ref().is_some_and(|hosted| hosted.second_management) {
            let shape = second_management(&shape);
            let store = Store::new(sim.clock().clone(), shape.seed);
            let service = sim.service.mount(TARGET_PATH.to_owned(), store);
            second = Some(Self::build(service, &shape, vec![], None)?);
        }
        let mut sites = vec![sim.service()];
        sites.extend(second.iter().map(|(target, _)| target.service()));
        let hosted = Hosted::install(&shape, sites, &sim.graph)?;
        sim.tasks.extend(controllers().spawn());
        if let Some((mut target, controllers)) = second {
            target.tasks.extend(controllers().spawn());
            sim.target = Some(Box::new(target));
        }
        overlay(sim.store(), &shape)?;
        if let Some((hosted, driver)) = hosted {
            for guest in hosted.guests() {
                let controllers = Controllers::for_workloads(guest.clone(), shape.seed);
                sim.tasks.extend(controllers.spawn());
            }
            sim.tasks.push(tokio::spawn(driver.run()).abort_handle());
            sim.hosted = Some(hosted);
        }
        Ok(sim)
    }

    /// Populates a server's store. The returned function makes the controllers, which take what is
    /// stored by then as settled.
    fn build(
        service: ApiService,
        shape: &ClusterShape,
        script: Vec<WorldFault>,
        backend: Option<Arc<dyn Backend>>,
    ) -> Result<(Self, impl FnOnce() -> Controllers + use<>), ApiError> {
        let store = service.store().clone();
        let graph = shape.update_graph();
        populate(&store, shape, &graph)?;
        let registries = Registries::install(&store, shape, &graph, service.outside());
        retrieve_updates(&store, shape, &graph, registries.as_ref())?;
        let units = Arc::new(Units::default());
        let on_openstack = shape.platform == Platform::OpenStack && shape.kube_ovn.is_none();
        let openstack = on_openstack
            .then(|| windlass_sim_kuryr::install(&store, shape, Arc::clone(&units)))
            .transpose()?;
        if let Some(openstack) = &openstack {
            service.serve_cloud(Box::new(openstack.clone()));
        }
        let vsphere = Vcenter::install(&service, shape, Arc::clone(&units))?;
        let log = FaultLog::default();
        let backups = HostBackups::new(store.clone(), units.clone(), log.clone(), shape.etcd_bytes);
        let backups = Arc::new(backups);
        let daemons = MachineDaemons::new(store.clone(), units.clone(), backups.clone());
        let kube_ovn = run_containers(&service, &store, shape, backend, daemons)?;
        let release = graph.release(&shape.version).map(Release::kubelet);
        if let Some(version) = kube_ovn.as_ref().map(|_| KUBELET.to_owned()).or(release) {
            service.set_version(&version);
        }
        let ledger = Arc::new(Mutex::new(Ledger::default()));
        let graph = Arc::new(Mutex::new(graph));
        let updates_apart = serve_updates(&service, &store, &graph, registries.clone());
        let monitoring = Monitoring::new(store.clone(), shape, graph.clone(), log.clone());
        let monitoring = Arc::new(monitoring);
        service.serve_monitoring(Arc::clone(&monitoring));
        let rhel = RhelHosts::install(&service, Arc::clone(&units));
        let (faults, more_faults) = mpsc::unbounded_channel();
        let controllers = {
            let service = service.clone();
            let shape = shape.clone();
            let graph = Arc::clone(&graph);
            let ledger = Arc::clone(&ledger);
            let backends = backends(kube_ovn.as_ref(), registries.as_ref());
            let lineup = Lineup {
                kube_ovn: kube_ovn.clone(),
                openstack: openstack.clone(),
                rhel: rhel.clone(),
                vsphere: vsphere.clone(),
            };
            move || {
                let faults = FaultSource { script, later: more_faults, log };
                let seed = shape.seed;
                let mut all =
                    Controllers::new(service, shape, graph, faults, ledger, backends, units);
                lineup.add_to(&mut all, seed);
                all
            }
        };
        let sim = Self {
            service,
            ledger,
            graph,
            cluster_id: cluster_id(&store),
            catalogs: catalogs(shape),
            registries,
            updates_apart,
            monitoring,
            backups,
            rhel,
            kube_ovn,
            openstack,
            vsphere,
            hosted: None,
            target: None,
            faults,
            tasks: vec![],
        };
        Ok((sim, controllers))
    }

    /// The API server, e.g. for `kube::Client::new`.
    pub fn service(&self) -> ApiService {
        self.service.clone()
    }

    /// Serves the cluster on loopback and writes `kubeconfig` and `audit.jsonl` to `dir`.
    pub async fn serve(&self, dir: &Path, port: u16) -> io::Result<SimServer> {
        let mut server = SimServer::start(self.service(), dir, port).await?;
        if let Some(openstack) = &self.openstack {
            server.introduce(&openstack.account())?;
        }
        server.write_catalogs(&self.catalogs)?;
        if self.target.is_some() {
            server.add_context("target", TARGET_PATH, self.clock())?;
        }
        if let Some(hosted) = &self.hosted {
            hosted.publish(|prefix| server.kubeconfig_with(&[("admin", prefix)], self.clock()));
        }
        if self.kube_ovn.is_some() {
            return Ok(server);
        }
        let mut ingress = Ingress::new()?;
        ingress.serve_routes(&self.service).await?;
        if let Some(target) = &self.target {
            ingress.serve_routes(&target.service).await?;
        }
        if self.registries.is_none() || upstream(self.store()).ends_with(LOCAL_QUERY) {
            server.updates = Some(self.serve_updates_apart(&mut ingress).await?);
            self.updates_apart.store(self.registries.is_none(), Ordering::Release);
        }
        server.ingress = Some(ingress);
        Ok(server)
    }

    /// Serves updates behind the ingress, and makes the cluster trust it. Returns the URL.
    async fn serve_updates_apart(&self, ingress: &mut Ingress) -> io::Result<String> {
        let graph = Arc::clone(&self.graph);
        let mirror = self.registries.clone();
        let answer = move |request| {
            let document =
                |channel: &str, arch: &str| document(&graph, mirror.as_ref(), channel, arch);
            std::future::ready(Ok(update_service::answer(&request, &document)))
        };
        let address = ingress.listen(|| true, answer).await?;
        let query = self.registries.as_ref().map(|_| format!("?{LOCAL_QUERY}"));
        let query = query.unwrap_or_default();
        let url = format!("https://{address}{UPDATE_SERVICE_PATH}{query}");
        let trust = || {
            // The administrator's bundle, and the trust bundle that the network operator derives
            // from it.
            for map in [
                ("openshift-config", "user-ca-bundle"),
                ("openshift-config-managed", "trusted-ca-bundle"),
            ] {
                publish_bundle(self.store(), map, &ingress.authority)?;
            }
            let trusted = json!({ "name": "user-ca-bundle" });
            self.store().modify(&PROXIES, None, "cluster", |proxy| {
                proxy["spec"]["trustedCA"] = trusted;
            })?;
            self.set_upstream(&url)
        };
        trust().map_err(io::Error::other)?;
        Ok(url)
    }

    pub fn clock(&self) -> &SimClock {
        self.store().clock()
    }

    pub fn store(&self) -> &Store {
        self.service.store()
    }

    pub fn audit(&self) -> &Audit {
        self.service.audit()
    }

    /// The API server's faults, for adding or clearing.
    pub fn faults(&self) -> &FaultInjector {
        self.service.faults()
    }

    /// `spec.clusterID` of the ClusterVersion, or else the uid of the `kube-system` namespace.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Injects a cluster fault. Its minutes also count from the start of the simulation.
    pub fn disturb(&self, fault: WorldFault) {
        // Fails only if the cluster has stopped.
        let _ = self.faults.send(fault);
    }

    /// OVN's databases, on a cluster with Kube-OVN.
    pub fn kube_ovn(&self) -> Option<&KubeOvn> {
        self.kube_ovn.as_ref()
    }

    /// Its RHEL workers, as Ansible sees them.
    pub fn rhel(&self) -> &RhelHosts {
        &self.rhel
    }

    /// The cluster's cloud, if it is OpenStack.
    pub fn openstack(&self) -> Option<&OpenStack> {
        self.openstack.as_ref()
    }

    /// The mirror and its source, on a disconnected cluster.
    pub fn registries(&self) -> Option<&Registries> {
        self.registries.as_ref()
    }

    /// The cluster's vCenter, if it is on vSphere.
    pub fn vsphere(&self) -> Option<&Vcenter> {
        self.vsphere.as_ref()
    }

    /// The hosted clusters, on a management cluster.
    pub fn hosted(&self) -> Option<&Hosted> {
        self.hosted.as_ref()
    }

    /// The second management cluster, if the shape has one.
    pub fn target(&self) -> Option<&Self> {
        self.target.as_deref()
    }

    /// The events recorded so far.
    pub fn ledger(&self) -> Ledger {
        self.ledger.lock().clone()
    }

    /// Every disruption so far, in order, with those of the hosted clusters and of the second
    /// management cluster.
    pub fn disruptions(&self) -> Vec<Disruption> {
        let mut all = self.store().disruptions.all();
        all.extend(self.target.iter().flat_map(|target| target.disruptions()));
        all.extend(self.hosted.iter().flat_map(Hosted::disruptions));
        all.sort_by_key(|disruption| disruption.at);
        all
    }

    /// Every reboot so far, in order.
    pub fn reboots(&self) -> Vec<Reboot> {
        self.ledger().reboots
    }

    /// The reboot count of each current node.
    pub fn reboot_counts(&self) -> BTreeMap<String, usize> {
        let mut counts: BTreeMap<String, usize> =
            self.store().list(&NODES).iter().map(|n| (name(n).to_owned(), 0)).collect();
        for reboot in self.reboots() {
            *counts.entry(reboot.node).or_default() += 1;
        }
        counts
    }

    /// Each catalog at each minor release, as `opm render` prints it.
    pub fn catalogs(&self) -> &[RenderedCatalog] {
        &self.catalogs
    }

    /// By package: the version of each extension, and of each operator that has succeeded.
    pub fn operator_versions(&self) -> BTreeMap<String, String> {
        running_versions(self.store())
    }

    /// The document that the update service sends for a channel.
    pub fn update_document(&self, channel: &str) -> Value {
        self.graph.lock().document(channel)
    }

    /// Requires this bearer token for the monitoring API under `/prometheus`, which is otherwise
    /// open.
    pub fn require_monitoring_token(&self, token: &str) {
        self.monitoring.state().probe_token = Some(token.to_owned());
    }

    /// Its alerts and silences.
    pub fn monitoring(&self) -> &Monitoring {
        &self.monitoring
    }

    /// The files that clients have left on a node's host, by path.
    pub fn host_files(&self, node: &str) -> BTreeMap<String, Vec<u8>> {
        self.backups.files(node)
    }

    /// Sets where the cluster and its hosted clusters find their update service,
    /// as an administrator would.
    pub fn set_upstream(&self, url: &str) -> Result<(), ApiError> {
        let modify = |change: &dyn Fn(&mut Value)| {
            self.store().modify(&CLUSTERVERSIONS, None, "version", change).map(drop)
        };
        modify(&|version| version["spec"]["upstream"] = json!(url))?;
        for key in self.hosted.iter().flat_map(Hosted::clusters) {
            self.store().modify(&HOSTEDCLUSTERS, Some(&key.namespace), &key.name, |cluster| {
                cluster["spec"]["updateService"] = json!(url);
            })?;
        }
        // As if the address had been set long ago.
        modify(&|version| {
            version["status"]["observedGeneration"] = version["metadata"]["generation"].clone();
        })
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

fn backends(kube_ovn: Option<&KubeOvn>, registries: Option<&Registries>) -> Backends {
    let mut backends = Backends::default();
    if let Some(kube_ovn) = kube_ovn {
        backends.ovn_central = Some(Arc::new(kube_ovn.clone()));
    }
    if let Some(registries) = registries {
        backends.mirror = Some(Arc::new(registries.clone()));
    }
    backends
}

/// A small, healthy management cluster at the release of the first.
fn second_management(first: &ClusterShape) -> ClusterShape {
    ClusterShape {
        seed: first.seed.wrapping_add(1),
        ..ClusterShape::management(first.hosted.clone().unwrap_or_default())
            .with_version(&first.version)
    }
}

/// An established cluster has already retrieved its available updates.
fn retrieve_updates(
    store: &Store,
    shape: &ClusterShape,
    graph: &UpdateGraph,
    registries: Option<&Registries>,
) -> Result<(), ApiError> {
    let mirror = registries.filter(|_| shape.has_update_service());
    let local = mirror.map(|it| it.local_graph(graph));
    let graph = local.as_ref().unwrap_or(graph);
    if store.get(&CLUSTERVERSIONS, None, "version").is_some() {
        let disconnected = shape.disconnected;
        let now = store.clock().now();
        store.modify(&CLUSTERVERSIONS, None, "version", |v| {
            retrieve(v, graph, disconnected, now);
        })?;
    }
    Ok(())
}

/// Backs `exec` with Kube-OVN if the shape has it, otherwise with the machine config daemons.
fn run_containers(
    service: &ApiService,
    store: &Store,
    shape: &ClusterShape,
    backend: Option<Arc<dyn Backend>>,
    daemons: MachineDaemons,
) -> Result<Option<KubeOvn>, ApiError> {
    let installed = shape
        .kube_ovn
        .as_ref()
        .map(|kube_ovn| windlass_sim_ovn_central::install(store, shape, kube_ovn, backend));
    let kube_ovn = installed.transpose()?.map(|(containers, handle)| {
        service.run_containers(containers);
        handle
    });
    if kube_ovn.is_none() {
        service.run_containers(Arc::new(daemons));
    }
    Ok(kube_ovn)
}

/// Serves the update graph from the API server until the returned flag is set.
fn serve_updates(
    service: &ApiService,
    store: &Store,
    graph: &Arc<Mutex<UpdateGraph>>,
    registries: Option<Registries>,
) -> Arc<AtomicBool> {
    let served = Arc::clone(graph);
    let seen = store.clone();
    let updates_apart = Arc::<AtomicBool>::default();
    let elsewhere = Arc::clone(&updates_apart);
    service.serve_updates(move |query| {
        let parameter = |key| query.split('&').find_map(|pair| pair.strip_prefix(key));
        let [channel, architecture] =
            ["channel=", "arch="].map(|key| parameter(key).unwrap_or_default());
        let mirror = registries.as_ref().filter(|_| query.contains(LOCAL_QUERY));
        let upstream = upstream(&seen);
        let is_another = !upstream.is_empty() && !upstream.ends_with(LOCAL_QUERY);
        let is_cut_off = |all: &Registries| all.access(SOURCE) == Access::Unreachable;
        let reachable =
            mirror.is_some() || is_another || !registries.as_ref().is_some_and(is_cut_off);
        (reachable && !elsewhere.load(Ordering::Acquire))
            .then(|| document(&served, mirror, channel, architecture))
    });
    updates_apart
}

/// An update service's response for a channel and architecture: the vendor's, or that of one which
/// scans a mirror.
fn document(
    graph: &Mutex<UpdateGraph>,
    mirror: Option<&Registries>,
    channel: &str,
    architecture: &str,
) -> Value {
    let graph = graph.lock().clone();
    let graph = graph.for_payload(architecture == "multi");
    match mirror {
        Some(mirror) => mirror.local_graph(&graph).document(channel),
        None => graph.document(channel),
    }
}

fn cluster_id(store: &Store) -> String {
    if let Some(version) = store.get(&CLUSTERVERSIONS, None, "version") {
        return text(&version, "/spec/clusterID").to_owned();
    }
    store
        .get(&NAMESPACES, None, "kube-system")
        .map_or(String::new(), |ns| text(&ns, "/metadata/uid").to_owned())
}

/// The cluster's `spec.upstream`.
fn upstream(store: &Store) -> String {
    let version = store.get(&CLUSTERVERSIONS, None, "version");
    version.map_or_else(String::new, |it| text(&it, "/spec/upstream").to_owned())
}
