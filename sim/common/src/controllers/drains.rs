//! What every controller that drains a node does to it.

use serde_json::json;

use super::ReconcileContext;
use super::hosts::add_taint;
use super::informer::CachedPod;
use crate::api::evict_pod;
use crate::clock::rfc3339;
use crate::store::Removal;
use crate::store::resources::NODES;
use crate::world::virtual_machines::refuse_eviction;

/// The taint that goes with a cordon.
pub const UNSCHEDULABLE: &str = "node.kubernetes.io/unschedulable";

pub fn cordon(cx: &ReconcileContext<'_>, node: &str) {
    cx.modify(&NODES, None, node, |n| {
        n["spec"]["unschedulable"] = json!(true);
        add_taint(n, UNSCHEDULABLE, "NoSchedule");
        let taints = n["spec"]["taints"].as_array_mut().into_iter().flatten();
        for taint in taints.filter(|t| t["key"] == UNSCHEDULABLE) {
            taint["timeAdded"] = json!(rfc3339(cx.now));
        }
    });
}

/// Asks the eviction API for each pod that a drain waits for; returns those pods as they were.
pub fn evict_pods<'a>(cx: &ReconcileContext<'a>, node: &str) -> Vec<&'a CachedPod> {
    let mut left = vec![];
    for (key, pod) in cx.informer.pods_on(node).filter(|(_, it)| it.evictable()) {
        left.push(pod);
        if pod.terminating || cx.store.delegate_eviction(key) {
            continue;
        }
        // The webhook's refusal triggers a VM migration.
        if refuse_eviction(cx.store, &pod.object, false).is_none()
            && let Err(error) = evict_pod(cx.store, &pod.object, &Removal::default())
        {
            tracing::debug!(%error, "an eviction was refused");
        }
    }
    left
}
