//! The controllers of the simulated cluster: small state machines that one task drives, in a fixed
//! order, on virtual time.

pub mod alert_history;
mod applications;
pub mod aro;
pub mod autoscaler;
pub mod budgets;
pub mod busy;
mod capacity;
pub mod certificates;
mod container_states;
pub mod daemons;
pub mod databases;
mod deployments;
pub mod disruptions;
pub mod drains;
mod failing_pods;
pub mod fault_schedule;
pub mod guards;
pub mod host_states;
pub mod hosts;
mod incidents;
pub mod informer;
pub mod jobs;
pub mod ledger;
pub mod machines;
pub mod namespaces;
pub mod node_facts;
mod pod_faults;
pub mod pulls;
pub mod remediation;
pub mod replicas;
pub mod rhel_boot;
mod scheduler;
mod silent_nodes;
mod stateful_sets;
pub mod systems;
pub mod tenants;
pub mod virtual_machines;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use crate::api::ApiService;
use crate::machine_daemon::Units;
use crate::rng::Rng;
use crate::scenario::{FaultLog, WorldFault};
use crate::seams::Backends;
use crate::store::resources::{NAMESPACES, NODES};
use crate::store::{Preconditions, ResourceType, Store};
use crate::world::CLUSTER_AGE;
use crate::world::graph::{UpdateGraph, ordinal, parse};
use crate::world::json::{node_ready, text, time};
use crate::world::network::{Network, is_connected};
use crate::world::shape::{ClusterShape, NetworkPlugin};
use crate::world::signers::ClientCa;
use fault_schedule::FaultSchedule;
use host_states::HostStates;
use informer::{ChangeSet, Informer};
use ledger::Ledger;

/// After this many passes, controllers pause for a second. Only a bug makes them trigger each other
/// for that long.
const MAX_PASSES: u32 = 10_000;

pub trait Controller: Send {
    /// The name that other controllers wake it by.
    fn name(&self) -> &'static str;

    /// Whether any of the changes are relevant to it.
    fn concerns(&self, change_set: &ChangeSet) -> bool;

    /// Moves the cluster toward the desired state; returns when to requeue if nothing changes.
    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>>;
}

/// A controller's context.
pub struct ReconcileContext<'a> {
    pub store: &'a Store,
    pub informer: &'a Informer,
    pub change_set: &'a ChangeSet,
    pub shared: &'a mut WorldState,
    pub now: DateTime<Utc>,
}

/// Controller state outside the store: hardware, faults and the update service.
pub struct WorldState {
    pub api: ApiService,
    pub shape: ClusterShape,
    pub backends: Backends,
    pub graph: UpdateGraph,
    /// Number of changes to the update graph.
    pub graph_changes: usize,
    /// The update service's copy of the graph.
    published: Arc<Mutex<UpdateGraph>>,
    pub faults: FaultSchedule,
    /// The kubelets' client CA bundle.
    pub client_ca: ClientCa,
    pub hosts: HostStates,
    /// The plugin that each node's pods have used since its last boot.
    pub plugins: BTreeMap<String, NetworkPlugin>,
    /// Whether OpenShift SDN and OVN-Kubernetes are both deployed and connected, as in a live
    /// migration.
    pub both_plugins: bool,
    /// Nodes whose pods are scripted to have no network until the next boot.
    stranded: BTreeSet<String>,
    /// What the playbook has installed, by node.
    pub rhel: BTreeMap<String, rhel_boot::RhelPackages>,
    /// The nodes' systemd units.
    pub units: Arc<Units>,
    ledger: Arc<Mutex<Ledger>>,
    pub started: DateTime<Utc>,
    pub accepted: Vec<DateTime<Utc>>,
    /// When the network plugin was switched.
    pub switched: Option<DateTime<Utc>>,
    pub switched_to: Option<NetworkPlugin>,
    wake: BTreeSet<&'static str>,
}

impl WorldState {
    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    /// Changes the published update graph.
    fn republish(&mut self, change: impl Fn(&mut UpdateGraph)) {
        change(&mut self.graph);
        change(&mut self.published.lock());
        self.graph_changes += 1;
        self.wake("cvo");
    }

    /// Schedules a controller for the next pass.
    pub fn wake(&mut self, controller: &'static str) {
        self.wake.insert(controller);
    }
}

