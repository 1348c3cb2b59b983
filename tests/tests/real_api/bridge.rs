//! Mirrors the simulator's store and the real API server into each other.
//!
//! Each side's changes reach the other as merge patches. The store's log tells what has changed in
//! the simulator, and the audit log what has changed on the server. The server wins a conflict.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use anyhow::Result;
use http::Method;
use serde_json::{Value, json};
use windlass_sim::Store;
use windlass_sim::store::resources::{BINDINGS, NAMESPACES, NODES, PODS, POLICIES, REPLICASETS};
use windlass_sim::store::{Removal, ResourceType};

use crate::audit::AuditTail;
use crate::control_plane::{Api, code};
use crate::objects::{
    ObjectKey, definition, diff, is_mirrored, is_terminating, merge, rewrite, uid,
};

/// Holds a simulated namespace until the real one is gone.
const FINALIZER: &str = "windlass.test/real-namespace";

const RECHECK_EVERY: Duration = Duration::from_secs(1);

/// An object that both sides have had.
struct Link {
    key: ObjectKey,
    simulated_uid: String,
    /// The server's object, as last seen.
    real: Value,
    /// The shared part of the simulator's object, as far as the server has it.
    sent: Value,
}

pub struct Bridge {
    api: Api,
    store: Store,
    audit: AuditTail,
    resources: Vec<&'static ResourceType>,
    revision: u64,
    /// By path.
    links: BTreeMap<String, Link>,
    /// The server's uid for each of the simulator's.
    uids: BTreeMap<String, String>,
    /// What has changed in the simulator, in the order of the last changes. So a status that says
    /// "done" reaches the server after the work that it reports.
    outgoing: VecDeque<ObjectKey>,
    /// What may have changed on the server.
    incoming: Vec<ObjectKey>,
    /// The write of a client that was killed can take effect after its audit event.
    in_doubt: Vec<ObjectKey>,
    rechecked: Instant,
    /// The errors of the last round, which the next one retries.
    pub retrying: Vec<String>,
    /// What the server finds invalid in the simulator's objects.
    pub invalid: Vec<String>,
}

impl Bridge {
    /// Defines the simulator's custom resources on the server, and queues all objects.
    pub async fn new(api: Api, store: Store, audit: AuditTail) -> Result<Self> {
        store.delegate_pods();
        let mut resources: Vec<_> = store.resources().filter(|r| is_mirrored(r)).collect();
        resources.extend([&POLICIES, &BINDINGS]);
        // A pod that went ahead of its owner would need a second write.
        resources.sort_by_key(|resource| (**resource != NAMESPACES, **resource == PODS));
        for resource in resources.iter().filter(|resource| resource.custom) {
            api.create(&definition(resource)).await?;
        }
        for namespace in store.list(&NAMESPACES) {
            let name = ObjectKey::of(&NAMESPACES, &namespace).name;
            store.modify(&NAMESPACES, None, &name, |namespace| {
                namespace["metadata"]["finalizers"] = json!([FINALIZER]);
            })?;
        }
        let keys_of = |resource: &&ResourceType| {
            let objects = store.list(resource);
            let keys = objects.iter().map(|object| ObjectKey::of(resource, object));
            keys.collect::<Vec<_>>()
        };
        Ok(Self {
            outgoing: resources.iter().flat_map(keys_of).collect(),
            incoming: Vec::new(),
            api,
            audit,
            resources,
            revision: store.revision(),
            store,
            links: BTreeMap::new(),
            uids: BTreeMap::new(),
            in_doubt: Vec::new(),
            rechecked: Instant::now(),
            retrying: Vec::new(),
            invalid: Vec::new(),
        })
    }

    /// Passes on the evictions and changes since the last round. Returns whether any are left.
    pub async fn round(&mut self) -> bool {
        self.retrying.clear();
        for (namespace, name) in self.store.take_evictions() {
            let path = ObjectKey::new(&PODS, &namespace, &name).path() + "/eviction";
            let eviction = json!({
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": name},
            });
            if let Err(error) = self.api.send(Method::POST, &path, &eviction).await {
                self.retrying.push(format!("{path}: {error}"));
            }
        }
        self.read_audit_log();
        for key in std::mem::take(&mut self.incoming) {
            match self.api.get(&key.path()).await {
                Ok(real) => self.pull(&key, Some(real)),
                Err(error) if code(&error) == Some(404) => self.pull(&key, None),
                Err(error) => self.note_failure(&key, &error),
            }
            self.queue_outgoing(key);
        }
        self.read_store_log();
        for _ in 0..self.outgoing.len() {
            let key = self.outgoing.pop_front().expect("only this loop takes any");
            if let Err(error) = self.publish(&key).await {
                self.note_failure(&key, &error);
            }
            self.read_store_log();
        }
        !self.outgoing.is_empty() || !self.incoming.is_empty()
    }

