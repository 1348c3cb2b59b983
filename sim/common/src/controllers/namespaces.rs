//! Terminating namespaces: they remain until empty, and report what is left.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::informer::ChangeSet;
use super::{Controller, ReconcileContext};
use crate::store::Store;
use crate::store::resources::{self, NAMESPACES};
use crate::world::json::{ConditionValue, set_condition};

#[derive(Default)]
pub struct Namespaces {
    terminating: BTreeSet<String>,
}

impl Controller for Namespaces {
    fn name(&self) -> &'static str {
        "namespaces"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        change_set.of(&NAMESPACES) || (!self.terminating.is_empty() && !change_set.is_empty())
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for (_, ns) in cx.change_set.keys(&NAMESPACES) {
            let found = cx.store.get(&NAMESPACES, None, ns);
            if found.is_some_and(|ns| ns["metadata"]["deletionTimestamp"].is_string()) {
                self.terminating.insert(ns.clone());
            } else {
                self.terminating.remove(ns);
            }
        }
        for ns in self.terminating.clone() {
            let left = RemainingContent::in_namespace(cx.store, &ns);
            if left.objects.is_empty() {
                self.terminating.remove(&ns);
            }
            cx.modify(&NAMESPACES, None, &ns, |object| {
                left.write_status(object, cx.now);
            });
        }
        None
    }
}

/// Counts of a namespace's remaining objects, by resource and by finalizer.
#[derive(Default)]
struct RemainingContent {
    objects: BTreeMap<String, usize>,
    finalizers: BTreeMap<String, usize>,
}

impl RemainingContent {
    fn in_namespace(store: &Store, ns: &str) -> Self {
        let mut left = Self::default();
        for r in resources::every().filter(|r| r.namespaced) {
            let Ok((_, objects)) = store.snapshot(r, Some(ns), None) else {
                continue;
            };
            for object in objects {
                *left.objects.entry(format!("{}.{}", r.plural, r.group)).or_default() += 1;
                for finalizer in object["metadata"]["finalizers"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str)
                {
                    *left.finalizers.entry(finalizer.to_owned()).or_default() += 1;
                }
            }
        }
        left
    }

    /// Writes the counts to the namespace. This write removes an empty namespace.
    fn write_status(&self, ns: &mut Value, now: DateTime<Utc>) {
        if self.objects.is_empty() {
            ns["spec"]["finalizers"] = json!([]);
            return;
        }
        let content = format!("Some resources are remaining: {}", counted(&self.objects, "has"));
        set_condition(
            ns,
            "NamespaceContentRemaining",
            &ConditionValue::new("True", "SomeResourcesRemain", content),
            now,
        );
        if !self.finalizers.is_empty() {
            let kept = format!(
                "Some content in the namespace has finalizers remaining: {}",
                counted(&self.finalizers, "in")
            );
            set_condition(
                ns,
                "NamespaceFinalizersRemaining",
                &ConditionValue::new("True", "SomeFinalizersRemain", kept),
                now,
            );
        }
    }
}

fn counted(all: &BTreeMap<String, usize>, verb: &str) -> String {
    all.iter()
        .map(|(what, times)| format!("{what} {verb} {times} resource instances"))
        .collect::<Vec<_>>()
        .join(", ")
}
