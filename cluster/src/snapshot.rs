//! The latest state from all watches, and the only input to conditions.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_engine::Timestamp;

use crate::ids::PoolName;
use crate::node_index::{NodeIndex, PoolNodes};
use crate::views::{
    ClusterOperator, ClusterVersion, HistoryState, MachineConfigPool, Node, View as _,
};

/// Objects of one kind by name.
pub type Objects<K> = Arc<BTreeMap<String, Arc<K>>>;

/// A consistent view of the cluster; cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The cluster time at which the snapshot is evaluated.
    pub now: Timestamp,
    /// The ClusterVersion, keyed by name.
    pub versions: Objects<ClusterVersion>,
    pub operators: Objects<ClusterOperator>,
    pub pools: Objects<MachineConfigPool>,
    pub nodes: Objects<Node>,
    /// `None` if no watch maintains the snapshot.
    pub index: Option<Arc<NodeIndex>>,
    /// The start time of each node's drain.
    pub draining_since: Arc<BTreeMap<String, Timestamp>>,
    pub watches: Watches,
}

/// The state of each kind's watch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Watches {
    pub versions: WatchState,
    pub operators: WatchState,
    pub pools: WatchState,
    pub nodes: WatchState,
}

/// The state of one watch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WatchState {
    /// The time of the last event; `None` before the first complete list.
    pub as_of: Option<Timestamp>,
    pub trouble: Option<WatchProblem>,
}

/// Why a watch is failing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchProblem {
    /// By our clock.
    pub since: Timestamp,
    pub error: String,
    pub sort: WatchProblemKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchProblemKind {
    /// The server is unreachable.
    Connection,
    /// The server no longer accepts the login.
    Login,
    /// A permission is missing.
    Permission,
}

/// The state of the connection to the API server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ApiState {
    /// The initial lists are still loading.
    Reading,
    /// The snapshot is current.
    Reachable,
    /// The server is unreachable.
    Lost {
        /// By our clock.
        since: Timestamp,
        error: String,
    },
    /// The server no longer accepts the login.
    LoginEnded {
        /// By our clock.
        since: Timestamp,
        /// What has happened to the login, as a sentence without its subject: `has ended; …`. It
        /// includes the result of reloading the kubeconfig.
        what: String,
    },
    /// A permission is missing.
    Forbidden { error: String },
}

impl Watches {
    fn all(&self) -> [&WatchState; 4] {
        [&self.versions, &self.operators, &self.pools, &self.nodes]
    }

    pub fn all_mut(&mut self) -> [&mut WatchState; 4] {
        [&mut self.versions, &mut self.operators, &mut self.pools, &mut self.nodes]
    }

    fn first(&self, sort: WatchProblemKind) -> Option<&WatchProblem> {
        self.all()
            .into_iter()
            .filter_map(|watch| watch.trouble.as_ref())
            .filter(|t| t.sort == sort)
            .min_by_key(|t| t.since)
    }

    /// When anything was last heard from the cluster.
    pub fn heard_at(&self) -> Option<Timestamp> {
        self.all().into_iter().filter_map(|watch| watch.as_of).max()
    }

    /// The overall API state. One failing watch makes the snapshot untrusted.
    pub fn api(&self) -> ApiState {
        if let Some(trouble) = self.first(WatchProblemKind::Permission) {
            return ApiState::Forbidden { error: trouble.error.clone() };
        }
        if let Some(WatchProblem { since, error, .. }) = self.first(WatchProblemKind::Login) {
            return ApiState::LoginEnded { since: *since, what: error.clone() };
        }
        if let Some(WatchProblem { since, error, .. }) = self.first(WatchProblemKind::Connection) {
            return ApiState::Lost { since: *since, error: error.clone() };
        }
        let complete = self.all().into_iter().all(|watch| watch.as_of.is_some());
        if complete { ApiState::Reachable } else { ApiState::Reading }
    }
}

impl Snapshot {
    pub fn api(&self) -> ApiState {
        self.watches.api()
    }

    pub fn version(&self) -> Option<&ClusterVersion> {
        self.versions.get("version").map(Arc::as_ref)
    }

    pub fn pool(&self, name: &PoolName) -> Option<&MachineConfigPool> {
        self.pools.get(name.as_str()).map(Arc::as_ref)
    }