    fn note_failure(&mut self, key: &ObjectKey, error: &kube::Error) {
        let message = format!("{}: {error}", key.path());
        if matches!(code(error), Some(400 | 422)) {
            self.invalid.push(message);
        } else {
            self.retrying.push(message);
            self.queue_incoming(key.clone());
        }
    }

    fn read_store_log(&mut self) {
        let changes = self.store.changes_since(self.revision, usize::MAX);
        for change in changes.expect("the store's log reaches back to the last round") {
            self.revision = change.revision;
            if is_mirrored(&change.resource) {
                self.queue_outgoing(ObjectKey::of(&change.resource, &change.object));
            }
        }
    }

    fn read_audit_log(&mut self) {
        for event in self.audit.read().iter().filter(|event| event.is_write()) {
            let object = &event.object_ref;
            let mut resources = self.resources.iter();
            let found =
                resources.find(|r| r.plural == object.resource && r.group == object.api_group);
            let Some(resource) = found else { continue };
            let key = ObjectKey::new(resource, &object.namespace, &object.name);
            if event.verb == "deletecollection" {
                let linked = self.links.values().map(|link| &link.key);
                let hit = linked.filter(|one| one.resource == key.resource && one.ns() == key.ns());
                for key in hit.cloned().collect::<Vec<_>>() {
                    self.queue_incoming(key);
                }
            } else if !key.name.is_empty() {
                self.in_doubt.extend((event.code() >= 499).then(|| key.clone()));
                self.queue_incoming(key);
            }
        }
        if self.rechecked.elapsed() > RECHECK_EVERY {
            self.rechecked = Instant::now();
            for key in self.in_doubt.clone() {
                self.queue_incoming(key);
            }
        }
    }

    fn queue_outgoing(&mut self, key: ObjectKey) {
        self.outgoing.retain(|queued| *queued != key);
        self.outgoing.push_back(key);
    }

    fn queue_incoming(&mut self, key: ObjectKey) {
        if !self.incoming.contains(&key) {
            self.incoming.push(key);
        }
    }

    async fn publish(&mut self, key: &ObjectKey) -> kube::Result<()> {
        let path = key.path();
        let simulated = self.store.get(&key.resource, key.ns(), &key.name);
        match (self.links.get(&path), simulated) {
            (Some(link), Some(object)) if link.simulated_uid == uid(&object) => {
                self.push(key, &object).await
            }
            (Some(_), _) => self.remove_real(key).await,
            (None, Some(object)) => self.create_real(key, &object).await,
            (None, None) => Ok(()),
        }
    }

    /// Applies the server's changes to the simulator.
    fn pull(&mut self, key: &ObjectKey, real: Option<Value>) {
        let path = key.path();
        let simulated = self.store.get(&key.resource, key.ns(), &key.name);
        let Some(mut link) = self.links.remove(&path) else {
            match (real, simulated) {
                (Some(real), Some(object)) => self.link(key, &object, real, json!({})),
                (Some(real), None) if !key.is_unscheduled(&real) => {
                    let mut object = self.with_simulated_uids(real.clone());
                    merge(&mut object, &json!({"metadata": {"managedFields": null}}));
                    let object = self.store.restore(&key.resource, object);
                    let sent = key.shared(&real);
                    self.link(key, &object, real, sent);
                }
                _ => {}
            }
            return;
        };
        let is_simulated = simulated.is_some_and(|object| uid(&object) == link.simulated_uid);
        match real {
            Some(real) if uid(&real) == uid(&link.real) => {
                let change = diff(&key.shared(&link.real), &key.shared(&real));
                if let Some(change) = change.filter(|_| is_simulated) {
                    merge(&mut link.sent, &change);
                    self.patch_simulated(key, &self.with_simulated_uids(change));
                }
                if is_simulated && is_terminating(&real) {
                    self.delete_simulated(key, None);
                }
                self.links.insert(path, Link { real, ..link });
            }
            successor => {
                if is_simulated {
                    self.remove_simulated(key);
                }
                self.pull(key, successor);
            }
        }
    }

