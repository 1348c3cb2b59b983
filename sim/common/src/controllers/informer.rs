//! The controllers' cache of nodes and pods, updated from the store's changes to avoid scans.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::capacity::{Amount, NodeLoad};
use super::node_facts::NodeFacts;
use crate::store::resources::{NODES, PINNEDIMAGESETS, PODS};
use crate::store::{ChangeKind, ResourceType, Store, StoreChange};
use crate::world::json::{condition_is, has_annotation, meta, name, namespace, text};
use crate::world::placement::is_windows;

/// Number of changes read from the store per batch.
const BATCH: usize = 1_000;

/// Namespace and name of a pod.
pub type PodKey = (String, String);

/// The pod fields that controllers use.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct CachedPod {
    pub object: Arc<Value>,
    pub node: String,
    /// Kind and name of its controller.
    pub(super) owner: Option<(String, String)>,
    pub ready: bool,
    pub terminating: bool,
    /// Such a pod takes no room on its node, and does not count for its controller.
    pub(super) has_failed: bool,
    /// A static pod, which only its kubelet can stop.
    pub(super) is_static: bool,
    /// Resource requests.
    pub(super) requests: Amount,
}

impl CachedPod {
    fn read(object: &Arc<Value>) -> Self {
        let owner = meta(object, "ownerReferences").get(0);
        Self {
            object: object.clone(),
            node: text(object, "/spec/nodeName").to_owned(),
            owner: owner.map(|o| (text(o, "/kind").to_owned(), text(o, "/name").to_owned())),
            ready: condition_is(object, "Ready", "True"),
            terminating: meta(object, "deletionTimestamp").is_string(),
            has_failed: text(object, "/status/phase") == "Failed",
            is_static: has_annotation(object, "kubernetes.io/config.mirror"),
            requests: Amount::requested(object),
        }
    }

    pub(super) fn is_owned_by(&self, r: &ResourceType) -> bool {
        self.owner.as_ref().is_some_and(|(kind, _)| kind == r.kind)
    }

    /// Whether a drain has to wait until it is gone.
    pub fn evictable(&self) -> bool {
        !self.is_static && self.owner.as_ref().is_none_or(|(kind, _)| kind != "DaemonSet")
    }
}

/// Changes since the last pass.
#[derive(Debug, Default)]
pub struct ChangeSet {
    tables: BTreeMap<(&'static str, &'static str), BTreeSet<PodKey>>,
    /// Nodes added, changed or removed.
    pub nodes: BTreeSet<String>,
    /// Pods added, changed or removed.
    pub pods: BTreeSet<PodKey>,
    /// Replica sets whose pods changed: namespace and name.
    pub(super) owners: BTreeSet<PodKey>,
}

impl ChangeSet {
    /// Whether an object of this resource changed.
    pub fn of(&self, r: &ResourceType) -> bool {
        self.tables.contains_key(&(r.group, r.plural))
    }

    /// Namespace and name of the objects of this resource that changed.
    pub fn keys(&self, r: &ResourceType) -> impl Iterator<Item = &PodKey> {
        self.tables.get(&(r.group, r.plural)).into_iter().flatten()
    }

    fn add(&mut self, r: &ResourceType, object: &Value) {
        self.tables.entry((r.group, r.plural)).or_default().insert(key(object));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }
}

/// All nodes and pods.
#[derive(Debug, Default)]
pub struct Informer {
    revision: u64,
    pub nodes: BTreeMap<String, Arc<Value>>,
    /// Parsed facts for each node.
    pub facts: BTreeMap<String, Arc<NodeFacts>>,
    /// The configs that the facts have named.
    configs: BTreeSet<Arc<str>>,
    /// The control-plane nodes.
    pub masters: BTreeSet<String>,
    /// The names of the nodes that are not ready.
    pub unready: BTreeSet<String>,
    /// The names of the RHEL nodes.
    pub rhel: BTreeSet<String>,
    /// The names of the nodes, by the minor version of their kubelet. No set is empty.
    pub kubelets: BTreeMap<u64, BTreeSet<String>>,
    pods: BTreeMap<PodKey, CachedPod>,
    by_node: BTreeMap<String, BTreeSet<PodKey>>,
    /// Has an entry for each node, and for each other name that a pod is bound to.
    loads: BTreeMap<String, NodeLoad>,
    by_owner: BTreeMap<PodKey, BTreeSet<PodKey>>,
}

impl Informer {
    /// Caches the store's current contents.
    pub(super) fn new(store: &Store) -> Self {
        let mut informer = Self::default();
        informer.rebuild(store, &mut ChangeSet::default());
        informer
    }

    /// Applies pending changes and passes each to `see`.
    pub(super) fn catch_up(
        &mut self,
        store: &Store,
        mut see: impl FnMut(&StoreChange),
    ) -> ChangeSet {
        let mut change_set = ChangeSet::default();
        loop {
            let Ok(changes) = store.changes_since(self.revision, BATCH) else {
                self.rebuild(store, &mut change_set);
                return change_set;
            };
            let Some(last) = changes.last() else {
                return change_set;
            };
            self.revision = last.revision;
            for change in &changes {
                see(change);
                self.take(change, &mut change_set);
            }
        }
    }

    /// The nodes that are not ready, among those that run the platform's DaemonSets.
    pub fn unready_nodes(&self) -> impl Iterator<Item = &Arc<Value>> {
        self.unready.iter().filter_map(|name| self.nodes.get(name)).filter(|node| !is_windows(node))
    }

    pub fn pods_on(&self, node: &str) -> impl Iterator<Item = (&PodKey, &CachedPod)> {
        self.pick(self.by_node.get(node))
    }

