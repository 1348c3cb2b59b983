//! Evictions and disruption budgets.

use std::sync::Arc;

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::reply::{self, Reply};
use super::request::ApiRequest;
use super::selector::Selector;
use super::write::removal;
use crate::audit::DeletedPod;
use crate::disruption::{Cause, Kind};
use crate::store::{ApiError, Removal, ResourceType, StatusCause, Store, resources};
use crate::world::budgets::SYNC_FAILED;
use crate::world::json::{condition, name, namespace, text, time};
use crate::world::rhel;
use crate::world::virtual_machines::refuse_eviction;

/// A disruption budget's current counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetAllowance {
    /// The expected number of pods.
    pub expected: i64,
    /// Pods that are ready and not terminating.
    pub healthy: i64,
    /// Pods that must stay ready.
    pub desired: i64,
}

impl BudgetAllowance {
    /// Pods that may be evicted now.
    pub fn allowed(self) -> i64 {
        if self.expected == 0 { 0 } else { (self.healthy - self.desired).max(0) }
    }

    /// Computes a budget from the existing pods and their owners' replica counts.
    pub fn of(store: &Store, pdb: &Value) -> Result<Self, ApiError> {
        let ns = pdb["metadata"]["namespace"].as_str();
        let selector = Selector::of_object(&pdb["spec"]["selector"])?;
        let (_, pods) = store.snapshot(&resources::PODS, ns, None)?;
        let pods: Vec<Arc<Value>> =
            pods.into_iter().filter(|p| selector.matches(p) && !is_over(p)).collect();
        let healthy = pods.iter().filter(|p| is_ready(p) && !is_terminating(p)).count();
        let spec = &pdb["spec"];
        let expected = match (&spec["minAvailable"], &spec["maxUnavailable"]) {
            (Value::Null, Value::Null) => 0,
            (Value::Number(_), Value::Null) => count(pods.len()),
            _ => expected(store, ns, &pods),
        };
        let desired = if spec["maxUnavailable"].is_null() {
            share(&spec["minAvailable"], expected)
        } else {
            (expected - share(&spec["maxUnavailable"], expected)).max(0)
        };
        Ok(Self { expected, healthy: count(healthy), desired })
    }

    /// The budget's `status`, as the disruption controller writes it.
    pub fn status(self, pdb: &Value) -> Value {
        json!({
            "currentHealthy": self.healthy,
            "desiredHealthy": self.desired,
            "disruptionsAllowed": self.allowed(),
            "expectedPods": self.expected,
            "observedGeneration": pdb["metadata"]["generation"],
            "conditions": pdb["status"].get("conditions").cloned().unwrap_or_else(|| json!([])),
        })
    }
}

fn count(n: usize) -> i64 {
    i64::try_from(n).unwrap_or(i64::MAX)
}

/// A number, or a percentage of `whole` rounded up.
fn share(value: &Value, whole: i64) -> i64 {
    let percent = value.as_str().and_then(|s| s.trim_end_matches('%').parse::<i64>().ok());
    value.as_i64().or(percent.map(|p| (p * whole + 99) / 100)).unwrap_or(0)
}

/// The total replicas of these pods' controllers. A pod without one does not count, and one whose
/// controller has no known size counts as one.
fn expected(store: &Store, ns: Option<&str>, pods: &[Arc<Value>]) -> i64 {
    let mut owners = std::collections::BTreeMap::new();
    let mut alone = 0;
    for owner in pods.iter().filter_map(|pod| controller(pod)) {
        match replicas(store, ns, owner).map(|n| (owner["uid"].to_string(), n)) {
            Some((uid, n)) => _ = owners.insert(uid, n),
            None => alone += 1,
        }
    }
    alone + owners.values().sum::<i64>()
}

fn controller(object: &Value) -> Option<&Value> {
    object["metadata"]["ownerReferences"].as_array()?.iter().find(|o| o["controller"] == true)
}