    /// Applies the simulator's changes to the server.
    async fn push(&mut self, key: &ObjectKey, object: &Value) -> kube::Result<()> {
        let path = key.path();
        let mut wanted = self.for_server(key, object);
        let link = self.links.get_mut(&path).expect("it is linked");
        link.send_reboot(&self.api, &wanted).await?;
        let mut status = Value::Null;
        if key.resource.status {
            status = std::mem::replace(&mut wanted["status"], link.sent["status"].clone());
        }
        link.send(&self.api, &path, &wanted).await?;
        if !status.is_null() {
            // The two sides count generations apart, so only the lag carries over.
            let generation = |one: &Value| one["metadata"]["generation"].as_i64().unwrap_or(0);
            let offset = generation(&link.real) - generation(object);
            rewrite(&mut status, "observedGeneration", &|observed| {
                Some(json!((observed.as_i64()? + offset).max(0)))
            });
            wanted["status"] = status;
            let path = format!("{path}/status");
            link.send(&self.api, &path, &wanted).await?;
        }
        if is_terminating(object) && !is_terminating(&link.real) {
            let options = json!({"preconditions": {"uid": uid(&link.real)}});
            self.api.send(Method::DELETE, &path, &options).await?;
            self.queue_incoming(key.clone());
        }
        Ok(())
    }

    async fn create_real(&mut self, key: &ObjectKey, object: &Value) -> kube::Result<()> {
        if self.is_namespace_terminating(key) {
            self.remove_simulated(key);
        } else if !key.is_unscheduled(object) && !is_terminating(object) {
            let mut sent = self.for_server(key, object);
            if key.resource.status {
                sent["status"].take();
            }
            if key.resource == PODS {
                self.provide_for(key, &sent).await?;
            } else if key.resource == REPLICASETS {
                self.provide_for(key, &sent["spec"]["template"]).await?;
            }
            let real = self.api.send(Method::POST, &key.collection(), &sent).await?;
            // The simulator decides on what admission has added for controllers that don't run.
            if key.resource == NODES {
                sent["spec"]["taints"] = real["spec"]["taints"].clone();
            }
            sent["metadata"]["finalizers"] = real["metadata"]["finalizers"].clone();
            self.link(key, object, real, sent);
            self.push(key, object).await?;
        }
        Ok(())
    }

    /// Admission needs a pod's account and priority class, which the simulator leaves out.
    async fn provide_for(&self, key: &ObjectKey, pod: &Value) -> kube::Result<()> {
        let namespace = key.ns().unwrap_or_default();
        let account = pod["spec"]["serviceAccountName"].as_str().unwrap_or("default");
        let mut needed = vec![(
            format!("/api/v1/namespaces/{namespace}/serviceaccounts"),
            json!({"metadata": {"name": account}}),
        )];
        let class = pod["spec"]["priorityClassName"].as_str();
        if let Some(class) = class.filter(|name| !name.starts_with("system-")) {
            let path = "/apis/scheduling.k8s.io/v1/priorityclasses".to_owned();
            needed.push((path, json!({"metadata": {"name": class}, "value": 0})));
        }
        for (path, object) in needed {
            match self.api.send(Method::POST, &path, &object).await {
                Err(error) if code(&error) == Some(409) => {}
                created => drop(created?),
            }
        }
        Ok(())
    }

    /// Deletes what the simulator no longer has. The real controller empties a namespace, but a
    /// pod goes only when its kubelet says so.
    async fn remove_real(&mut self, key: &ObjectKey) -> kube::Result<()> {
        let path = key.path();
        let real = &self.links[&path].real;
        let is_held = real["metadata"]["finalizers"].is_array();
        let is_going = is_terminating(real) || self.is_namespace_terminating(key);
        let needs_deletion = key.resource == PODS || !is_going;
        if is_held {
            let release = json!({"metadata": {"uid": uid(real), "finalizers": null}});
            self.api.send(Method::PATCH, &path, &release).await?;
        }
        if needs_deletion {
            let options = json!({
                "gracePeriodSeconds": 0,
                // A Job would otherwise wait for the garbage collector, which is the simulator's.
                "propagationPolicy": "Background",
                "preconditions": {"uid": uid(real)},
            });
            self.api.send(Method::DELETE, &path, &options).await?;
        }
        if is_held || needs_deletion {
            self.queue_incoming(key.clone());
        }
        Ok(())
    }

