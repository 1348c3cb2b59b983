//! The catalog operator's sync of a namespace: the subscriptions' status, and new InstallPlans.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{CLUSTERSERVICEVERSIONS, INSTALLPLANS, SUBSCRIPTIONS};
use windlass_sim_common::world::json::{
    ConditionValue, annotation, drop_condition, name, namespace, put, set_condition, text,
};

use super::catalogs::CatalogRegistries;
use super::plans::PlanCauses;
use super::queue::{OlmQueue, OlmTask};
use super::resolver::{ResolvedEdge, resolve};
use super::unpack::BundleUnpacker;
use super::writes::{change, delete};
use crate::objects::{self, GENERATED_BY};

/// How many plans a namespace keeps.
const KEPT_PLANS: usize = 5;
/// How long a new plan has no status.
const WITHOUT_STATUS: TimeDelta = TimeDelta::milliseconds(30);

const RESOLUTION_FAILED: &str = "ResolutionFailed";
const UNPACK_FAILED: &str = "BundleUnpackFailed";
const PLAN_CONDITIONS: [&str; 3] =
    ["InstallPlanPending", "InstallPlanFailed", "InstallPlanMissing"];

#[derive(Default)]
pub(super) struct SubscriptionController {
    unpacker: BundleUnpacker,
    /// By namespace.
    drafts: BTreeMap<String, PlanDraft>,
}

/// A plan that is stored, but has no status yet.
struct PlanDraft {
    stored: Arc<Value>,
    status: Value,
    /// The subscriptions whose target has changed, each with that CSV. Only they will refer to it.
    targets: BTreeMap<String, String>,
}

impl SubscriptionController {
    pub(super) fn sync(
        &mut self,
        cx: &ReconcileContext<'_>,
        queue: &mut OlmQueue,
        catalogs: &CatalogRegistries,
        causes: &mut PlanCauses,
        ns: &str,
    ) {
        let all = cx.store.list_in(&SUBSCRIPTIONS, ns);
        causes.note_channels(&all);
        if let Some(draft) = self.drafts.remove(ns) {
            return finish(cx, &all, &draft);
        }
        prune_plans(cx, ns);
        if !is_settled(cx, &all) || all.iter().all(|one| is_waiting(one)) {
            return;
        }
        let csvs = cx.store.list_in(&CLUSTERSERVICEVERSIONS, ns);
        let mut edges = match resolve(&catalogs.visible(ns), &all, &csvs) {
            Ok(edges) => edges,
            Err(failure) => return mark_all(cx, &all, RESOLUTION_FAILED, &failure),
        };
        let obstacles = edges.iter().map(|one| self.unpacker.obstacle(cx, queue, one));
        let obstacles: Vec<_> = obstacles.flatten().collect();
        if let Some((kind, value)) = obstacles.iter().min_by_key(|one| one.0 != UNPACK_FAILED) {
            return mark_all(cx, &all, kind, value);
        }
        // The order of a plan's CSVs varies.
        if queue.rng.chance(0.5) {
            edges.reverse();
        }
        let draft = draft(cx, ns, &all, &edges);
        causes.resolved(ns, draft.as_ref().map(|draft| name(&draft.stored)));
        if let Some(draft) = draft {
            self.drafts.insert(ns.to_owned(), draft);
            queue.at(OlmTask::Resolve(ns.to_owned()), cx.now + WITHOUT_STATUS);
        } else {
            for subscription in &all {
                update(cx, subscription, clear_failures);
            }
        }
    }
}

/// Changes a subscription's status; returns whether that made a difference.
fn update(cx: &ReconcileContext<'_>, subscription: &Value, f: impl FnOnce(&mut Value)) -> bool {
    let mut new = subscription.clone();
    f(&mut new);
    new != *subscription
        && change(cx, &SUBSCRIPTIONS, subscription, |object| {
            object["status"] = new["status"].take();
            object["status"]["lastUpdated"] = json!(rfc3339(cx.now));
        })
}

fn mark_all(cx: &ReconcileContext<'_>, all: &[Arc<Value>], kind: &str, value: &ConditionValue) {
    for subscription in all {
        update(cx, subscription, |one| {
            set_condition(one, kind, value, cx.now);
        });
    }
}

fn clear_failures(subscription: &mut Value) {
    for kind in ["BundleUnpacking", UNPACK_FAILED, RESOLUTION_FAILED] {
        remove_condition(subscription, kind);
    }
}

fn remove_condition(subscription: &mut Value, kind: &str) {
    if subscription["status"]["conditions"].is_array() {
        drop_condition(subscription, kind);
    }
}

fn plan_name(subscription: &Value) -> &str {
    text(subscription, "/status/installPlanRef/name")
}

fn is_waiting(subscription: &Value) -> bool {
    !plan_name(subscription).is_empty() && subscription["status"]["state"] == "UpgradePending"
}

fn generation(plan: &Value) -> i64 {
    plan["spec"]["generation"].as_i64().unwrap_or(0)
}

fn prune_plans(cx: &ReconcileContext<'_>, ns: &str) {
    let mut plans = cx.store.list_in(&INSTALLPLANS, ns);
    plans.sort_by_key(|plan| generation(plan));
    for plan in plans.iter().rev().skip(KEPT_PLANS) {
        delete(cx, &INSTALLPLANS, plan);
    }
}

