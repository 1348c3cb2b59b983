//! StatefulSets: one pod for each ordinal, replaced from the highest down when the template changes.

use serde_json::{Value, json};

use super::ReconcileContext;
use super::failing_pods::FailingPods;
use super::informer::{CachedPod, PodKey};
use crate::store::resources::{PODS, STATEFULSETS};
use crate::world::json::{label, name, namespace};
use crate::world::workloads::{REVISION_HASH, label_stateful_pod, pod_of, stateful_revision};

/// Creates the missing pods of a set, deletes surplus ones and the next outdated one, and reports.
pub(super) fn fill(cx: &ReconcileContext<'_>, key: &PodKey, failing: &mut FailingPods) {
    let Some(set) = cx.store.get(&STATEFULSETS, Some(&key.0), &key.1) else {
        return;
    };
    // A hosted cluster's etcd has a controller that knows claims and revisions.
    if cx.shared.shape.hosted.is_some() && set["spec"]["volumeClaimTemplates"].is_array() {
        return;
    }
    let wanted = set["spec"]["replicas"].as_u64().unwrap_or(0);
    let mut pods = vec![];
    let mut refused = 0;
    for ordinal in 0..wanted {
        // The name is free again when the old pod is gone.
        let pod = cx.informer.pod(&(key.0.clone(), format!("{}-{ordinal}", key.1)));
        if pod.is_none() && failing.admits(cx, &set) {
            cx.create(&PODS, new_pod(&set, ordinal));
        } else if pod.is_none() {
            refused += 1;
        }
        pods.push(pod.filter(|pod| !pod.terminating));
    }
    let revision = stateful_revision(&set);
    let is_outdated =
        |pod: &CachedPod| label(&pod.object, REVISION_HASH).is_some_and(|it| it != revision);
    if !cx.store.delegates_pods() {
        delete_surplus(cx, key, wanted);
        // The update waits at the first pod from the top that is missing or not ready.
        let mut from_top = pods.iter().rev().copied();
        let next = from_top.find(|pod| pod.is_none_or(|pod| is_outdated(pod) || !pod.ready));
        if let Some(pod) = next.flatten().filter(|pod| is_outdated(pod))
            && set["spec"]["updateStrategy"]["type"] != "OnDelete"
        {
            cx.delete(&PODS, Some(&key.0), name(&pod.object));
        }
    }
    let ready = pods.iter().flatten().filter(|pod| pod.ready).count();
    let outdated = pods.iter().flatten().filter(|pod| is_outdated(pod)).count();
    cx.report(&STATEFULSETS, &key.0, &key.1, |s| {
        s["status"]["replicas"] = json!(wanted - refused);
        // The controllers of a management cluster take a set without revisions for rolled out.
        if cx.shared.shape.hosted.is_none() {
            s["status"]["updateRevision"] = json!(revision);
            if outdated == 0 {
                s["status"]["currentRevision"] = json!(revision);
            }
        }
        for field in ["readyReplicas", "availableReplicas"] {
            s["status"][field] = json!(ready);
        }
        s["status"]["updatedReplicas"] = json!(pods.len() - outdated);
        s["status"]["observedGeneration"] = s["metadata"]["generation"].clone();
    });
}

fn delete_surplus(cx: &ReconcileContext<'_>, set: &PodKey, wanted: u64) {
    for ((ns, name), pod) in cx.informer.pods_of(set) {
        let ordinal = name.rsplit('-').next().and_then(|it| it.parse::<u64>().ok());
        if pod.is_owned_by(&STATEFULSETS)
            && !pod.terminating
            && ordinal.is_some_and(|it| it >= wanted)
        {
            cx.delete(&PODS, Some(ns), name);
        }
    }
}

fn new_pod(set: &Value, ordinal: u64) -> Value {
    let pod_name = format!("{}-{ordinal}", name(set));
    let mut pod = pod_of(&set["spec"]["template"], namespace(set), &pod_name);
    label_stateful_pod(&mut pod, set);
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": name(set),
        "uid": set["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    }]);
    pod
}
