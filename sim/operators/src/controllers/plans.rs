//! Runs approved InstallPlans, whatever their age, and records who caused each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::controllers::informer::PodKey;
use windlass_sim_common::controllers::ledger::PlanApproval;
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::resources::{CLUSTERSERVICEVERSIONS, INSTALLPLANS};
use windlass_sim_common::world::json::{
    ConditionValue, name, namespace, set_condition, text, time,
};

use super::queue::{OlmQueue, OlmTask};
use super::writes::change;

/// How long a step that fails is retried.
const RETRIES: TimeDelta = TimeDelta::seconds(60);

/// Tells what a client has caused from what OLM and the products do by themselves.
#[derive(Default)]
pub(super) struct PlanCauses {
    /// Each subscription's channel, as last seen or as a product set it.
    channels: BTreeMap<PodKey, String>,
    /// Namespaces where a client has changed a channel or a catalog since the last resolution.
    steered: BTreeSet<String>,
    /// The plans that followed from such a change.
    steered_plans: BTreeSet<String>,
    approved_by_product: BTreeSet<String>,
}

impl PlanCauses {
    pub(super) fn steer(&mut self, ns: &str) {
        self.steered.insert(ns.to_owned());
    }

    /// Returns the channel that was known before.
    pub(super) fn expect_channel(&mut self, subscription: &Value, channel: &str) -> Option<String> {
        let key = (namespace(subscription).into(), name(subscription).into());
        self.channels.insert(key, channel.to_owned())
    }

    pub(super) fn note_channels(&mut self, subscriptions: &[Arc<Value>]) {
        for subscription in subscriptions {
            let channel = text(subscription, "/spec/channel");
            let known = self.expect_channel(subscription, channel);
            if known.is_some_and(|known| known != channel) {
                self.steer(namespace(subscription));
            }
        }
    }

    pub(super) fn resolved(&mut self, ns: &str, plan: Option<&str>) {
        if self.steered.remove(ns) {
            self.steered_plans.extend(plan.map(str::to_owned));
        }
    }

    pub(super) fn expect_approval(&mut self, plan: &Value) {
        self.approved_by_product.insert(name(plan).to_owned());
    }

    fn is_by_client(&self, plan: &Value) -> bool {
        if plan["spec"]["approval"] == "Manual" {
            !self.approved_by_product.contains(name(plan))
        } else {
            self.steered_plans.contains(name(plan))
        }
    }
}

pub(super) fn sync(cx: &ReconcileContext<'_>, queue: &mut OlmQueue, causes: &PlanCauses, ns: &str) {
    for plan in cx.store.list_in(&INSTALLPLANS, ns) {
        let started = time(&plan, "/status/startTime");
        match (text(&plan, "/status/phase"), started) {
            ("RequiresApproval", _) if plan["spec"]["approved"] == true => {
                cx.shared.ledger().operators.approvals.push(PlanApproval {
                    namespace: ns.to_owned(),
                    plan: name(&plan).to_owned(),
                    csvs: csv_names(&plan),
                    at: cx.now,
                    by_client: causes.is_by_client(&plan),
                });
                change(cx, &INSTALLPLANS, &plan, |plan| {
                    plan["status"]["phase"] = json!("Installing");
                });
            }
            ("Installing", None) => create_csvs(cx, causes, &plan),
            ("Installing", Some(started)) => {
                let mut steps = plan["status"]["plan"].as_array().into_iter().flatten();
                let invalid = steps.find(|step| step["status"] == "Unknown");
                let task = OlmTask::Plans(ns.to_owned());
                if invalid.is_none() || queue.has_reached(started + RETRIES, task) {
                    end(cx, &plan, invalid);
                }
            }
            _ => {}
        }
    }
}

fn csv_names(plan: &Value) -> Vec<String> {
    let names = plan["spec"]["clusterServiceVersionNames"].as_array();
    let names = names.into_iter().flatten().filter_map(Value::as_str);
    names.map(str::to_owned).collect()
}

/// The CSVs come from the plan, so the catalog need not have them any more.
fn create_csvs(cx: &ReconcileContext<'_>, causes: &PlanCauses, plan: &Value) {
    let cause = if causes.is_by_client(plan) { Cause::Client } else { Cause::Automatic };
    let kind = Kind::OperatorUpdate(csv_names(plan).join(", "));
    cx.store.note_disruption(kind, "", "", cause);
    let mut steps = plan["status"]["plan"].clone();
    for step in steps.as_array_mut().into_iter().flatten() {
        if step["resource"]["kind"] == CLUSTERSERVICEVERSIONS.kind
            && let Ok(csv) = serde_json::from_str(text(step, "/resource/manifest"))
        {
            let created = cx.create(&CLUSTERSERVICEVERSIONS, csv);
            step["status"] = json!(created.map_or("Present", |_| "Created"));
        }
    }
    change(cx, &INSTALLPLANS, plan, |plan| {
        plan["status"]["plan"] = steps;
        plan["status"]["startTime"] = json!(rfc3339(cx.now));
    });
}

/// `Complete` means that the objects were applied, not that the operator runs.
fn end(cx: &ReconcileContext<'_>, plan: &Value, invalid: Option<&Value>) {
    change(cx, &INSTALLPLANS, plan, |plan| {
        let Some(step) = invalid else {
            plan["status"]["phase"] = json!("Complete");
            return set_condition(plan, "Installed", &ConditionValue::yes(), cx.now);
        };
        let service = text(step, "/resource/name");
        let message = format!(
            "error creating service: {service}: Service \"{service}\" is invalid: spec.ports: \
             Required value"
        );
        plan["status"]["phase"] = json!("Failed");
        plan["status"]["message"] = json!(message);
        let failed = ConditionValue::new("False", "InstallComponentFailed", message);
        set_condition(plan, "Installed", &failed, cx.now);
    });
}