    /// Every node with its load, in one pass over both.
    pub(super) fn loaded_nodes(&self) -> impl Iterator<Item = (&String, &Value, NodeLoad)> {
        let mut loads = self.loads.iter();
        self.nodes.iter().map(move |(name, node)| {
            let load = loads.find(|(loaded, _)| *loaded == name);
            (name, &**node, load.map_or_default(|(_, load)| *load))
        })
    }

    /// The pods of a replica set.
    pub(super) fn pods_of(&self, owner: &PodKey) -> impl Iterator<Item = (&PodKey, &CachedPod)> {
        self.pick(self.by_owner.get(owner))
    }

    pub fn pods_in(&self, namespace: &str) -> impl Iterator<Item = (&PodKey, &CachedPod)> {
        let from = (namespace.to_owned(), String::new());
        self.pods.range(from..).take_while(move |(key, _)| key.0 == namespace)
    }

    pub(super) fn all_pods(&self) -> impl Iterator<Item = (&PodKey, &CachedPod)> {
        self.pods.iter()
    }

    pub fn pod(&self, key: &PodKey) -> Option<&CachedPod> {
        self.pods.get(key)
    }

    fn pick<'a>(
        &'a self,
        keys: Option<&'a BTreeSet<PodKey>>,
    ) -> impl Iterator<Item = (&'a PodKey, &'a CachedPod)> {
        keys.into_iter().flatten().filter_map(|key| self.pods.get_key_value(key))
    }

    fn rebuild(&mut self, store: &Store, change_set: &mut ChangeSet) {
        // The lists won't name what was removed. Only for nodes and pods can the cache tell.
        change_set.nodes.extend(self.nodes.keys().cloned());
        let pods: Vec<PodKey> = self.pods.keys().cloned().collect();
        for key in &pods {
            self.drop_pod(key, change_set);
        }
        // Read the revision first: changes made during listing are replayed, which is harmless.
        *self = Self { revision: store.revision(), ..Self::default() };
        for r in crate::store::resources::every().chain([&PINNEDIMAGESETS]) {
            for object in store.list(r) {
                change_set.add(r, &object);
            }
        }
        for node in store.list(&NODES) {
            change_set.nodes.insert(name(&node).to_owned());
            self.put_node(node);
        }
        for pod in store.list(&PODS) {
            self.put_pod(&pod, change_set);
        }
    }

    fn take(&mut self, change: &StoreChange, change_set: &mut ChangeSet) {
        change_set.add(&change.resource, &change.object);
        let gone = change.kind == ChangeKind::Deleted;
        if change.resource == NODES {
            let node = name(&change.object).to_owned();
            change_set.nodes.insert(node.clone());
            if gone {
                self.nodes.remove(&node);
                self.drop_facts(&node);
            } else {
                self.put_node(change.object.clone());
            }
        } else if change.resource == PODS {
            self.drop_pod(&key(&change.object), change_set);
            if !gone {
                self.put_pod(&change.object, change_set);
            }
        }
    }

    fn put_node(&mut self, object: Arc<Value>) {
        let mut facts = NodeFacts::read(&object);
        facts.share_configs(&mut self.configs);
        let name = facts.name.clone();
        self.drop_facts(&name);
        let kubelet = facts.kubelet.map(|it| self.kubelets.entry(it).or_default());
        let sets = [
            facts.is_master.then_some(&mut self.masters),
            (!facts.ready).then_some(&mut self.unready),
            facts.is_rhel.then_some(&mut self.rhel),
            kubelet,
        ];
        for set in sets.into_iter().flatten() {
            set.insert(name.clone());
        }
        self.loads.entry(name.clone()).or_default();
        self.facts.insert(name.clone(), Arc::new(facts));
        self.nodes.insert(name, object);
    }

    fn drop_facts(&mut self, node: &str) {
        self.facts.remove(node);
        self.masters.remove(node);
        self.unready.remove(node);
        self.rhel.remove(node);
        self.kubelets.retain(|_, nodes| {
            nodes.remove(node);
            !nodes.is_empty()
        });
    }

    fn put_pod(&mut self, object: &Arc<Value>, change_set: &mut ChangeSet) {
        let key = key(object);
        let pod = CachedPod::read(object);
        self.by_node.entry(pod.node.clone()).or_default().insert(key.clone());
        let load = self.loads.entry(pod.node.clone()).or_default();
        if !pod.has_failed {
            load.add(pod.requests);
        }
        if let Some((_, owner)) = &pod.owner {
            let owner = (key.0.clone(), owner.clone());
            change_set.owners.insert(owner.clone());
            self.by_owner.entry(owner).or_default().insert(key.clone());
        }
        change_set.pods.insert(key.clone());
        self.pods.insert(key, pod);
    }

    fn drop_pod(&mut self, key: &PodKey, change_set: &mut ChangeSet) {
        change_set.pods.insert(key.clone());
        let Some(pod) = self.pods.remove(key) else {
            return;
        };
        if let Some(keys) = self.by_node.get_mut(&pod.node) {
            keys.remove(key);
        }
        if let Some(load) = self.loads.get_mut(&pod.node).filter(|_| !pod.has_failed) {
            load.remove(pod.requests);
        }
        if let Some((_, owner)) = pod.owner {
            let owner = (key.0.clone(), owner);
            if let Some(keys) = self.by_owner.get_mut(&owner) {
                keys.remove(key);
            }
            change_set.owners.insert(owner);
        }
    }
}

fn key(object: &Value) -> PodKey {
    (namespace(object).to_owned(), name(object).to_owned())
}
