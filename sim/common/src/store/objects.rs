//! Object storage and its single write path.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::log::{ChangeLog, Compacted};
use super::meta::{
    begin_status, bump_generation, clear_server_owned, keep_server_owned, may_vanish, metadata,
    spec_differs, stops_at,
};
use super::texts::ObjectTexts;
use super::{ApiError, ChangeKind, ResourceType, StoreChange, resources};
use crate::clock::{SimClock, rfc3339};
use crate::disruption::{Cause, Disruption, DisruptionLog, Kind};
use crate::reach::NodeReach;
use crate::rng::Rng;

/// By default, at most this many changes are kept for resuming watches.
const DEFAULT_HISTORY: usize = 10_000;

/// All objects of the cluster; clones share them.
#[derive(Clone, Debug)]
pub struct Store {
    inner: Arc<Mutex<StoreState>>,
    clock: SimClock,
    newest: Arc<watch::Sender<u64>>,
    pub disruptions: DisruptionLog,
    pub reach: NodeReach,
    pub(crate) texts: Arc<ObjectTexts>,
    pub(crate) metadata_texts: Arc<ObjectTexts>,
}

#[derive(Debug)]
pub(super) struct StoreState {
    tables: HashMap<(&'static str, &'static str), BTreeMap<Key, Arc<Value>>>,
    log: ChangeLog,
    rng: Rng,
    /// When each pod with a deletionTimestamp has stopped, so that termination needs no search.
    pub(super) terminating: BTreeMap<Key, DateTime<Utc>>,
    /// Set by [`Store::delegate_pods`].
    pub(super) wanted_evictions: Option<BTreeSet<Key>>,
    /// The pods of each node.
    pods_on: HashMap<String, BTreeSet<Key>>,
    /// Number of objects returned to readers.
    read: u64,
    served: Arc<[&'static ResourceType]>,
    admission: Option<Admission>,
}

/// Defaults and validates a client's write: the resource, the stored object and the new one.
pub type Admission = fn(&ResourceType, Option<&Value>, &mut Value) -> Result<(), ApiError>;

/// Namespace (empty for cluster-scoped objects) and name.
pub(super) type Key = (String, String);

/// An indexed selection from a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexFilter<'a> {
    /// All objects in a namespace or the cluster.
    All(Option<&'a str>),
    /// The object with this name.
    Named(Option<&'a str>, &'a str),
    /// The pods of this node, in a namespace or in all.
    OnNode(Option<&'a str>, &'a str),
}

/// Preconditions for a write or deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preconditions {
    /// The object must have this uid.
    pub uid: Option<String>,
    /// The object must be at this resourceVersion.
    pub resource_version: Option<String>,
}

/// Delete options.
#[derive(Clone, Debug, Default)]
pub struct Removal {
    pub preconditions: Preconditions,
    /// The grace period; defaults to the pod's own.
    pub grace_seconds: Option<i64>,
    /// Validate only.
    pub dry_run: bool,
}

/// Write options.
#[derive(Clone, Copy, Debug)]
pub struct Edit {
    /// Which part of the object the writer may change.
    pub scope: Scope,
    /// Validate only.
    pub dry_run: bool,
}

/// Which part of an object a writer may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All but the status, where that is a subresource.
    Main,
    /// Only the status.
    Status,
    /// Everything; for the simulated controllers.
    Whole,
}

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    Created,
    Changed,
    /// The write was a no-op.
    Unchanged,
    /// The write removed the last finalizer of a terminating object.
    Removed,
}

/// The result of a deletion.
#[derive(Clone, Debug)]
pub enum Deleted {
    /// The object is gone; this was its last state.
    Gone(Arc<Value>),
    /// The object has a deletionTimestamp and waits for its finalizers or its grace period.
    Terminating(Arc<Value>),
}

impl Deleted {
    /// The object as the deletion left it.
    pub fn object(&self) -> &Arc<Value> {
        match self {
            Self::Gone(object) | Self::Terminating(object) => object,
        }
    }
}

