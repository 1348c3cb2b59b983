//! Disruption budgets: how many pods may be evicted now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::{CachedPod, ChangeSet, PodKey};
use super::{Controller, ReconcileContext, has_same_spec};
use crate::store::ResourceType;
use crate::store::resources::{PDBS, POSTGRESQLCLUSTERS, REPLICASETS, STATEFULSETS};
use crate::world::budgets::{SYNC_FAILED, apply};
use crate::world::json::{ConditionValue, field, meta, name, namespace, selects, set_condition};

/// The kinds whose [`scale`] counts.
const OWNERS: [&ResourceType; 3] = [&REPLICASETS, &STATEFULSETS, &POSTGRESQLCLUSTERS];

fn changed_owners(changes: &ChangeSet) -> impl Iterator<Item = &PodKey> {
    OWNERS.into_iter().flat_map(|kind| changes.keys(kind))
}

/// Maintains the status of every budget.
#[derive(Default)]
pub struct BudgetController {
    /// Whether the initial sync is done.
    has_looked: bool,
    computed: BTreeMap<PodKey, Computed>,
}

/// What a budget's status was last computed from.
struct Computed {
    pods: BTreeSet<PodKey>,
    /// The names of the pods' owners.
    owners: BTreeSet<String>,
    /// The expected and the healthy pods.
    counts: (Result<usize, String>, usize),
    /// The budget as this controller left it.
    written: Arc<Value>,
}

impl BudgetController {
    /// A budget's pods. Only those that it had, and those that have changed, can be among them.
    fn selected<'a>(
        &self,
        cx: &ReconcileContext<'a>,
        key: &PodKey,
        selector: &Value,
    ) -> (BTreeSet<PodKey>, Vec<&'a CachedPod>) {
        let candidates: Vec<(&PodKey, &CachedPod)> = match self.computed.get(key) {
            Some(last) => {
                let keys = last.pods.union(&cx.change_set.pods).filter(|pod| pod.0 == key.0);
                keys.filter_map(|pod| Some((pod, cx.informer.pod(pod)?))).collect()
            }
            None => cx.informer.pods_in(&key.0).collect(),
        };
        candidates
            .into_iter()
            .filter(|(_, pod)| selects(selector, meta(&pod.object, "labels")))
            .map(|(key, pod)| (key.clone(), pod))
            .unzip()
    }

    fn is_affected(&self, cx: &ReconcileContext<'_>, key: &PodKey, selector: &Value) -> bool {
        let Some(Computed { pods, owners, .. }) = self.computed.get(key) else {
            return true;
        };
        let changes = cx.change_set;
        let is_owner = |(ns, name): &PodKey| *ns == key.0 && owners.contains(name);
        let neighbours = changes.pods.iter().filter(|(ns, _)| *ns == key.0);
        !changes.pods.is_disjoint(pods)
            || changed_owners(changes).any(is_owner)
            || neighbours
                .filter_map(|pod| cx.informer.pod(pod))
                .any(|pod| selects(selector, meta(&pod.object, "labels")))
    }
}

