//! Deletion: finalizers, grace periods and pod termination.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::meta::{bump_generation, has_finalizers, may_vanish, metadata, str_at};
use super::objects::{Key, key};
use super::{
    ApiError, Deleted, Edit, Removal, ResourceType, Scope, Store, WriteOutcome, resources,
};
use crate::clock::rfc3339;

/// The default pod grace period.
const DEFAULT_GRACE_SECONDS: i64 = 30;

impl Store {
    /// Deletes an object, or marks it when finalizers or a pod's grace period hold it.
    pub fn delete_with(
        &self,
        r: &ResourceType,
        ns: Option<&str>,
        name: &str,
        how: &Removal,
    ) -> Result<Deleted, ApiError> {
        let mut inner = self.lock();
        let key = key(ns, name);
        let old = inner.object(r, &key).cloned().ok_or_else(|| ApiError::not_found(r, name))?;
        how.preconditions.check(r, name, &old)?;
        let grace = if *r == resources::PODS { pod_grace(&old, how.grace_seconds) } else { 0 };
        let current = old["metadata"]["deletionGracePeriodSeconds"].as_i64();
        let already = old["metadata"]["deletionTimestamp"].is_string();
        // A second deletion can only shorten the wait.
        if already && current.unwrap_or(0) <= grace && !may_vanish(&old) {
            return Ok(Deleted::Terminating(old));
        }
        let mut object = (*old).clone();
        if !already {
            bump_generation(r, &mut object);
        }
        let meta = metadata(&mut object);
        meta.insert(
            "deletionTimestamp".to_owned(),
            json!(rfc3339(self.clock().now() + TimeDelta::seconds(grace))),
        );
        meta.insert("deletionGracePeriodSeconds".to_owned(), json!(grace));
        let how = Edit { scope: Scope::Whole, dry_run: how.dry_run };
        Ok(match self.put(&mut inner, r, key, object, how) {
            (object, WriteOutcome::Removed) => Deleted::Gone(object),
            (object, WriteOutcome::Created | WriteOutcome::Changed | WriteOutcome::Unchanged) => {
                Deleted::Terminating(object)
            }
        })
    }

    /// Runs indefinitely, removing pods that have stopped. Skips pods for which `held` is
    /// true (unresponsive node).
    ///
    /// Run one alongside the controllers: it is the part of the kubelet that confirms termination.
    pub async fn end_pods(&self, held: impl Fn(&Store, &Value) -> bool) {
        let mut revisions = self.changes();
        loop {
            revisions.borrow_and_update();
            let next = self.end_due_pods(&held);
            let due = async {
                match next {
                    Some(at) => self.clock().sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = due => {}
                alive = revisions.changed() => if alive.is_err() { return },
            }
        }
    }

    /// Removes the pods that are due; returns the next due time.
    fn end_due_pods(&self, held: &impl Fn(&Store, &Value) -> bool) -> Option<DateTime<Utc>> {
        let now = self.clock().now();
        let mut due: Vec<Key> = Vec::new();
        let mut next = None;
        for (key, until) in &self.lock().terminating {
            if *until <= now {
                due.push(key.clone());
            } else if next.is_none_or(|next| *until < next) {
                next = Some(*until);
            }
        }
        for (ns, name) in due {
            let Some(pod) = self.get(&resources::PODS, Some(&ns), &name) else {
                continue;
            };
            if held(self, &pod) || has_finalizers(&pod) {
                continue;
            }
            // Losing the race against another deletion is as good as winning it.
            let _ = self.modify(&resources::PODS, Some(&ns), &name, |pod| {
                metadata(pod).insert("deletionGracePeriodSeconds".to_owned(), json!(0));
            });
        }
        next
    }
}

fn pod_grace(pod: &Value, asked: Option<i64>) -> i64 {
    let over = matches!(str_at(pod, "/status/phase"), "Succeeded" | "Failed");
    if over || str_at(pod, "/spec/nodeName").is_empty() {
        return 0;
    }
    let own = pod.pointer("/spec/terminationGracePeriodSeconds").and_then(Value::as_i64);
    asked.or(own).unwrap_or(DEFAULT_GRACE_SECONDS).max(0)
}