impl Preconditions {
    /// Fails if `object` does not meet the preconditions.
    pub fn check(&self, r: &ResourceType, name: &str, object: &Value) -> Result<(), ApiError> {
        let meta = &object["metadata"];
        if let Some(uid) = self.uid.as_deref().filter(|uid| meta["uid"] != **uid) {
            let have = meta["uid"].as_str().unwrap_or_default();
            let why = format!(
                "Precondition failed: UID in precondition: {uid}, UID in object meta: {have}"
            );
            return Err(ApiError::conflict(r, name, &why));
        }
        if let Some(version) =
            self.resource_version.as_deref().filter(|v| meta["resourceVersion"] != **v)
        {
            let have = meta["resourceVersion"].as_str().unwrap_or_default();
            let why = format!(
                "Precondition failed: ResourceVersion in precondition: {version}, ResourceVersion \
                 in object meta: {have}"
            );
            return Err(ApiError::conflict(r, name, &why));
        }
        Ok(())
    }
}

/// Makes an object from its stored state. Boxed, so that the write path is compiled once and not
/// for each caller.
type Rewrite<'a> = Box<dyn FnOnce(Option<&Value>) -> Result<Value, ApiError> + 'a>;

impl Store {
    /// An empty store; uids and generated names depend on the seed.
    pub fn new(clock: SimClock, seed: u64) -> Self {
        let log = ChangeLog::new(DEFAULT_HISTORY);
        let newest = Arc::new(watch::Sender::new(log.revision()));
        let rng = Rng::new(seed).fork("store");
        let inner = StoreState {
            tables: HashMap::new(),
            log,
            rng,
            terminating: BTreeMap::new(),
            wanted_evictions: None,
            pods_on: HashMap::new(),
            read: 0,
            served: resources::ALL.into(),
            admission: None,
        };
        Self {
            inner: Arc::new(Mutex::new(inner)),
            clock,
            newest,
            disruptions: DisruptionLog::default(),
            reach: NodeReach::default(),
            texts: Arc::default(),
            metadata_texts: Arc::default(),
        }
    }

    /// Records a disruption of this cluster that begins now.
    pub fn note_disruption(&self, kind: Kind, node: &str, pool: &str, cause: Cause) {
        self.disruptions.push(Disruption {
            at: self.clock.now(),
            chosen: None,
            hosted: None,
            kind,
            node: node.to_owned(),
            pool: pool.to_owned(),
            cause,
        });
    }

    /// The clock that stamps the objects.
    pub fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// The resources that its API server offers.
    pub fn served(&self) -> Arc<[&'static ResourceType]> {
        Arc::clone(&self.lock().served)
    }