impl ReconcileContext<'_> {
    /// Modifies an object if it still exists.
    pub fn modify(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        f: impl FnOnce(&mut Value),
    ) -> Option<Arc<Value>> {
        match self.store.modify(r, ns, name, f) {
            Ok(object) => Some(object),
            Err(error) => {
                tracing::debug!(%error, "a controller's write failed");
                None
            }
        }
    }

    /// Like [`modify`](Self::modify), but `f` gets only the status and the generation. Most reports
    /// change nothing, and then the rest is not copied. Returns the object if it has changed.
    fn report(
        &self,
        r: &ResourceType,
        ns: &str,
        name: &str,
        f: impl FnOnce(&mut Value),
    ) -> Option<Arc<Value>> {
        let object = self.store.get(r, Some(ns), name)?;
        let mut part = Value::Null;
        part["metadata"]["generation"] = object["metadata"]["generation"].clone();
        part["status"] = object["status"].clone();
        f(&mut part);
        if part["status"] == object["status"] {
            return None;
        }
        self.modify(r, Some(ns), name, |it| it["status"] = part["status"].take())
    }

    /// Creates an object unless it already exists.
    pub fn create(&self, r: &ResourceType, object: Value) -> Option<Arc<Value>> {
        match self.store.create(r, object) {
            Ok(object) => Some(object),
            Err(error) => {
                tracing::debug!(%error, "a controller's object was not created");
                None
            }
        }
    }

    /// Deletes an object if it still exists.
    pub fn delete(&self, r: &ResourceType, ns: Option<&str>, name: &str) {
        if let Err(error) = self.store.delete(r, ns, name, &Preconditions::default()) {
            tracing::debug!(%error, "a controller's object was not deleted");
        }
    }

    /// The default plugin. After a failed conversion, the status still names the old one.
    pub fn deployed_plugin(&self) -> NetworkPlugin {
        match self.shared.switched_to {
            Some(plugin) => plugin,
            None => Network::read(self.store).running,
        }
    }

    /// Whether a pod starting on a node gets a network. False if the node still runs the old
    /// plugin.
    fn finds_network(&self, node: &str, pod: &Value) -> bool {
        self.shared.switched.is_none() || !is_connected(pod) || self.has_pod_network(node)
    }

    /// After a switch: whether the node runs a plugin that is deployed.
    fn has_pod_network(&self, node: &str) -> bool {
        let running = self.deployed_plugin();
        !self.shared.stranded.contains(node)
            && self
                .shared
                .plugins
                .get(node)
                .is_none_or(|plugin| self.shared.both_plugins || *plugin == running)
    }

    pub fn in_seconds(&self, seconds: u64) -> DateTime<Utc> {
        self.now + TimeDelta::seconds(i64::try_from(seconds).unwrap_or(i64::MAX / 1_000_000))
    }
}

/// Whether two states are of one object with one spec. A client may write in the middle of a pass.
fn has_same_spec(one: &Value, other: &Value) -> bool {
    let same = |field| one["metadata"][field] == other["metadata"][field];
    same("uid") && same("generation")
}

/// The earlier of two times; `None` means never.
pub fn earlier(a: Option<DateTime<Utc>>, b: Option<DateTime<Utc>>) -> Option<DateTime<Utc>> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (a, b) => a.or(b),
    }
}

/// All controllers and their shared state.
pub struct Controllers {
    store: Store,
    informer: Informer,
    shared: WorldState,
    slots: Vec<ControllerSlot>,
    /// Faults injected in addition to the initial script.
    more_faults: mpsc::UnboundedReceiver<WorldFault>,
}

/// The cluster's initial CA bundle.
fn client_ca(store: &Store, shape: &ClusterShape) -> ClientCa {
    let built = store
        .get(&NAMESPACES, None, "kube-system")
        .and_then(|ns| time(&ns, "/metadata/creationTimestamp"));
    let installed = built.unwrap_or_else(|| store.clock().now() - CLUSTER_AGE);
    ClientCa::grown(
        installed,
        shape.signer_days,
        ordinal(&parse(&shape.version)),
        installed + CLUSTER_AGE,
    )
}

struct ControllerSlot {
    controller: Box<dyn Controller>,
    due: Option<DateTime<Utc>>,
}

/// The faults that the controllers inject.
pub struct FaultSource {
    pub script: Vec<WorldFault>,
    /// Those that are added while the cluster runs.
    pub later: mpsc::UnboundedReceiver<WorldFault>,
    pub log: FaultLog,
}

impl Controllers {
    /// Reads an already populated store. The controllers are added afterwards.
    pub fn new(
        api: ApiService,
        shape: ClusterShape,
        published: Arc<Mutex<UpdateGraph>>,
        faults: FaultSource,
        ledger: Arc<Mutex<Ledger>>,
        backends: Backends,
        units: Arc<Units>,
    ) -> Self {
        let store = api.store().clone();
        let graph = published.lock().clone();
        let started = store.clock().now();
        let informer = Informer::new(&store);
        let hosts = HostStates::all_up(informer.nodes.keys().cloned());
        let plugins = informer.nodes.keys().map(|name| (name.clone(), shape.network)).collect();
        let shared = WorldState {
            client_ca: client_ca(&store, &shape),
            api,
            shape,
            backends,
            graph,
            graph_changes: 0,
            published,
            faults: FaultSchedule::new(faults.script, faults.log),
            hosts,
            plugins,
            both_plugins: false,
            stranded: BTreeSet::new(),
            rhel: BTreeMap::new(),
            units,
            ledger,
            started,
            accepted: vec![],
            switched: None,
            switched_to: None,
            wake: BTreeSet::new(),
        };
        Self { store, informer, shared, slots: vec![], more_faults: faults.later }
    }