fn replicas(store: &Store, ns: Option<&str>, owner: &Value) -> Option<i64> {
    let sets: &[&ResourceType] =
        &[&resources::REPLICASETS, &resources::STATEFULSETS, &resources::DEPLOYMENTS];
    let r = sets.iter().find(|r| owner["kind"] == r.kind)?;
    let set = store.get(r, ns, owner["name"].as_str()?)?;
    if let Some(deployment) = controller(&set).filter(|o| o["kind"] == "Deployment") {
        return replicas(store, ns, deployment);
    }
    Some(set.pointer("/spec/replicas").and_then(Value::as_i64).unwrap_or(1))
}

fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array();
    conditions.into_iter().flatten().any(|c| c["type"] == "Ready" && c["status"] == "True")
}

fn is_terminating(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_string()
}

fn is_over(pod: &Value) -> bool {
    matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
}

/// The webhook with which KubeVirt intercepts evictions.
const INTERCEPTOR: &str = "virt-launcher-eviction-interceptor.kubevirt.io";

/// Evicts the pod that the path names, if its budget allows. The caller lets one eviction run at a
/// time.
pub(super) fn evict(store: &Store, request: &ApiRequest) -> Result<Reply, ApiError> {
    let ns = request.target.ns();
    let name = request.target.name()?;
    let eviction = request.json()?;
    // The path implies the kind, so the body may omit it.
    let kind = eviction["kind"].as_str().unwrap_or("Eviction");
    let version = eviction["apiVersion"].as_str().unwrap_or("policy/v1");
    if !eviction.is_object()
        || kind != "Eviction"
        || !matches!(version, "policy/v1" | "policy/v1beta1")
    {
        return Err(ApiError::bad_request("the body of an eviction must be a policy/v1 Eviction"));
    }
    if eviction["metadata"]["name"].as_str().is_some_and(|given| given != name) {
        return Err(ApiError::bad_request("name in URL does not match name in Eviction object"));
    }
    let how = removal(request, eviction.get("deleteOptions"))?;
    let pod = store
        .get(&resources::PODS, ns, name)
        .ok_or_else(|| ApiError::not_found(&resources::PODS, name))?;
    how.preconditions.check(&resources::PODS, name, &pod)?;
    if let Some(why) = refuse_eviction(store, &pod, how.dry_run) {
        let message = format!("admission webhook \"{INTERCEPTOR}\" denied the request: {why}");
        return Err(ApiError::new(429, "TooManyRequests", message));
    }
    evict_pod(store, &pod, &how)?;
    if !how.dry_run {
        let node = text(&pod, "/spec/nodeName");
        let object = store.get(&resources::NODES, None, node).unwrap_or_default();
        store.note_disruption(Kind::Drain, node, rhel::pool_of(&object), Cause::Client);
    }
    Ok(reply::success(201, &json!({})))
}

/// Deletes a pod if its budget allows.
pub fn evict_pod(store: &Store, pod: &Value, how: &Removal) -> Result<(), ApiError> {
    let ns = Some(namespace(pod));
    let pdb = guarding(store, ns, pod)?;
    if let Some(pdb) = &pdb {
        check(store, pdb, pod)?;
    }
    store.delete_with(&resources::PODS, ns, name(pod), how)?;
    if let Some(pdb) = pdb.filter(|_| !how.dry_run) {
        let budget = BudgetAllowance::of(store, &pdb)?;
        let name = pdb["metadata"]["name"].as_str().unwrap_or_default();
        store.modify(&resources::PDBS, ns, name, |pdb| {
            pdb["status"] = budget.status(pdb);
        })?;
    }
    Ok(())
}