/// Brings each status up to date. A write causes another sync, so resolution waits for that.
fn is_settled(cx: &ReconcileContext<'_>, all: &[Arc<Value>]) -> bool {
    let mut is_settled = true;
    for subscription in all {
        let mut is_stuck = false;
        let changed = update(cx, subscription, |one| {
            follow_plan(cx, one);
            is_stuck = !find_creator(cx, one);
            follow_csv(cx, one);
        });
        is_settled &= !changed && !is_stuck;
    }
    is_settled
}

/// Shows the phase of the plan that it refers to, even a superseded one.
fn follow_plan(cx: &ReconcileContext<'_>, subscription: &mut Value) {
    if plan_name(subscription).is_empty() {
        return;
    }
    let ns = Some(namespace(subscription));
    let plan = cx.store.get(&INSTALLPLANS, ns, plan_name(subscription));
    let [pending, failed, missing] = PLAN_CONDITIONS;
    let shown = match plan.as_deref().map(|plan| text(plan, "/status/phase")) {
        Some("Complete") => None,
        Some("Failed") => Some((failed, "InstallComponentFailed")),
        Some(phase) => Some((pending, phase)),
        None if is_waiting(subscription) => {
            for key in ["installPlanRef", "installplan", "currentCSV", "state"] {
                put(&mut subscription["status"], key, Value::Null);
            }
            None
        }
        None => Some((missing, "ReferencedInstallPlanNotFound")),
    };
    let message = plan.as_deref().map_or("", |plan| text(plan, "/status/message"));
    for kind in PLAN_CONDITIONS {
        match shown.filter(|shown| shown.0 == kind) {
            Some((_, reason)) => {
                let value = ConditionValue::new("True", reason, message);
                set_condition(subscription, kind, &value, cx.now);
            }
            None => remove_condition(subscription, kind),
        }
    }
}

/// A generated subscription without a plan refers to the one that created it. If that is gone,
/// every sync of the namespace fails, and no condition says so.
fn find_creator(cx: &ReconcileContext<'_>, subscription: &mut Value) -> bool {
    let creator = annotation(subscription, GENERATED_BY);
    if creator.is_empty() || !plan_name(subscription).is_empty() {
        return true;
    }
    let Some(plan) = cx.store.get(&INSTALLPLANS, Some(namespace(subscription)), creator) else {
        return false;
    };
    let first = text(subscription, "/spec/startingCSV").to_owned();
    let known = subscription["status"]["installPlanGeneration"].clone();
    objects::await_plan(subscription, &plan, &first);
    put(&mut subscription["status"], "installPlanGeneration", known);
    true
}

/// `AtLatestKnown` and `installedCSV` mean only that the CSV exists.
fn follow_csv(cx: &ReconcileContext<'_>, subscription: &mut Value) {
    let current = text(subscription, "/status/currentCSV").to_owned();
    if current.is_empty() {
        return;
    }
    let ns = Some(namespace(subscription));
    if cx.store.get(&CLUSTERSERVICEVERSIONS, ns, &current).is_some() {
        subscription["status"]["state"] = json!("AtLatestKnown");
        subscription["status"]["installedCSV"] = json!(current);
    } else {
        subscription["status"]["state"] = json!("UpgradePending");
    }
}

/// If any target has changed, stores a plan with all pending updates. Older plans stay approvable.
fn draft(
    cx: &ReconcileContext<'_>,
    ns: &str,
    all: &[Arc<Value>],
    edges: &[ResolvedEdge],
) -> Option<PlanDraft> {
    let targets: BTreeMap<String, String> = edges
        .iter()
        .filter(|edge| text(&edge.subscription, "/status/currentCSV") != edge.bundle.name)
        .map(|edge| (name(&edge.subscription).to_owned(), edge.bundle.name.clone()))
        .collect();
    if targets.is_empty() {
        return None;
    }
    let plans = cx.store.list_in(&INSTALLPLANS, ns);
    let known = all.iter().filter_map(|one| one["status"]["installPlanGeneration"].as_i64());
    let newest = plans.iter().map(|plan| generation(plan)).chain(known).max();
    let steps = edges.iter().flat_map(|edge| {
        objects::plan_steps(&edge.bundle, &edge.subscription, edge.replaces.as_deref())
    });
    let owners: Vec<&Value> = all.iter().map(|one| &**one).collect();
    let mut plan = objects::plan(&owners, newest.unwrap_or(0) + 1, &steps.collect::<Vec<_>>());
    let status = plan.as_object_mut()?.remove("status")?;
    Some(PlanDraft { stored: cx.create(&INSTALLPLANS, plan)?, status, targets })
}

/// Writes a new plan's status. A plan that a client has changed before that never gets one.
fn finish(cx: &ReconcileContext<'_>, all: &[Arc<Value>], draft: &PlanDraft) {
    let plan = &draft.stored;
    let now = cx.store.get(&INSTALLPLANS, Some(namespace(plan)), name(plan));
    if now.as_ref() != Some(plan) {
        let message = "error ensuring InstallPlan: the object has been modified";
        let value = ConditionValue::new("True", "EnsureInstallPlanFailed", message);
        return mark_all(cx, all, UNPACK_FAILED, &value);
    }
    change(cx, &INSTALLPLANS, plan, |plan| {
        plan["status"] = draft.status.clone();
    });
    for subscription in all {
        update(cx, subscription, |one| match draft.targets.get(name(one)) {
            // These keep their conditions about unpacking until the namespace resolves again.
            Some(csv) => {
                objects::await_plan(one, plan, csv);
                remove_condition(one, RESOLUTION_FAILED);
            }
            None => clear_failures(one),
        });
    }
}
