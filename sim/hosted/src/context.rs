//! What a hosted controller works with.

use std::cell::Cell;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::minutes;
use windlass_sim_common::controllers::earlier;
use windlass_sim_common::store::resources::{DEPLOYMENTS, HOSTEDCLUSTERS};
use windlass_sim_common::store::{ApiError, Preconditions, ResourceType, Store, StoreChange};
use windlass_sim_common::world::json::{
    ConditionValue, name, namespace, set_condition, text, time,
};

use crate::guest::Guest;
use crate::state::{ClusterKey, HostedState};

/// The namespace of the hypershift operator.
pub(crate) const OPERATOR_NAMESPACE: &str = "hypershift";
/// The namespace of Agents.
pub(crate) const AGENT_NAMESPACE: &str = "hosts";
/// Keeps a HostedCluster, HostedControlPlane or NodePool until its parts are gone.
pub(crate) const FINALIZER: &str = "hypershift.openshift.io/finalizer";
/// The annotation that pauses a Cluster API object.
pub(crate) const CAPI_PAUSED: &str = "cluster.x-k8s.io/paused";
/// The annotation that names an object's HostedCluster.
pub(crate) const CLUSTER: &str = "hypershift.openshift.io/cluster";
pub(crate) const RESTART_DATE: &str = "hypershift.openshift.io/restart-date";

/// A controller on one management cluster.
pub(crate) trait HostedController: Send {
    fn concerns(&self, changes: &HostedChanges) -> bool;

    /// Moves toward the desired state; returns when to run again if nothing changes.
    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>>;
}

/// The changes since the last pass, in one management cluster and in the hosted APIs.
#[derive(Debug, Default)]
pub(crate) struct HostedChanges {
    /// Whether anything may have changed.
    pub(crate) all: bool,
    pub(crate) here: Vec<Arc<StoreChange>>,
    pub(crate) inside: Vec<(ClusterKey, Vec<Arc<StoreChange>>)>,
}

impl HostedChanges {
    pub(crate) fn of(&self, r: &ResourceType) -> bool {
        self.all || self.here.iter().any(|change| change.resource == *r)
    }

    pub(crate) fn in_guest(&self, key: &ClusterKey, r: &ResourceType) -> bool {
        let mut own =
            self.inside.iter().filter(|(of, _)| of == key).flat_map(|(_, changes)| changes);
        self.all || own.any(|change| change.resource == *r)
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.all && self.here.is_empty() && self.inside.is_empty()
    }
}

#[derive(Clone, Copy)]
pub(crate) struct HostedContext<'a> {
    pub(crate) store: &'a Store,
    /// The index of the management cluster.
    pub(crate) site: usize,
    pub(crate) state: &'a HostedState,
    pub(crate) changes: &'a HostedChanges,
    pub(crate) now: DateTime<Utc>,
    /// Whether the clusters are being built before the start, when nothing takes time.
    pub(crate) warm: bool,
    /// Whether the simulation has not started yet, so that operators have no lag.
    pub(crate) prompt: bool,
    /// The earliest time that the controller waits for.
    pub(crate) due: &'a Cell<Option<DateTime<Utc>>>,
}

impl<'a> HostedContext<'a> {
    /// The same context on a hosted cluster's own objects.
    pub(crate) fn inside(&self, guest: &'a Guest) -> Self {
        Self { store: guest.api.store(), ..*self }
    }

    /// An empty `ns` is the cluster scope.
    pub(crate) fn get(&self, r: &ResourceType, ns: &str, name: &str) -> Option<Arc<Value>> {
        self.store.get(r, Some(ns), name)
    }

    /// The object, unless it is being deleted.
    pub(crate) fn living(&self, r: &ResourceType, ns: &str, name: &str) -> Option<Arc<Value>> {
        self.get(r, ns, name).filter(|object| !is_deleting(object))
    }

    /// Modifies an object if it still exists.
    pub(crate) fn modify(
        &self,
        r: &ResourceType,
        ns: &str,
        name: &str,
        f: impl FnOnce(&mut Value),
    ) -> Option<Arc<Value>> {
        logged(self.store.modify(r, Some(ns), name, f))
    }