impl Controller for BudgetController {
    fn name(&self) -> &'static str {
        "budgets"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.pods.is_empty()
            || change_set.of(&PDBS)
            || changed_owners(change_set).next().is_some()
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for changed in cx.change_set.keys(&PDBS) {
            let stored = cx.store.get(&PDBS, Some(&changed.0), &changed.1);
            let both = stored.zip(self.computed.get(changed));
            if !both.is_some_and(|(stored, last)| Arc::ptr_eq(&stored, &last.written)) {
                self.computed.remove(changed);
            }
        }
        let changed = cx.change_set.keys(&PDBS);
        let sets = changed
            .filter(|key| !self.computed.contains_key(key))
            .chain(changed_owners(cx.change_set));
        let touched: BTreeSet<&str> =
            cx.change_set.pods.iter().chain(sets).map(|(ns, _)| ns.as_str()).collect();
        let budgets: Vec<Arc<Value>> = if std::mem::replace(&mut self.has_looked, true) {
            touched.into_iter().flat_map(|ns| cx.store.list_in(&PDBS, ns)).collect()
        } else {
            cx.store.list(&PDBS)
        };
        for budget in &budgets {
            let ns = namespace(budget);
            let selector = field(field(budget, "spec"), "selector");
            let key = (ns.to_owned(), name(budget).to_owned());
            if !self.is_affected(cx, &key, selector) {
                continue;
            }
            let (keys, pods) = self.selected(cx, &key, selector);
            let healthy = pods.iter().filter(|p| p.ready && !p.terminating).count();
            let counts = (expected(cx, ns, &budget["spec"], &pods), healthy);
            let is_current =
                |last: &Computed| last.counts == counts && Arc::ptr_eq(&last.written, budget);
            let written = if self.computed.get(&key).is_some_and(is_current) {
                Some(budget.clone())
            } else {
                cx.modify(&PDBS, Some(ns), name(budget), |b| match &counts.0 {
                    Ok(expected) => apply(b, *expected, healthy, cx.now),
                    Err(why) => fail(b, why, cx.now),
                })
            };
            let last = self.computed.remove(&key).map(|last| last.written);
            // Otherwise the next pass looks at all pods.
            let is_plain = |written: &Arc<Value>| {
                has_same_spec(written, budget)
                    && last.is_none_or(|last| has_same_spec(&last, budget))
            };
            if let Some(written) = written.filter(is_plain) {
                let computed = Computed {
                    pods: keys,
                    owners: pods
                        .iter()
                        .filter_map(|pod| Some(pod.owner.as_ref()?.1.clone()))
                        .collect(),
                    counts,
                    written,
                };
                self.computed.insert(key, computed);
            }
        }
        None
    }
}

/// The expected number of pods, or why it is unknown.
///
/// An integer `minAvailable` uses the existing pods. Anything else uses the scale of their
/// controllers and ignores pods without one. A budget with neither limit expects none.
fn expected(
    cx: &ReconcileContext<'_>,
    ns: &str,
    spec: &Value,
    pods: &[&CachedPod],
) -> Result<usize, String> {
    if spec["maxUnavailable"].is_null() && !spec["minAvailable"].is_string() {
        let has_limit = !spec["minAvailable"].is_null();
        return Ok(if has_limit { pods.len() } else { 0 });
    }
    let mut owners: BTreeMap<&str, usize> = BTreeMap::new();
    for (kind, owner) in pods.iter().filter_map(|pod| pod.owner.as_ref()) {
        if !owners.contains_key(owner.as_str()) {
            owners.insert(owner, scale(cx, ns, kind, owner)?);
        }
    }
    Ok(owners.values().sum())
}

/// A controller's desired replica count.
fn scale(cx: &ReconcileContext<'_>, ns: &str, kind: &str, owner: &str) -> Result<usize, String> {
    let (resource, replicas) = match kind {
        "ReplicaSet" => (&REPLICASETS, "/spec/replicas"),
        "StatefulSet" => (&STATEFULSETS, "/spec/replicas"),
        "Cluster" => (&POSTGRESQLCLUSTERS, "/spec/instances"),
        _ => {
            return Err(format!(
                "{}s does not implement the scale subresource",
                kind.to_lowercase()
            ));
        }
    };
    let object = cx.store.get(resource, Some(ns), owner);
    Ok(object
        .and_then(|o| o.pointer(replicas)?.as_u64())
        .and_then(|n| usize::try_from(n).ok())
        .unwrap_or(0))
}

