//! What the control plane does to a node whose kubelet stops reporting, and to its pods.

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::ReconcileContext;
use super::container_states::{show_readiness, show_restart, waiting_reason};
use super::hosts::{add_taint, remove_taints};
use crate::store::Preconditions;
use crate::store::resources::{NODES, PODS};
use crate::world::json::{ConditionValue, set_condition};
use crate::world::nodes::kubelet_conditions;
use crate::world::workloads::{is_probed, mark_ready};

/// How long a kubelet may be unresponsive before its node is marked NotReady
/// (`node-monitor-grace-period`).
pub(super) const GRACE: TimeDelta = TimeDelta::seconds(40);
/// How long pods tolerate an unreachable node.
pub(super) const TOLERATION: TimeDelta = TimeDelta::seconds(300);

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

pub(super) fn show_unreachable(cx: &ReconcileContext<'_>, node: &str) {
    let now = cx.now;
    cx.modify(&NODES, None, node, |n| {
        let silent = ConditionValue::new(
            "Unknown",
            "NodeStatusUnknown",
            "Kubelet stopped posting node status.",
        );
        for kind in ["MemoryPressure", "DiskPressure", "PIDPressure", "Ready"] {
            let heard = n["status"]["conditions"]
                .as_array()
                .and_then(|all| all.iter().find(|c| c["type"] == kind))
                .cloned();
            set_condition(n, kind, &silent, now);
            let fresh = n["status"]["conditions"]
                .as_array_mut()
                .and_then(|all| all.iter_mut().find(|c| c["type"] == kind));
            if let (Some(heard), Some(fresh)) = (heard, fresh) {
                fresh["lastHeartbeatTime"] = heard["lastHeartbeatTime"].clone();
            }
        }
        for effect in ["NoSchedule", "NoExecute"] {
            add_taint(n, UNREACHABLE, effect);
        }
    });
    for ((ns, name), pod) in cx.informer.pods_on(node) {
        if pod.ready && pod.object["status"]["phase"] == "Running" {
            cx.modify(&PODS, Some(ns), name, |p| mark_ready(p, false, now));
        }
    }
}

/// The kubelet reports again. Its containers have restarted only if the node has booted.
pub(super) fn show_ready(cx: &ReconcileContext<'_>, node: &str, has_booted: bool) {
    let now = cx.now;
    cx.modify(&NODES, None, node, |n| {
        remove_taints(n, UNREACHABLE);
        kubelet_conditions(n, now);
    });
    for ((ns, name), pod) in cx.informer.pods_on(node) {
        // The prober decides the readiness of probed pods.
        let recovers = !is_probed(&pod.object)
            && cx.finds_network(node, &pod.object)
            && (has_booted || waiting_reason(&pod.object).is_empty());
        if recovers && !pod.terminating && !pod.ready && pod.object["status"]["phase"] == "Running"
        {
            cx.modify(&PODS, Some(ns), name, |p| {
                if has_booted {
                    show_restart(p, now);
                }
                show_readiness(p, true, now);
            });
        }
    }
}

/// Deletes pods that do not tolerate an unreachable node. They remain until the kubelet confirms or
/// the node is gone.
pub(super) fn evict_all(cx: &ReconcileContext<'_>, node: &str) {
    for ((ns, name), pod) in cx.informer.pods_on(node) {
        let leaves = pod.evictable() && !tolerates_indefinitely(&pod.object);
        if leaves
            && !pod.terminating
            && cx.store.delete(&PODS, Some(ns), name, &Preconditions::default()).is_err()
        {
            tracing::debug!(ns, name, "a pod of an unreachable node was already gone");
        }
    }
}

/// Whether a pod tolerates an unreachable node indefinitely.
fn tolerates_indefinitely(pod: &Value) -> bool {
    let fits = |given: &Value, wanted: &str| given.is_null() || given == wanted;
    let tolerations = pod["spec"]["tolerations"].as_array().into_iter().flatten();
    tolerations
        .filter(|one| one["tolerationSeconds"].is_null())
        .any(|one| fits(&one["key"], UNREACHABLE) && fits(&one["effect"], "NoExecute"))
}

/// Removes the pods of a node that is gone.
pub(super) fn collect_pods(cx: &ReconcileContext<'_>, node: &str) {
    let removal = crate::store::Removal { grace_seconds: Some(0), ..Default::default() };
    for ((ns, name), _) in cx.informer.pods_on(node) {
        if cx.store.delete_with(&PODS, Some(ns), name, &removal).is_err() {
            tracing::debug!(ns, name, "a pod of a removed node was already gone");
        }
    }
}

/// After a power cut, the kubelet reports as failed each bare pod that must not be restarted.
pub(super) fn fail_bare_pods(cx: &ReconcileContext<'_>, node: &str) {
    for ((ns, name), pod) in cx.informer.pods_on(node) {
        if pod.owner.is_none()
            && pod.object["spec"]["restartPolicy"] == "Never"
            && pod.object["status"]["phase"] == "Running"
        {
            cx.modify(&PODS, Some(ns), name, |pod| {
                mark_ready(pod, false, cx.now);
                pod["status"]["phase"] = json!("Failed");
                let containers = pod["status"]["containerStatuses"].as_array_mut();
                for container in containers.into_iter().flatten() {
                    let end = json!({ "exitCode": 255, "reason": "Unknown" });
                    container["state"] = json!({ "terminated": end });
                }
            });
        }
    }
}