    /// The release's operators: those that are marked so, or that report the cluster's release.
    /// Other products bring ClusterOperators with versions of their own.
    pub fn release_operators(&self) -> impl Iterator<Item = &ClusterOperator> + Clone {
        // A trimmed copy of a cluster has no marks, and maybe no history.
        let is_trimmed = !self.operators.values().any(|it| it.is_of_release());
        let operators = self.operators.values().map(Arc::as_ref);
        operators.filter(move |operator| match operator.rolled_out() {
            _ if operator.is_of_release() => true,
            Some(version) if is_trimmed => {
                let parts = version.split_once('.');
                parts.is_some_and(|(major, _)| major.parse::<u8>().is_ok())
            }
            Some(version) => self.is_in_use(version),
            None => is_trimmed,
        })
    }

    /// Whether it is the last completed release, or one that has started since. So another
    /// product's operator whose version matches by chance does not hold up the end of a hop.
    fn is_in_use(&self, release: &str) -> bool {
        let Some(version) = self.version() else {
            return false;
        };
        let history = version.status.history.iter();
        let started = history.take_while(|it| it.state == HistoryState::Partial);
        started.chain(version.completed()).any(|it| it.version == release)
    }

    /// The pools that an update of the control plane includes.
    pub fn required_pools(&self) -> impl Iterator<Item = &MachineConfigPool> {
        self.pools.values().map(Arc::as_ref).filter(|pool| pool.is_required_for_upgrade())
    }

    /// The nodes that are not [at rest](Node::is_at_rest), by name. A large cluster has few.
    pub fn restless_nodes(&self) -> impl Iterator<Item = &Node> {
        let nodes: Box<dyn Iterator<Item = &Arc<Node>> + Send> = match self.index.as_deref() {
            Some(index) => Box::new(index.ungrouped()),
            None => Box::new(self.nodes.values()),
        };
        nodes.map(Arc::as_ref).filter(|node| !node.is_at_rest())
    }

    /// The same nodes as [`Snapshot::nodes_of`], without a visit to those that are alike.
    pub fn pool_nodes(&self, pool: &MachineConfigPool) -> PoolNodes<'_> {
        if let Some((index, position)) = self.index.as_deref().zip(self.position_of(pool)) {
            return index.nodes_of(position);
        }
        let is_inside = |node: &&Node| self.home(node).is_some_and(|it| it.name() == pool.name());
        let nodes = self.nodes.values().map(Arc::as_ref);
        PoolNodes { groups: Vec::new(), ungrouped: nodes.filter(is_inside).collect() }
    }

    /// The nodes of a pool, by the machine-config operator's own rule: a control-plane node is in
    /// `master` whatever else selects it, a custom pool wins over `worker`.
    pub fn nodes_of<'a>(&'a self, pool: &'a MachineConfigPool) -> impl Iterator<Item = &'a Node> {
        let homes = self
            .index
            .as_deref()
            .map(NodeIndex::homes)
            .filter(|homes| homes.len() == self.nodes.len());
        let position = self.position_of(pool);
        let is_inside = move |(number, node): &(usize, &Node)| match homes {
            Some(homes) => position.is_some() && homes[*number] == position,
            None => self.home(node).is_some_and(|home| home.name() == pool.name()),
        };
        self.nodes.values().map(Arc::as_ref).enumerate().filter(is_inside).map(|(_, node)| node)
    }

    /// Recomputes pool membership. Needed when labels or selectors change, or nodes or pools come
    /// or go; doing it on every node change would be quadratic.
    pub fn sort_nodes(&mut self) {
        let nodes = self.nodes.values();
        let placed = nodes.map(|node| (node, self.position_of_home(node)));
        self.index = Some(Arc::new(NodeIndex::of(placed)));
    }

    /// Follows a change of one node that needs no [`Snapshot::sort_nodes`].
    pub(crate) fn reindex_node(&mut self, before: &Node, after: &Arc<Node>) {
        let home = self.position_of_home(after);
        if let Some(index) = &mut self.index {
            Arc::make_mut(index).replace(before, after, home);
        }
    }

    fn position_of_home(&self, node: &Node) -> Option<usize> {
        self.position_of(self.home(node)?)
    }

    fn position_of(&self, pool: &MachineConfigPool) -> Option<usize> {
        self.pools.keys().position(|name| name == pool.name())
    }

    fn home(&self, node: &Node) -> Option<&MachineConfigPool> {
        membership(node, self.pools.values().map(Arc::as_ref))
    }
}

/// The pool that a node is in, if any.
pub fn membership<'a>(
    node: &Node,
    pools: impl Iterator<Item = &'a MachineConfigPool> + Clone,
) -> Option<&'a MachineConfigPool> {
    let selecting = pools.filter(|pool| pool.selects(node));
    let named = |name: &str| selecting.clone().find(|pool| pool.name() == name);
    named("master")
        .or_else(|| selecting.clone().find(|pool| pool.name() != "worker"))
        .or_else(|| named("worker"))
}