/// Reports that the pods can't be counted, which blocks all evictions.
fn fail(budget: &mut Value, why: &str, now: DateTime<Utc>) {
    budget["status"]["disruptionsAllowed"] = json!(0);
    set_condition(
        budget,
        "DisruptionAllowed",
        &ConditionValue::new("False", SYNC_FAILED, why),
        now,
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ApiService;
    use crate::clock::SimClock;
    use crate::controllers::Controllers;
    use crate::store::resources::PODS;
    use crate::store::{Preconditions, Store};

    #[tokio::test(start_paused = true)]
    async fn a_budget_follows_its_owners_scale_and_its_pods_labels() {
        let store = Store::new(SimClock::new(DateTime::UNIX_EPOCH, 1.0), 0);
        let mut controllers = Controllers::for_workloads(ApiService::new(store.clone()), 0);
        let create = |kind, spec| {
            let object = json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": spec});
            store.create(kind, object).unwrap();
        };
        let labels = json!({"app": "db"});
        let template = json!({"metadata": {"labels": labels}, "spec": {"containers": []}});
        create(&STATEFULSETS, json!({"replicas": 1, "template": template}));
        create(&PDBS, json!({"maxUnavailable": 0, "selector": {"matchLabels": labels}}));
        controllers.settle();
        for (kind, name, field, value, expected) in [
            (&PODS, "db-0", "/metadata/labels/app", json!("other"), 0),
            (&PODS, "db-0", "/metadata/labels/app", json!("db"), 1),
            (&STATEFULSETS, "db", "/spec/replicas", json!(3), 3),
            (&STATEFULSETS, "db", "/spec/replicas", json!(2), 2),
        ] {
            let change = |object: &mut Value| *object.pointer_mut(field).unwrap() = value;
            store.modify(kind, Some("shop"), name, change).unwrap();
            controllers.settle();
            let budget = store.get(&PDBS, Some("shop"), "db").unwrap();
            assert_eq!(budget["status"]["expectedPods"], expected, "{name}{field}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_budget_misses_a_pod_whose_removal_has_left_the_log() {
        let store = Store::new(SimClock::new(DateTime::UNIX_EPOCH, 1.0), 0);
        let mut controllers = Controllers::for_workloads(ApiService::new(store.clone()), 0);
        let labels = json!({"app": "db"});
        let metadata = json!({"name": "db", "namespace": "shop", "labels": labels});
        let limit = json!({"minAvailable": 1, "selector": {"matchLabels": labels}});
        for (kind, spec) in [(&PODS, json!({"containers": []})), (&PDBS, limit)] {
            let object = json!({"metadata": metadata, "spec": spec});
            store.create(kind, object).unwrap();
        }
        let mut expected_pods = || {
            controllers.settle();
            store.get(&PDBS, Some("shop"), "db").unwrap()["status"]["expectedPods"].clone()
        };
        assert_eq!(expected_pods(), 1);

        store.delete(&PODS, Some("shop"), "db", &Preconditions::default()).unwrap();
        store.compact(0);
        assert_eq!(expected_pods(), 0);
    }

    fn check(spec: &Value, expected: usize, healthy: usize, desired: u64, allowed: u64) {
        let mut budget = json!({ "metadata": { "generation": 2 }, "spec": spec });
        apply(&mut budget, expected, healthy, DateTime::UNIX_EPOCH);
        let status = &budget["status"];
        let seen = (status["desiredHealthy"].as_u64(), status["disruptionsAllowed"].as_u64());
        assert_eq!(seen, (Some(desired), Some(allowed)), "{spec} {expected} {healthy}");
    }

    #[test]
    fn allowed_disruptions_follow_the_budget_spec() {
        check(&json!({ "minAvailable": 1 }), 2, 2, 1, 1);
        check(&json!({ "minAvailable": 1 }), 1, 1, 1, 0);
        check(&json!({ "minAvailable": "100%" }), 3, 3, 3, 0);
        check(&json!({ "maxUnavailable": 0 }), 3, 3, 3, 0);
        check(&json!({ "maxUnavailable": "50%" }), 3, 3, 1, 2);
        check(&json!({ "maxUnavailable": 1 }), 3, 2, 2, 0);
        check(&json!({ "maxUnavailable": 1 }), 3, 1, 2, 0);
    }
}
