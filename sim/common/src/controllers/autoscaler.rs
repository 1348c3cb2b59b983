//! The cluster autoscaler. A scenario decides when it scales.
//!
//! It taints a node, evicts its pods, marks its machine and shrinks the machine set. Only then does
//! the machine controller cordon the node, and delete it.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::drains::evict_pods;
use super::hosts::add_taint;
use super::informer::ChangeSet;
use super::machines::{DELETE_FIRST, machine_of};
use super::{Controller, ReconcileContext};
use crate::clock::rfc3339;
use crate::store::resources::{MACHINES, MACHINESETS, NODES};
use crate::world::json::{annotate, label, name};
use crate::world::nodes::MACHINE_API;

const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";
const MACHINE_SET: &str = "machine.openshift.io/cluster-api-machineset";
/// The time between two attempts to evict a node's pods.
const RETRY_SECONDS: u64 = 10;

pub struct Autoscaler;

impl Controller for Autoscaler {
    fn name(&self) -> &'static str {
        "autoscaler"
    }

    fn concerns(&self, _: &ChangeSet) -> bool {
        false
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        for node in std::mem::take(&mut cx.shared.faults.unneeded) {
            if !evict_pods(cx, &node).is_empty() {
                cx.shared.faults.unneeded.insert(node);
            } else if let Some(machine) = machine_of(cx, &node)
                && machine["metadata"]["deletionTimestamp"].is_null()
            {
                cx.shared.faults.note_deleted(name(&machine));
                cx.modify(&MACHINES, Some(MACHINE_API), name(&machine), |m| {
                    annotate(m, DELETE_FIRST, &rfc3339(cx.now));
                });
                resize(cx, &machine, -1);
            }
        }
        (!cx.shared.faults.unneeded.is_empty()).then(|| cx.in_seconds(RETRY_SECONDS))
    }
}

/// Adds a machine to the set of this node.
pub(super) fn scale_up(cx: &ReconcileContext<'_>, node: &str) {
    if let Some(machine) = machine_of(cx, node) {
        resize(cx, &machine, 1);
    }
}

/// Begins to remove a node, if it is in a machine set.
pub(super) fn scale_down(cx: &mut ReconcileContext<'_>, node: &str) {
    if machine_of(cx, node).is_none_or(|machine| label(&machine, MACHINE_SET).is_none()) {
        return;
    }
    cx.modify(&NODES, None, node, |n| {
        add_taint(n, TO_BE_DELETED, "NoSchedule");
    });
    cx.shared.faults.unneeded.insert(node.to_owned());
    cx.shared.wake("autoscaler");
}

fn resize(cx: &ReconcileContext<'_>, member: &Value, by: i64) {
    if let Some(set) = label(member, MACHINE_SET) {
        cx.modify(&MACHINESETS, Some(MACHINE_API), set, |set| {
            let replicas = set["spec"]["replicas"].as_u64().unwrap_or(0);
            set["spec"]["replicas"] = json!(replicas.saturating_add_signed(by));
        });
    }
}