    /// Modifies the stored version of an object.
    pub(crate) fn edit(
        &self,
        r: &ResourceType,
        object: &Value,
        f: impl FnOnce(&mut Value),
    ) -> Option<Arc<Value>> {
        self.modify(r, namespace(object), name(object), f)
    }

    /// Creates an object unless it already exists.
    pub(crate) fn create(&self, r: &ResourceType, object: Value) -> Option<Arc<Value>> {
        logged(self.store.create(r, object))
    }

    /// The object of this name, which is created from `fields` if it is missing.
    pub(crate) fn ensure(
        &self,
        r: &ResourceType,
        ns: &str,
        name: &str,
        fields: impl FnOnce() -> Value,
    ) -> Option<Arc<Value>> {
        self.get(r, ns, name).or_else(|| {
            let mut object = fields();
            object["metadata"]["namespace"] = json!(ns);
            object["metadata"]["name"] = json!(name);
            self.create(r, object)
        })
    }

    pub(crate) fn delete(&self, r: &ResourceType, ns: &str, name: &str) {
        logged(self.store.delete(r, Some(ns), name, &Preconditions::default()));
    }

    /// Removes one finalizer of an object.
    pub(crate) fn finalize(&self, r: &ResourceType, object: &Value, finalizer: &str) {
        self.edit(r, object, |object| {
            if let Some(all) = object["metadata"]["finalizers"].as_array_mut() {
                all.retain(|one| one != finalizer);
            }
        });
    }

    /// The time after so many seconds; now while the clusters are being built.
    pub(crate) fn after(&self, seconds: f64) -> DateTime<Utc> {
        if self.warm { self.now } else { self.now + minutes(seconds / 60.0) }
    }

    /// A usual duration at the shape's pace.
    pub(crate) fn paced(&self, seconds: f64) -> f64 {
        seconds * self.state.shape.pace
    }

    /// Whether the time has come. If not, the controller runs again then.
    pub(crate) fn reached(&self, at: DateTime<Utc>) -> bool {
        if at > self.now {
            self.due.set(earlier(self.due.get(), Some(at)));
        }
        at <= self.now
    }

    /// Whether so many seconds have passed since the first call with this key.
    pub(crate) fn elapsed(&self, key: String, seconds: f64) -> bool {
        let at = *self.state.seen().entry(key).or_insert_with(|| self.after(seconds));
        self.reached(at)
    }

    /// Whether this is the first call with this key.
    pub(crate) fn once(&self, key: String) -> bool {
        self.state.seen().insert(key, self.now).is_none()
    }

    /// Whether an operator has got round to an object's present spec.
    pub(crate) fn has_noticed(&self, object: &Value) -> bool {
        let lag = if self.prompt { 0.0 } else { self.paced(OPERATOR_LAG_SECONDS) };
        self.elapsed(format!("noticed {}", spec_id(object)), lag)
    }

    /// Whether an object is paused. If it is until a date, the controller runs again then.
    pub(crate) fn waits_for_pause(&self, object: &Value) -> bool {
        time(object, "/spec/pausedUntil")
            .map_or_else(|| is_paused(object, self.now), |end| !self.reached(end))
    }

    /// The HostedClusters on this management cluster.
    pub(crate) fn clusters(&self) -> Vec<(ClusterKey, Arc<Value>)> {
        let all = self.store.list(&HOSTEDCLUSTERS).into_iter();
        all.map(|cluster| (ClusterKey::of(&cluster), cluster)).collect()
    }

    /// Whether a Deployment has a ready pod.
    pub(crate) fn runs(&self, ns: &str, deployment: &str) -> bool {
        self.get(&DEPLOYMENTS, ns, deployment).is_some_and(|deployment| has_ready_pod(&deployment))
    }

    pub(crate) fn operator_runs(&self) -> bool {
        self.runs(OPERATOR_NAMESPACE, "operator")
    }
}