/// The pod that a deletion is about to take without an eviction.
pub(super) fn bypassed_by(store: &Store, request: &ApiRequest) -> Option<DeletedPod> {
    let target = &request.target;
    if *target.resource != resources::PODS {
        return None;
    }
    let ns = target.ns()?;
    let pod = store.get(&resources::PODS, Some(ns), target.name.as_deref()?)?;
    if is_terminating(&pod) {
        return None;
    }
    let mut leaving = store.list_in(&resources::PODS, ns);
    leaving.retain(|it| is_terminating(it));
    let has_leaving_peer = store.list_in(&resources::PDBS, ns).iter().any(|pdb| {
        Selector::of_object(&pdb["spec"]["selector"]).is_ok_and(|selector| {
            selector.matches(&pod) && leaving.iter().any(|it| selector.matches(it))
        })
    });
    let has_short_budget = store.list_in(&resources::PDBS, ns).iter().any(|pdb| {
        Selector::of_object(&pdb["spec"]["selector"]).is_ok_and(|it| it.matches(&pod))
            && BudgetAllowance::of(store, pdb).is_ok_and(|it| it.healthy < it.expected)
    });
    let grace = pod["spec"]["terminationGracePeriodSeconds"].as_i64();
    let trial = Removal { dry_run: true, ..Removal::default() };
    Some(DeletedPod {
        at: store.clock().now(),
        created: time(&pod, "/metadata/creationTimestamp").unwrap_or_else(|| store.clock().now()),
        namespace: ns.to_owned(),
        name: name(&pod).to_owned(),
        node: text(&pod, "/spec/nodeName").to_owned(),
        is_protected: evict_pod(store, &pod, &trial).is_err(),
        has_leaving_peer,
        is_ready: is_ready(&pod),
        has_short_budget,
        grace: TimeDelta::try_seconds(grace.unwrap_or(30)).unwrap_or_default(),
    })
}

/// The one budget that covers a pod, unless the pod no longer needs protection.
fn guarding(store: &Store, ns: Option<&str>, pod: &Value) -> Result<Option<Arc<Value>>, ApiError> {
    if is_over(pod) || is_terminating(pod) || pod["status"]["phase"] == "Pending" {
        return Ok(None);
    }
    let mut guards = Vec::new();
    for pdb in store.snapshot(&resources::PDBS, ns, None)?.1 {
        if Selector::of_object(&pdb["spec"]["selector"])?.matches(pod) {
            guards.push(pdb);
        }
    }
    if guards.len() > 1 {
        let message = "This pod has more than one PodDisruptionBudget, which the eviction \
             subresource does not support.";
        return Err(ApiError::new(500, "InternalError", message));
    }
    Ok(guards.pop())
}

fn check(store: &Store, pdb: &Value, pod: &Value) -> Result<(), ApiError> {
    let violation = "Cannot evict pod as it would violate the pod's disruption budget.";
    let refusal = ApiError::new(429, "TooManyRequests", violation);
    let name = pdb["metadata"]["name"].as_str().unwrap_or_default();
    let budget = BudgetAllowance::of(store, pdb)?;
    let failed = condition(pdb, "DisruptionAllowed").filter(|c| c["reason"] == SYNC_FAILED);
    if !is_ready(pod) {
        // An unready pod is free to evict while the budget is met, or always with `AlwaysAllow`.
        let always = pdb["spec"]["unhealthyPodEvictionPolicy"] == "AlwaysAllow";
        let is_met = failed.is_none() && budget.healthy >= budget.desired && budget.desired > 0;
        if always || is_met {
            return Ok(());
        }
    }
    if let Some(failed) = failed {
        let why = failed["message"].as_str().unwrap_or_default();
        let message = format!(
            "The disruption budget {name} does not allow evicting pods currently because it \
             failed sync: {why}"
        );
        return Err(refusal.because(&[StatusCause::new("DisruptionBudget", "", message)]));
    }
    if budget.allowed() > 0 {
        return Ok(());
    }
    let BudgetAllowance { desired, healthy, .. } = budget;
    let message = format!(
        "The disruption budget {name} needs {desired} healthy pods and has {healthy} currently"
    );
    Err(refusal.because(&[StatusCause::new("DisruptionBudget", "", message)]))
}