    /// Like [`Store::served`], one by one.
    pub fn resources(&self) -> impl Iterator<Item = &'static ResourceType> + use<> {
        self.served().to_vec().into_iter()
    }

    /// Offers these resources instead of [`resources::ALL`].
    pub fn serve(&self, served: impl Iterator<Item = &'static ResourceType>) {
        self.lock().served = served.collect();
    }

    /// Offers these resources too.
    pub fn serve_also(&self, more: &[&'static ResourceType]) {
        let mut inner = self.lock();
        let new = more.iter().filter(|r| !inner.served.contains(*r));
        inner.served = inner.served.iter().chain(new).copied().collect();
    }

    pub fn set_admission(&self, admission: Admission) {
        self.lock().admission = Some(admission);
    }

    pub fn get(&self, r: &ResourceType, ns: Option<&str>, name: &str) -> Option<Arc<Value>> {
        let mut inner = self.lock();
        inner.read += 1;
        inner.object(r, &key(ns, name)).cloned()
    }

    /// All objects of a resource, by namespace and name.
    pub fn list(&self, r: &ResourceType) -> Vec<Arc<Value>> {
        self.among(r, IndexFilter::All(None)).1
    }

    /// All objects of a resource in a namespace, by name.
    pub fn list_in(&self, r: &ResourceType, ns: &str) -> Vec<Arc<Value>> {
        self.among(r, IndexFilter::All(Some(ns))).1
    }

    /// The selected objects, sorted by namespace and name, and the latest resourceVersion.
    pub fn among(&self, r: &ResourceType, which: IndexFilter<'_>) -> (u64, Vec<Arc<Value>>) {
        let mut inner = self.lock();
        let found: Vec<Arc<Value>> = match which {
            IndexFilter::All(ns) => inner.in_namespace(r, ns).cloned().collect(),
            IndexFilter::Named(ns, name) => {
                inner.object(r, &key(ns, name)).cloned().into_iter().collect()
            }
            IndexFilter::OnNode(ns, node) => {
                let keys = inner
                    .pods_on
                    .get(node)
                    .into_iter()
                    .flatten()
                    .filter(|key| ns.is_none_or(|ns| key.0 == ns));
                keys.filter_map(|key| inner.object(r, key)).cloned().collect()
            }
        };
        inner.read += found.len() as u64;
        (inner.log.revision(), found)
    }

    /// Up to `count` objects of all namespaces that follow a key, with the resourceVersion and the
    /// number of all objects. `None` if the store has changed since `at`.
    pub(crate) fn page(
        &self,
        r: &ResourceType,
        at: Option<u64>,
        after: Option<&(String, String)>,
        count: usize,
    ) -> Option<(u64, Vec<Arc<Value>>, usize)> {
        let mut inner = self.lock();
        let revision = inner.log.revision();
        if at.is_some_and(|at| at < revision) {
            return None;
        }
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let table = inner.table(r)?;
        let rest = table.range::<Key, _>((start, Bound::Unbounded));
        let found: Vec<_> = rest.take(count).map(|it| it.1.clone()).collect();
        let total = table.len();
        inner.read += found.len() as u64;
        Some((revision, found, total))
    }

    /// Objects returned to readers so far: a machine-independent measure of simulation cost.
    pub fn objects_read(&self) -> u64 {
        self.lock().read
    }

    /// Stores a new object as a controller would, status included; fills in server-owned fields.
    pub fn create(&self, r: &ResourceType, obj: Value) -> Result<Arc<Value>, ApiError> {
        self.create_with(r, obj, Edit { scope: Scope::Whole, dry_run: false })
    }

    /// Stores a new object.
    pub fn create_with(
        &self,
        r: &ResourceType,
        mut obj: Value,
        how: Edit,
    ) -> Result<Arc<Value>, ApiError> {
        let mut inner = self.lock();
        let meta = metadata(&mut obj);
        let name = match (
            meta.get("name").and_then(Value::as_str),
            meta.get("generateName").and_then(Value::as_str),
        ) {
            (Some(name), _) if !name.is_empty() => name.to_owned(),
            (_, Some(prefix)) if !prefix.is_empty() => {
                format!("{prefix}{}", inner.draw(how, Rng::suffix))
            }
            _ => {
                return Err(ApiError::invalid(
                    r,
                    "",
                    &[super::StatusCause::new(
                        "FieldValueRequired",
                        "metadata.name",
                        NAME_REQUIRED,
                    )],
                ));
            }
        };
        meta.insert("name".to_owned(), json!(name));
        let ns = meta.get("namespace").and_then(Value::as_str).map(str::to_owned);
        let key = key(ns.as_deref().filter(|_| r.namespaced), &name);
        if inner.object(r, &key).is_some() {
            return Err(ApiError::already_exists(r, &name));
        }
        inner.admit(r, how, None, &mut obj)?;
        let object = self.admit_new(&mut inner, r, &key, obj, how);
        Ok(self.put(&mut inner, r, key, object, how).0)
    }

    /// Imports an object from another server. Keeps its uid, age and generation; only the
    /// resourceVersion is new.
    pub fn restore(&self, r: &ResourceType, mut object: Value) -> Arc<Value> {
        let observed = object["status"]["observedGeneration"].clone();
        let meta = metadata(&mut object);
        meta.entry("creationTimestamp").or_insert_with(|| json!(rfc3339(self.clock.now())));
        // A file may omit the generation; default to the observed one.
        if r.generation && observed.is_i64() {
            meta.entry("generation").or_insert(observed);
        }
        let key = key_of(&object);
        let how = Edit { scope: Scope::Whole, dry_run: false };
        self.put(&mut self.lock(), r, key, object, how).0
    }

    /// Whether objects may be created in a namespace. One that has objects counts, even without a
    /// Namespace object.
    pub fn has_namespace(&self, ns: &str) -> bool {
        let inner = self.lock();
        let mut namespaced = resources::every().filter(|r| r.namespaced);
        inner.object(&resources::NAMESPACES, &key(None, ns)).is_some()
            || namespaced.any(|r| inner.in_namespace(r, Some(ns)).next().is_some())
    }

    /// Modifies an object as a controller would, status included. A no-op keeps the
    /// resourceVersion.
    pub fn modify(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        f: impl FnOnce(&mut Value),
    ) -> Result<Arc<Value>, ApiError> {
        self.modify_boxed(r, ns, name, Box::new(f))
    }

    fn modify_boxed(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        f: Box<dyn FnOnce(&mut Value) + '_>,
    ) -> Result<Arc<Value>, ApiError> {
        let how = Edit { scope: Scope::Whole, dry_run: false };
        let edited = self.edit(r, ns, name, how, |current| {
            let mut object = current.cloned().ok_or_else(|| ApiError::not_found(r, name))?;
            f(&mut object);
            Ok(object)
        })?;
        Ok(edited.0)
    }

    /// Replaces or creates an object with the result of `f`. `f` runs under the lock, so it must
    /// not call the store.
    pub fn edit(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        how: Edit,
        f: impl FnOnce(Option<&Value>) -> Result<Value, ApiError>,
    ) -> Result<(Arc<Value>, WriteOutcome), ApiError> {
        self.edit_as(None, r, ns, name, how, Box::new(f))
    }

    /// Like [`Store::edit`], with the `fieldManager` that the request names.
    pub(crate) fn edit_as(
        &self,
        manager: Option<&str>,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        how: Edit,
        f: Rewrite<'_>,
    ) -> Result<(Arc<Value>, WriteOutcome), ApiError> {
        let mut inner = self.lock();
        let key = key(ns, name);
        let Some(old) = inner.object(r, &key).cloned() else {
            let mut object = f(None)?;
            inner.admit(r, how, None, &mut object)?;
            let object = self.admit_new(&mut inner, r, &key, object, how);
            return Ok(self.put(&mut inner, r, key, object, how));
        };
        let mut new = f(Some(&old))?;
        inner.admit(r, how, Some(&old), &mut new)?;
        if how.scope != Scope::Whole {
            refuse_strangers(r, name, &old, &new)?;
            keep_other_part(r, how.scope, &old, &mut new);
            keep_server_owned(&old, &mut new);
        }
        if how.scope == Scope::Main && *r == resources::CLUSTERVERSIONS {
            super::policies::admit_version(&inner, manager, &old, &new)?;
        }
        if new == *old {
            return Ok((old, WriteOutcome::Unchanged));
        }
        if r.generation && spec_differs(&old, &new) {
            bump_generation(r, &mut new);
        }
        Ok(self.put(&mut inner, r, key, new, how))
    }

    /// Deletes an object, or marks it when finalizers or a pod's grace period hold it.
    pub fn delete(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        pre: &Preconditions,
    ) -> Result<Deleted, ApiError> {
        self.delete_with(r, ns, name, &Removal { preconditions: pre.clone(), ..Removal::default() })
    }

    /// The resourceVersion of the newest write, to wake controllers.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// The resourceVersion of the newest write.
    pub fn revision(&self) -> u64 {
        self.lock().log.revision()
    }

    /// Sets the most changes that are kept for watches to resume from.
    pub fn keep_history(&self, changes: usize) {
        self.lock().log.keep(changes);
    }

    /// Drops all but the newest `keep` changes now: older watches and continue tokens get 410.
    pub fn compact(&self, keep: usize) {
        self.lock().log.compact_to(keep);
    }

    /// Changes of all resources after a resourceVersion, oldest first, at most `limit`.
    pub fn changes_since(
        &self,
        revision: u64,
        limit: usize,
    ) -> Result<Vec<Arc<StoreChange>>, ApiError> {
        let inner = self.lock();
        let newest = inner.log.revision();
        let changes = inner.log.since(revision).map_err(|Compacted { oldest }| {
            ApiError::expired(format!(
                "too old resource version: {revision} ({oldest}, newest {newest})"
            ))
        })?;
        Ok(changes.take(limit).cloned().collect())
    }

    /// Objects of a resource as they were at a resourceVersion (now, when `at` is none), and that
    /// resourceVersion.
    pub fn snapshot(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        at: Option<u64>,
    ) -> Result<(u64, Vec<Arc<Value>>), ApiError> {
        let Some(at) = at.filter(|at| *at < self.revision()) else {
            return Ok(self.among(r, IndexFilter::All(ns)));
        };
        let inner = self.lock();
        let later =
            inner.log.since(at).map_err(|_| ApiError::expired(PROVIDED_CONTINUE_EXPIRED))?;
        let mut then: BTreeMap<Key, Arc<Value>> =
            inner.in_namespace(r, ns).map(|o| (key_of(o), o.clone())).collect();
        for change in later.rev().filter(|c| {
            c.resource == *r && ns.is_none_or(|ns| c.object["metadata"]["namespace"] == ns)
        }) {
            match &change.previous {
                Some(previous) => then.insert(key_of(previous), previous.clone()),
                None => then.remove(&key_of(&change.object)),
            };
        }
        Ok((at, then.into_values().collect()))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, StoreState> {
        self.inner.lock()
    }

    fn admit_new(
        &self,
        inner: &mut StoreState,
        r: &ResourceType,
        key: &Key,
        mut object: Value,
        how: Edit,
    ) -> Value {
        clear_server_owned(&mut object);
        if how.scope == Scope::Main {
            begin_status(r, &mut object, &key.1);
        }
        object["apiVersion"] = json!(r.api_version());
        object["kind"] = json!(r.kind);
        let meta = metadata(&mut object);
        if r.namespaced {
            meta.insert("namespace".to_owned(), json!(key.0));
        } else {
            meta.remove("namespace");
        }
        meta.insert("name".to_owned(), json!(key.1));
        meta.insert("uid".to_owned(), json!(inner.draw(how, Rng::uuid)));
        meta.insert("creationTimestamp".to_owned(), json!(rfc3339(self.clock.now())));
        bump_generation(r, &mut object);
        object
    }

    /// Stores the object and notifies watchers, except in a dry run.
    pub(super) fn put(
        &self,
        inner: &mut StoreState,
        r: &ResourceType,
        key: Key,
        mut object: Value,
        how: Edit,
    ) -> (Arc<Value>, WriteOutcome) {
        let previous = inner.object(r, &key).cloned();
        let removed = previous.is_some() && may_vanish(&object);
        let (kind, outcome) = match (&previous, removed) {
            (_, true) => (ChangeKind::Deleted, WriteOutcome::Removed),
            (Some(_), false) => (ChangeKind::Modified, WriteOutcome::Changed),
            (None, false) => (ChangeKind::Added, WriteOutcome::Created),
        };
        if how.dry_run {
            return (Arc::new(object), outcome);
        }
        let revision = inner.log.revision() + 1;
        metadata(&mut object).insert("resourceVersion".to_owned(), json!(revision.to_string()));
        let object = Arc::new(object);
        if *r == resources::PODS {
            inner.note_pod(&key, &object, previous.as_deref(), removed);
        }
        let table = inner.tables.entry((r.group, r.plural)).or_default();
        if removed {
            table.remove(&key);
        } else {
            table.insert(key, object.clone());
        }
        inner.log.push(StoreChange {
            revision,
            resource: *r,
            kind,
            object: object.clone(),
            previous,
        });
        self.newest.send_replace(revision);
        (object, outcome)
    }
}

const NAME_REQUIRED: &str = "Required value: name or generateName is required";
const PROVIDED_CONTINUE_EXPIRED: &str = "The provided continue parameter is too old to display a \
     consistent list result. You can start a new list without the continue parameter.";

impl StoreState {
    /// Draws a name or a uid. A dry run does not change those of later objects.
    fn draw<T>(&mut self, how: Edit, draw: impl FnOnce(&mut Rng) -> T) -> T {
        if how.dry_run { draw(&mut self.rng.fork("dry-run")) } else { draw(&mut self.rng) }
    }

    fn admit(
        &self,
        r: &ResourceType,
        how: Edit,
        old: Option<&Value>,
        new: &mut Value,
    ) -> Result<(), ApiError> {
        if let Some(old) = old.filter(|_| how.scope == Scope::Main) {
            let exists = |r: &ResourceType, name: &str| self.object(r, &key(None, name)).is_some();
            super::policies::admit(r, old, new, exists)?;
        }
        let admission = self.admission.filter(|_| how.scope == Scope::Main);
        admission.map_or(Ok(()), |admission| admission(r, old, new))
    }

    fn table(&self, r: &ResourceType) -> Option<&BTreeMap<Key, Arc<Value>>> {
        self.tables.get(&(r.group, r.plural))
    }

    pub(super) fn object(&self, r: &ResourceType, key: &Key) -> Option<&Arc<Value>> {
        self.table(r)?.get(key)
    }

    fn in_namespace(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
    ) -> impl Iterator<Item = &Arc<Value>> {
        let start = key(ns, "");
        self.table(r)
            .into_iter()
            .flat_map(move |t| t.range(start.clone()..))
            .take_while(move |(k, _)| ns.is_none_or(|ns| k.0 == ns))
            .map(|(_, object)| object)
    }

    fn note_pod(&mut self, key: &Key, pod: &Value, previous: Option<&Value>, removed: bool) {
        let node = |pod: &Value| pod["spec"]["nodeName"].as_str().unwrap_or_default().to_owned();
        if let Some(pods) = previous.and_then(|previous| self.pods_on.get_mut(&node(previous))) {
            pods.remove(key);
        }
        if !removed {
            self.pods_on.entry(node(pod)).or_default().insert(key.clone());
        }
        if removed || !pod["metadata"]["deletionTimestamp"].is_string() {
            self.terminating.remove(key);
        } else {
            self.terminating.insert(key.clone(), stops_at(pod));
        }
    }
}

pub(super) fn key(ns: Option<&str>, name: &str) -> Key {
    (ns.unwrap_or_default().to_owned(), name.to_owned())
}

fn key_of(object: &Value) -> Key {
    let meta = &object["metadata"];
    key(meta["namespace"].as_str(), meta["name"].as_str().unwrap_or_default())
}

fn refuse_strangers(
    r: &ResourceType,
    name: &str,
    old: &Value,
    new: &Value,
) -> Result<(), ApiError> {
    let old = &old["metadata"];
    let new = &new["metadata"];
    if new["uid"].is_string() && new["uid"] != old["uid"] {
        let want = new["uid"].as_str().unwrap_or_default();
        let have = old["uid"].as_str().unwrap_or_default();
        let why =
            format!("Precondition failed: UID in precondition: {want}, UID in object meta: {have}");
        return Err(ApiError::conflict(r, name, &why));
    }
    let version = new["resourceVersion"].as_str().unwrap_or_default();
    if !version.is_empty() && old["resourceVersion"] != version {
        return Err(ApiError::conflict(
            r,
            name,
            "the object has been modified; please apply your changes to the latest version and \
             try again",
        ));
    }
    Ok(())
}

fn keep_other_part(r: &ResourceType, scope: Scope, old: &Value, new: &mut Value) {
    match scope {
        Scope::Main if r.status => copy_key(old, new, "status"),
        Scope::Status => {
            let status = new.get("status").cloned();
            let managers = new["metadata"].get("managedFields").cloned();
            *new = old.clone();
            if let Some(object) = new.as_object_mut() {
                match status {
                    Some(status) => object.insert("status".to_owned(), status),
                    None => object.remove("status"),
                };
            }
            if let Some(managers) = managers {
                metadata(new).insert("managedFields".to_owned(), managers);
            }
        }
        Scope::Main | Scope::Whole => {}
    }
}

fn copy_key(from: &Value, to: &mut Value, key: &str) {
    let Some(object) = to.as_object_mut() else {
        return;
    };
    match from.get(key) {
        Some(value) => object.insert(key.to_owned(), value.clone()),
        None => object.remove(key),
    };
}
