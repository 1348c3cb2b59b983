//! Disruption budgets: how many pods may be evicted now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::{CachedPod, ChangeSet, PodKey};
use super::{Controller, ReconcileContext};
use crate::store::ResourceType;
use crate::store::resources::{PDBS, POSTGRESQLCLUSTERS, REPLICASETS, STATEFULSETS};
use crate::world::json::{ConditionValue, name, namespace, selects, set_condition};

/// Condition reason for a budget whose pods can't be counted.
pub(crate) const SYNC_FAILED: &str = "SyncFailed";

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
    /// For each budget, the names of the pods and their owners that it was last computed from.
    sources: BTreeMap<PodKey, BTreeSet<String>>,
}

impl BudgetController {
    fn is_affected(&self, cx: &ReconcileContext<'_>, key: &PodKey, selector: &Value) -> bool {
        let Some(sources) = self.sources.get(key) else {
            return true;
        };
        let changes = cx.change_set;
        let is_source = |(ns, name): &PodKey| *ns == key.0 && sources.contains(name);
        let neighbours = changes.pods.iter().filter(|(ns, _)| *ns == key.0);
        changes.pods.iter().any(is_source)
            || changed_owners(changes).any(is_source)
            || neighbours
                .filter_map(|pod| cx.informer.pod(pod))
                .any(|pod| selects(selector, &pod.object["metadata"]["labels"]))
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
            self.sources.remove(changed);
        }
        let sets = cx
            .change_set
            .keys(&PDBS)
            .chain(changed_owners(cx.change_set));
        let touched: BTreeSet<&str> = cx
            .change_set
            .pods
            .iter()
            .chain(sets)
            .map(|(ns, _)| ns.as_str())
            .collect();
        let budgets: Vec<Arc<Value>> = if std::mem::replace(&mut self.has_looked, true) {
            touched
                .into_iter()
                .flat_map(|ns| cx.store.list_in(&PDBS, ns))
                .collect()
        } else {
            cx.store.list(&PDBS)
        };
        for budget in &budgets {
            let ns = namespace(budget);
            let selector = &budget["spec"]["selector"];
            let key = (ns.to_owned(), name(budget).to_owned());
            if !self.is_affected(cx, &key, selector) {
                continue;
            }
            let pods: Vec<&CachedPod> = cx
                .informer
                .pods_in(ns)
                .map(|(_, pod)| pod)
                .filter(|p| selects(selector, &p.object["metadata"]["labels"]))
                .collect();
            let mut sources = BTreeSet::new();
            for pod in &pods {
                sources.insert(name(&pod.object).to_owned());
                sources.extend(pod.owner.iter().map(|(_, owner)| owner.clone()));
            }
            self.sources.insert(key, sources);
            let healthy = pods.iter().filter(|p| p.ready && !p.terminating).count();
            let expected = expected(cx, ns, &budget["spec"], &pods);
            let now = cx.now;
            cx.modify(&PDBS, Some(ns), name(budget), |b| match &expected {
                Ok(expected) => apply(b, *expected, healthy, now),
                Err(why) => fail(b, why, now),
            });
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

/// Writes a budget's status from the `expected` and `healthy` pod counts.
pub fn apply(budget: &mut Value, expected: usize, healthy: usize, now: DateTime<Utc>) {
    let desired = desired_healthy(&budget["spec"], expected);
    let allowed = if expected > 0 {
        healthy.saturating_sub(desired)
    } else {
        0
    };
    let generation = budget["metadata"]["generation"].as_u64().unwrap_or(1);
    let status = &mut budget["status"];
    // This count accounts for evictions that were just granted.
    *status = json!({
        "conditions": status["conditions"],
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": allowed,
        "expectedPods": expected,
        "observedGeneration": generation,
    });
    let (word, reason) = if allowed > 0 {
        ("True", "SufficientPods")
    } else {
        ("False", "InsufficientPods")
    };
    set_condition(
        budget,
        "DisruptionAllowed",
        &ConditionValue::new(word, reason, ""),
        now,
    );
    if let Some(condition) = budget["status"]["conditions"]
        .as_array_mut()
        .and_then(|c| c.first_mut())
    {
        condition["message"] = json!("");
    }
}

fn desired_healthy(spec: &Value, expected: usize) -> usize {
    match (&spec["minAvailable"], &spec["maxUnavailable"]) {
        (Value::Null, Value::Null) => 0,
        (Value::Null, max) => expected.saturating_sub(scaled(max, expected)),
        (least, _) => scaled(least, expected),
    }
}

/// A count or a percentage, rounded up, as the disruption controller does.
fn scaled(value: &Value, of: usize) -> usize {
    if let Some(n) = value.as_u64() {
        return usize::try_from(n).unwrap_or(usize::MAX);
    }
    let percent = value
        .as_str()
        .and_then(|s| s.trim_end_matches('%').parse::<usize>().ok())
        .unwrap_or(0);
    (of * percent).div_ceil(100)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ApiService;
    use crate::clock::SimClock;
    use crate::controllers::Controllers;
    use crate::store::Store;
    use crate::store::resources::PODS;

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
        create(
            &PDBS,
            json!({"maxUnavailable": 0, "selector": {"matchLabels": labels}}),
        );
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

    fn check(spec: &Value, expected: usize, healthy: usize, desired: u64, allowed: u64) {
        let mut budget = json!({ "metadata": { "generation": 2 }, "spec": spec });
        apply(&mut budget, expected, healthy, DateTime::UNIX_EPOCH);
        let status = &budget["status"];
        let seen = (
            status["desiredHealthy"].as_u64(),
            status["disruptionsAllowed"].as_u64(),
        );
        assert_eq!(
            seen,
            (Some(desired), Some(allowed)),
            "{spec} {expected} {healthy}"
        );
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