    /// Appends controllers, each of which runs once at startup.
    pub fn add(&mut self, controllers: Vec<Box<dyn Controller>>) {
        let due = Some(self.shared.started);
        for controller in controllers {
            self.slots.push(ControllerSlot { controller, due });
        }
    }

    /// Appends a controller that first runs when it is woken or a change concerns it.
    pub fn add_idle(&mut self, controller: Box<dyn Controller>) {
        self.slots.push(ControllerSlot { controller, due: None });
    }

    /// Only the controllers that keep workloads running, for a cluster whose nodes are managed
    /// from outside.
    pub fn for_workloads(api: ApiService, seed: u64) -> Self {
        let rng = Rng::new(seed).fork("workloads");
        let faults = FaultSource {
            script: vec![],
            later: mpsc::unbounded_channel().1,
            log: FaultLog::default(),
        };
        let shape = ClusterShape::default();
        let mut all = Self::new(
            api,
            shape,
            Arc::default(),
            faults,
            Arc::default(),
            Backends::default(),
            Arc::default(),
        );
        all.add(vec![
            Box::new(hosts::Kubelets::new(rng.fork("kubelets"))),
            Box::new(replicas::ReplicaSetController::new(rng.fork("replicas"))),
            Box::new(budgets::BudgetController::default()),
            Box::new(namespaces::Namespaces::default()),
        ]);
        all
    }

    /// Starts the controllers, and the part of the kubelets that ends pods.
    pub fn spawn(self) -> [AbortHandle; 2] {
        let store = self.store.clone();
        let end_pods = async move { store.end_pods(is_held).await };
        [tokio::spawn(self.run()).abort_handle(), tokio::spawn(end_pods).abort_handle()]
    }

    async fn run(mut self) {
        let mut changes = self.store.changes();
        let clock = self.store.clock().clone();
        let units = Arc::clone(&self.shared.units);
        let mut first_change = self.shared.api.first_change();
        loop {
            changes.borrow_and_update();
            let due = self.settle();
            let timer = async {
                match due {
                    Some(at) => clock.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = timer => {}
                () = units.changed.notified() => self.shared.wake.extend(["kubelets", "power"]),
                alive = changes.changed() => if alive.is_err() { return },
                Ok(()) = first_change.changed() => self.shared.wake("disruptions"),
                Some(fault) = self.more_faults.recv() => {
                    self.shared.faults.add(fault);
                    self.shared.wake("disruptions");
                }
            }
        }
    }

    /// Runs controllers until all are idle; returns when the next one is due.
    fn settle(&mut self) -> Option<DateTime<Utc>> {
        let mut change_set = self.catch_up();
        for _ in 0..MAX_PASSES {
            let now = self.store.clock().now();
            let wake = std::mem::take(&mut self.shared.wake);
            let mut ran = false;
            for slot in &mut self.slots {
                let due = slot.due.is_some_and(|at| at <= now);
                if !due
                    && !wake.contains(slot.controller.name())
                    && !slot.controller.concerns(&change_set)
                {
                    continue;
                }
                ran = true;
                let mut cx = ReconcileContext {
                    store: &self.store,
                    informer: &self.informer,
                    change_set: &change_set,
                    shared: &mut self.shared,
                    now,
                };
                slot.due = slot.controller.reconcile(&mut cx);
            }
            change_set = self.catch_up();
            if !ran && change_set.is_empty() {
                return self.slots.iter().fold(None, |next, slot| earlier(next, slot.due));
            }
        }
        tracing::error!("controllers keep triggering each other");
        Some(self.store.clock().now() + TimeDelta::seconds(1))
    }

    fn catch_up(&mut self) -> ChangeSet {
        let digest = Arc::clone(&self.shared.ledger);
        let now = self.store.clock().now();
        self.informer.catch_up(&self.store, |change| {
            digest.lock().note(change, now);
        })
    }
}

/// Whether a pod's termination is blocked by an unresponsive kubelet.
fn is_held(store: &Store, pod: &Value) -> bool {
    let node = text(pod, "/spec/nodeName");
    store.reach.outage(node).is_some()
        || store.get(&NODES, None, node).is_some_and(|n| !node_ready(&n))
}