    fn link(&mut self, key: &ObjectKey, object: &Value, real: Value, sent: Value) {
        let simulated_uid = uid(object).to_owned();
        let real_uid = uid(&real).to_owned();
        self.uids.insert(simulated_uid.clone(), real_uid);
        // Dependents that went ahead name their owner by a uid that the server does not know.
        let went_ahead = |link: &&Link| {
            let owners = link.sent["metadata"]["ownerReferences"].as_array();
            owners.is_some_and(|all| all.iter().any(|owner| owner["uid"] == simulated_uid))
        };
        let dependents = self.links.values().filter(went_ahead);
        let keys: Vec<_> = dependents.map(|link| link.key.clone()).collect();
        for key in keys {
            self.queue_outgoing(key);
        }
        let link = Link { key: key.clone(), simulated_uid, real, sent };
        self.links.insert(key.path(), link);
    }

    fn for_server(&self, key: &ObjectKey, object: &Value) -> Value {
        let mut shared = key.shared(object);
        rewrite(&mut shared, "uid", &|uid| Some(json!(self.uids.get(uid.as_str()?)?)));
        shared
    }

    fn with_simulated_uids(&self, mut value: Value) -> Value {
        rewrite(&mut value, "uid", &|uid| {
            let (simulated, _) = self.uids.iter().find(|(_, real)| uid == *real)?;
            Some(json!(simulated))
        });
        value
    }

    fn is_namespace_terminating(&self, key: &ObjectKey) -> bool {
        let namespace = key.ns().and_then(|ns| self.store.get(&NAMESPACES, None, ns));
        namespace.is_some_and(|namespace| is_terminating(&namespace))
    }

    fn patch_simulated(&self, key: &ObjectKey, patch: &Value) {
        let apply = |object: &mut Value| merge(object, patch);
        let patched = self.store.modify(&key.resource, key.ns(), &key.name, apply);
        patched.expect("the simulator has it");
    }

    /// Does nothing if the object has just lost its last finalizer.
    fn delete_simulated(&self, key: &ObjectKey, grace_seconds: Option<i64>) {
        if self.store.get(&key.resource, key.ns(), &key.name).is_some() {
            let how = Removal { grace_seconds, ..Removal::default() };
            let deleted = self.store.delete_with(&key.resource, key.ns(), &key.name, &how);
            deleted.expect("the simulator has it");
        }
    }

    fn remove_simulated(&self, key: &ObjectKey) {
        let mut patch = json!({"metadata": {"finalizers": null}});
        if key.resource == NAMESPACES {
            patch["spec"] = Value::Null;
        }
        self.patch_simulated(key, &patch);
        self.delete_simulated(key, Some(0));
    }
}

impl Link {
    /// Sends a node's new boot and its annotations in one write. Otherwise a bridge that lags would
    /// show an update without a reboot, and then a reboot without a cause.
    async fn send_reboot(&mut self, api: &Api, wanted: &Value) -> kube::Result<()> {
        let boot = "/status/nodeInfo/bootID";
        if self.sent.pointer(boot) == wanted.pointer(boot) {
            return Ok(());
        }
        let mut rebooted = self.sent.clone();
        rebooted["status"] = wanted["status"].clone();
        rebooted["metadata"]["annotations"] = wanted["metadata"]["annotations"].clone();
        let path = format!("{}/status", self.key.path());
        self.send(api, &path, &rebooted).await
    }

    /// Fails with a conflict if the server has changes that the simulator has not seen.
    async fn send(&mut self, api: &Api, path: &str, wanted: &Value) -> kube::Result<()> {
        if let Some(mut patch) = diff(&self.sent, wanted) {
            patch["metadata"]["resourceVersion"] = self.real["metadata"]["resourceVersion"].clone();
            self.real = api.send(Method::PATCH, path, &patch).await?;
            self.sent.clone_from(wanted);
        }
        Ok(())
    }
}
