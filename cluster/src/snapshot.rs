//! What the watches last said, all of it at once: conditions judge this and nothing else.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_engine::Timestamp;

use crate::ids::PoolName;
use crate::views::{ClusterOperator, ClusterVersion, MachineConfigPool, Node, View as _};

/// Objects of one kind by name.
pub type Objects<K> = Arc<BTreeMap<String, Arc<K>>>;

/// A consistent picture of the cluster; cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The cluster's time at which the picture is judged.
    pub now: Timestamp,
    /// The ClusterVersion, under its name.
    pub versions: Objects<ClusterVersion>,
    /// The cluster operators.
    pub operators: Objects<ClusterOperator>,
    /// The machine config pools.
    pub pools: Objects<MachineConfigPool>,
    /// The nodes.
    pub nodes: Objects<Node>,
    /// The pool of each node, in the order of `nodes`; none in a picture that no watch keeps.
    pub homes: Option<Arc<[Option<String>]>>,
    /// Since when each node that is being drained is.
    pub draining_since: Arc<BTreeMap<String, Timestamp>>,
    /// How each kind's watch is doing.
    pub watches: Watches,
}

/// How the watches are doing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Watches {
    /// ClusterVersion.
    pub versions: WatchState,
    /// Cluster operators.
    pub operators: WatchState,
    /// Machine config pools.
    pub pools: WatchState,
    /// Nodes.
    pub nodes: WatchState,
}

/// How one watch is doing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WatchState {
    /// When it last brought something; none before the first whole list.
    pub as_of: Option<Timestamp>,
    /// What keeps it from following the cluster.
    pub trouble: Option<WatchProblem>,
}

/// What keeps a watch from following the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchProblem {
    /// Since when, by our clock.
    pub since: Timestamp,
    /// What went wrong.
    pub error: String,
    /// What sort of thing it is.
    pub sort: WatchProblemKind,
}

/// What sort of trouble a watch has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchProblemKind {
    /// The server is away.
    Connection,
    /// The server no longer accepts the login.
    Login,
    /// A permission is missing.
    Permission,
}

/// Whether the API server can be followed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ApiState {
    /// The first lists are not there yet.
    Reading,
    /// The picture follows the cluster.
    Reachable,
    /// The server is away.
    Lost {
        /// Since when, by our clock.
        since: Timestamp,
        /// What went wrong.
        error: String,
    },
    /// The server no longer accepts the login.
    LoginEnded {
        /// Since when, by our clock.
        since: Timestamp,
        /// What went wrong, and what reading the kubeconfig again brought.
        error: String,
    },
    /// A permission is missing.
    Forbidden {
        /// Which.
        error: String,
    },
}

impl Watches {
    fn all(&self) -> [&WatchState; 4] {
        [&self.versions, &self.operators, &self.pools, &self.nodes]
    }

    pub fn all_mut(&mut self) -> [&mut WatchState; 4] {
        [&mut self.versions, &mut self.operators, &mut self.pools, &mut self.nodes]
    }

    fn first(&self, sort: WatchProblemKind) -> Option<&WatchProblem> {
        self.all().into_iter().filter_map(|watch| watch.trouble.as_ref()).filter(|t| t.sort == sort).min_by_key(|t| t.since)
    }

    /// Whether the API server can be followed: one watch that can't is enough to distrust the picture.
    pub fn api(&self) -> ApiState {
        if let Some(trouble) = self.first(WatchProblemKind::Permission) {
            return ApiState::Forbidden { error: trouble.error.clone() };
        }
        if let Some(WatchProblem { since, error, .. }) = self.first(WatchProblemKind::Login) {
            return ApiState::LoginEnded { since: *since, error: error.clone() };
        }
        if let Some(WatchProblem { since, error, .. }) = self.first(WatchProblemKind::Connection) {
            return ApiState::Lost { since: *since, error: error.clone() };
        }
        let complete = self.all().into_iter().all(|watch| watch.as_of.is_some());
        if complete { ApiState::Reachable } else { ApiState::Reading }
    }
}

impl Snapshot {
    /// Whether the API server can be followed.
    pub fn api(&self) -> ApiState {
        self.watches.api()
    }

    /// The ClusterVersion.
    pub fn version(&self) -> Option<&ClusterVersion> {
        self.versions.get("version").map(Arc::as_ref)
    }

    /// A pool by name.
    pub fn pool(&self, name: &PoolName) -> Option<&MachineConfigPool> {
        self.pools.get(name.as_str()).map(Arc::as_ref)
    }

    /// The operators that are part of the release. Where none names its owner, as in a trimmed copy of a cluster, all are.
    pub fn release_operators(&self) -> impl Iterator<Item = &ClusterOperator> + Clone {
        let owned = self.operators.values().any(|operator| operator.is_of_release());
        self.operators.values().map(Arc::as_ref).filter(move |operator| !owned || operator.is_of_release())
    }

    /// The pools that an update of the control plane includes.
    pub fn required_pools(&self) -> impl Iterator<Item = &MachineConfigPool> {
        self.pools.values().map(Arc::as_ref).filter(|pool| pool.is_required_for_upgrade())
    }

    /// The nodes of a pool, by the machine-config operator's own rule: a control-plane node is in `master` whatever
    /// else selects it, a custom pool wins over `worker`.
    pub fn nodes_of<'a>(&'a self, pool: &'a MachineConfigPool) -> impl Iterator<Item = &'a Node> {
        let homes = self.homes.as_deref().filter(|homes| homes.len() == self.nodes.len());
        let is_inside = move |(number, node): &(usize, &Node)| match homes {
            Some(homes) => homes[*number].as_deref() == Some(pool.name()),
            None => self.home(node).is_some_and(|home| home.name() == pool.name()),
        };
        self.nodes.values().map(Arc::as_ref).enumerate().filter(is_inside).map(|(_, node)| node)
    }

    /// Works out which pool each node is in. Due when a label or a selector changed, or a node or a pool came or went: to ask for
    /// each change of a node would take the square of their number.
    pub fn sort_nodes(&mut self) {
        let homes = self.nodes.values().map(|node| self.home(node).map(|pool| pool.name().to_owned()));
        self.homes = Some(homes.collect());
    }

    fn home(&self, node: &Node) -> Option<&MachineConfigPool> {
        membership(node, self.pools.values().map(Arc::as_ref))
    }
}

/// The pool that a node is in, if any.
pub fn membership<'a>(node: &Node, pools: impl Iterator<Item = &'a MachineConfigPool> + Clone) -> Option<&'a MachineConfigPool> {
    let selecting = pools.filter(|pool| pool.selects(node));
    let named = |name: &str| selecting.clone().find(|pool| pool.name() == name);
    named("master").or_else(|| selecting.clone().find(|pool| pool.name() != "worker")).or_else(|| named("worker"))
}