/// How long an operator takes to react to a new spec.
const OPERATOR_LAG_SECONDS: f64 = 3.0;

fn logged<T>(result: Result<T, ApiError>) -> Option<T> {
    result.inspect_err(|error| tracing::debug!(%error, "a hosted controller's write failed")).ok()
}

/// Identifies an object together with its present spec.
pub(crate) fn spec_id(object: &Value) -> String {
    format!("{}/{}", text(object, "/metadata/uid"), object["metadata"]["generation"])
}

pub(crate) fn has_ready_pod(workload: &Value) -> bool {
    count(workload, "/status/readyReplicas") > 0
}

/// The number at a pointer; 0 when there is none.
pub(crate) fn count(object: &Value, at: &str) -> usize {
    let found = at.split('/').skip(1).fold(object, |value, key| &value[key]);
    found.as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(0)
}

pub(crate) fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// Whether `spec.pausedUntil` pauses an object now. An invalid value does not.
pub(crate) fn is_paused(object: &Value, now: DateTime<Utc>) -> bool {
    pause_flag(object)
        .unwrap_or_else(|| time(object, "/spec/pausedUntil").is_some_and(|end| now < end))
}

/// `spec.pausedUntil` as Go parses a boolean.
fn pause_flag(object: &Value) -> Option<bool> {
    match text(object, "/spec/pausedUntil") {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// The `ReconciliationActive` condition; `usual` is its reason without a pause.
pub(crate) fn reconciliation_active(
    object: &Value,
    usual: &str,
    now: DateTime<Utc>,
) -> ConditionValue {
    let given = &object["spec"]["pausedUntil"];
    let is_date = time(object, "/spec/pausedUntil").is_some();
    if is_paused(object, now) {
        let until = if is_date {
            format!(": {}", text(object, "/spec/pausedUntil"))
        } else {
            " field removed".to_owned()
        };
        no("ReconciliationPaused", format!("Reconciliation paused until{until}"))
    } else if given.is_string() && !is_date && pause_flag(object).is_none() {
        ConditionValue::new(
            "True",
            "InvalidPausedUntilValue",
            "Invalid value provided for PausedUntil field",
        )
    } else {
        ConditionValue::new("True", usual, "Reconciliation active on resource")
    }
}

/// `True`, as expected.
pub(crate) fn yes(message: impl Into<String>) -> ConditionValue {
    ConditionValue::new("True", "AsExpected", message)
}

pub(crate) fn no(reason: &str, message: impl Into<String>) -> ConditionValue {
    ConditionValue::new("False", reason, message)
}

/// A stored condition's content.
pub(crate) fn content(condition: &Value) -> ConditionValue {
    let status = match text(condition, "/status") {
        "True" => "True",
        "False" => "False",
        _ => "Unknown",
    };
    ConditionValue::new(status, text(condition, "/reason"), text(condition, "/message"))
}

/// Sets a condition with the object's present generation, however old its content is.
pub(crate) fn stamp(object: &mut Value, kind: &str, value: &ConditionValue, now: DateTime<Utc>) {
    set_condition(object, kind, value, now);
    let generation = object["metadata"]["generation"].clone();
    let mut all = object["status"]["conditions"].as_array_mut().into_iter().flatten();
    if let Some(condition) = all.find(|condition| condition["type"] == kind) {
        condition["observedGeneration"] = generation;
        // The CRDs require a message, if only an empty one.
        condition["message"] = json!(value.message);
    }
}

/// The `ownerReferences` of an object that `owner` controls.
pub(crate) fn owned_by(owner: &Value) -> Value {
    json!([{
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": name(owner),
        "uid": owner["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    }])
}

/// Removes an annotation.
pub(crate) fn unannotate(object: &mut Value, key: &str) {
    let annotations = object["metadata"].get_mut("annotations");
    if let Some(annotations) = annotations.and_then(Value::as_object_mut) {
        annotations.remove(key);
    }
}

/// A short hash for names.
pub(crate) fn short_hash(value: &Value) -> String {
    blake3::hash(value.to_string().as_bytes()).to_hex()[..8].to_owned()
}
