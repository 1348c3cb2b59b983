//! Replica sets and the scheduler: pods that were evicted come back on another node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::deployments::Deployments;
use super::informer::{CachedPod, ChangeSet, PodKey};
use super::scheduler::Scheduler;
use super::{Controller, ReconcileContext, earlier};
use crate::clock::rfc3339;
use crate::rng::Rng;
use crate::store::Preconditions;
use crate::store::resources::{DEPLOYMENTS, PODS, REPLICASETS, STATEFULSETS};
use crate::world::json::{annotation, condition, name, namespace, text};
use crate::world::nodes::address_of;
use crate::world::workloads::{is_probed, mark_ready, pod_of, start_on};

/// Deployments, replica sets and the scheduler in one.
pub struct ReplicaSetController {
    rng: Rng,
    /// When each scheduled pod becomes ready.
    starting: BTreeMap<PodKey, DateTime<Utc>>,
    /// Pods for which no node was found.
    unplaced: BTreeSet<PodKey>,
    scheduler: Scheduler,
    deployments: Deployments,
    has_started: bool,
}

impl ReplicaSetController {
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            starting: BTreeMap::new(),
            unplaced: BTreeSet::new(),
            scheduler: Scheduler::default(),
            deployments: Deployments::default(),
            has_started: false,
        }
    }
}

impl Controller for ReplicaSetController {
    fn name(&self) -> &'static str {
        "replicas"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.pods.is_empty()
            || change_set.of(&DEPLOYMENTS)
            || change_set.of(&REPLICASETS)
            || change_set.of(&STATEFULSETS)
            || (!change_set.nodes.is_empty() && !self.unplaced.is_empty())
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        self.scheduler.caught_up();
        let rollouts = self.deployments.follow(cx);
        let mut touched = cx.change_set.owners.clone();
        touched.extend(cx.change_set.keys(&REPLICASETS).cloned());
        touched.extend(cx.change_set.keys(&STATEFULSETS).cloned());
        // A copied cluster may lack pods from the start.
        if !std::mem::replace(&mut self.has_started, true) && cx.shared.shape.copied.is_some() {
            let sets = cx.store.list(&REPLICASETS);
            touched.extend(
                sets.iter()
                    .map(|it| (namespace(it).to_owned(), name(it).to_owned())),
            );
        }
        for set in &touched {
            self.fill(cx, set);
            fill_stateful(cx, set);
        }
        for key in &cx.change_set.pods {
            self.on_pod_changed(cx, key);
        }
        // The change may have freed capacity.
        if !cx.change_set.nodes.is_empty() || !cx.change_set.pods.is_empty() {
            for key in self.unplaced.clone() {
                self.place(cx, &key);
            }
        }
        self.start_due(cx);
        self.starting
            .values()
            .fold(rollouts, |due, at| earlier(due, Some(*at)))
    }
}

impl ReplicaSetController {
    /// Creates the missing pods of a replica set, deletes surplus ones, and reports.
    fn fill(&mut self, cx: &ReconcileContext<'_>, set: &PodKey) {
        let Some(object) = cx.store.get(&REPLICASETS, Some(&set.0), &set.1) else {
            return;
        };
        let wanted = object["spec"]["replicas"]
            .as_u64()
            .and_then(|n| usize::try_from(n).ok())
            .unwrap_or(0);
        let alive: Vec<(&PodKey, &CachedPod)> = cx
            .informer
            .pods_of(set)
            .filter(|(_, p)| !p.terminating)
            .collect();
        let ready = alive.iter().filter(|(_, p)| p.ready).count();
        if cx.store.delegates_pods() {
            return report(cx, &object, alive.len(), ready);
        }
        for _ in alive.len()..wanted {
            let mut pod = pod_of(
                &object["spec"]["template"],
                &set.0,
                &format!("{}-{}", set.1, self.rng.suffix()),
            );
            pod["metadata"]["ownerReferences"] = json!([{
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "name": set.1,
                "uid": object["metadata"]["uid"],
                "controller": true,
                "blockOwnerDeletion": true,
            }]);
            cx.create(&PODS, pod);
        }
        for key in surplus(&alive, wanted) {
            if cx
                .store
                .delete(&PODS, Some(&key.0), &key.1, &Preconditions::default())
                .is_err()
            {
                tracing::debug!(pod = key.1, "a surplus pod was already gone");
            }
        }
        report(cx, &object, alive.len().max(wanted), ready);
    }

    /// Handles a pod change: schedules a new pod, drops a deleted one.
    fn on_pod_changed(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) {
        match cx.informer.pod(key) {
            None => {
                self.starting.remove(key);
                self.unplaced.remove(key);
            }
            Some(pod) if pod.terminating || pod.object["status"]["phase"] != "Pending" => {}
            Some(pod) if pod.node.is_empty() => self.place(cx, key),
            // It has started, and one of its init containers fails.
            Some(pod) if pod.object["status"]["initContainerStatuses"].is_array() => {}
            // DaemonSet pods already have a node.
            Some(_) if !self.starting.contains_key(key) => {
                self.starting
                    .insert(key.clone(), cx.in_seconds(self.rng.range(6..20)));
            }
            Some(_) => {}
        }
    }

    fn place(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) {
        let Some(pod) = cx
            .informer
            .pod(key)
            .filter(|p| p.node.is_empty() && !p.terminating)
        else {
            self.unplaced.remove(key);
            return;
        };
        match self.scheduler.choose(cx, &key.0, pod) {
            Ok(node) => {
                self.unplaced.remove(key);
                cx.modify(&PODS, Some(&key.0), &key.1, |p| {
                    p["spec"]["nodeName"] = json!(node);
                });
            }
            Err(why) if self.unplaced.insert(key.clone()) => {
                cx.modify(&PODS, Some(&key.0), &key.1, |p| {
                    p["status"]["conditions"] = json!([{
                        "type": "PodScheduled",
                        "status": "False",
                        "reason": "Unschedulable",
                        "message": why,
                        "lastTransitionTime": rfc3339(cx.now),
                    }]);
                });
            }
            Err(_) => {}
        }
    }

    fn start_due(&mut self, cx: &ReconcileContext<'_>) {
        let due: Vec<PodKey> = self
            .starting
            .iter()
            .filter(|(_, at)| **at <= cx.now)
            .map(|(k, _)| k.clone())
            .collect();
        for key in due {
            let Some(pod) = cx.informer.pod(&key).filter(|p| !p.terminating) else {
                self.starting.remove(&key);
                continue;
            };
            if !cx.shared.is_up(&pod.node)
                || !cx.finds_network(&pod.node, &pod.object)
                || !mount_volumes(cx, &key, pod)
                || !cx.pull_for(&key, pod)
            {
                self.starting.insert(key, cx.in_seconds(30));
                continue;
            }
            self.starting.remove(&key);
            let node = pod.node.clone();
            let address = cx
                .informer
                .nodes
                .get(&node)
                .map(|n| address_of(n).to_owned())
                .unwrap_or_default();
            cx.modify(&PODS, Some(&key.0), &key.1, |p| {
                start_on(p, &node, &address, &rfc3339(cx.now));
                if is_probed(p) {
                    mark_ready(p, false, cx.now);
                }
            });
        }
    }
}

/// Mounts a pod's host paths, where nodes have disks. If that fails, its containers keep waiting.
fn mount_volumes(cx: &ReconcileContext<'_>, key: &PodKey, pod: &CachedPod) -> bool {
    let central = cx.shared.backends.ovn_central.as_ref();
    if central.is_none_or(|central| central.mount(&pod.object)) {
        return true;
    }
    let waiting = pod.object["spec"]["containers"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|container| {
            json!({
                "name": container["name"],
                "image": container["image"],
                "imageID": "",
                "ready": false,
                "started": false,
                "restartCount": 0,
                "state": { "waiting": { "reason": "ContainerCreating" } },
            })
        });
    cx.modify(&PODS, Some(&key.0), &key.1, |p| {
        p["status"]["containerStatuses"] = waiting.collect();
    });
    false
}

/// Creates the missing pods of a stateful set, each under its own name, and reports.
fn fill_stateful(cx: &ReconcileContext<'_>, set: &PodKey) {
    let Some(object) = cx.store.get(&STATEFULSETS, Some(&set.0), &set.1) else {
        return;
    };
    // A hosted cluster's etcd has a controller that knows claims and revisions.
    if cx.shared.shape.hosted.is_some() && object["spec"]["volumeClaimTemplates"].is_array() {
        return;
    }
    let wanted = object["spec"]["replicas"].as_u64().unwrap_or(0);
    let mut ready = 0;
    for ordinal in 0..wanted {
        let pod_name = format!("{}-{ordinal}", set.1);
        if let Some(pod) = cx.informer.pod(&(set.0.clone(), pod_name.clone())) {
            // The name is free again when the old pod is gone.
            ready += usize::from(pod.ready && !pod.terminating);
            continue;
        }
        let mut pod = pod_of(&object["spec"]["template"], &set.0, &pod_name);
        pod["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "name": set.1,
            "uid": object["metadata"]["uid"],
            "controller": true,
            "blockOwnerDeletion": true,
        }]);
        cx.create(&PODS, pod);
    }
    cx.report(&STATEFULSETS, &set.0, &set.1, |s| {
        s["status"]["replicas"] = json!(wanted);
        for key in ["readyReplicas", "availableReplicas"] {
            s["status"][key] = json!(ready);
        }
        s["status"]["observedGeneration"] = s["metadata"]["generation"].clone();
    });
}

/// Writes the counts of a set.
fn report(cx: &ReconcileContext<'_>, set: &Value, total: usize, ready: usize) {
    let counts = |o: &mut Value| {
        o["status"]["replicas"] = json!(total);
        for key in ["readyReplicas", "availableReplicas"] {
            o["status"][key] = json!(ready);
        }
        o["status"]["observedGeneration"] = o["metadata"]["generation"].clone();
    };
    cx.report(&REPLICASETS, namespace(set), name(set), counts);
}

/// The pods to delete first: not running, not ready, lowest deletion cost, sharing a node, or
/// newest.
fn surplus(alive: &[(&PodKey, &CachedPod)], wanted: usize) -> Vec<PodKey> {
    if alive.len() <= wanted {
        return Vec::new();
    }
    let together = |pod: &CachedPod| {
        alive
            .iter()
            .filter(|(_, other)| other.node == pod.node)
            .count()
    };
    let rank = |key: &PodKey, pod: &CachedPod| {
        let object = &pod.object;
        let cost: i64 = annotation(object, "controller.kubernetes.io/pod-deletion-cost")
            .parse()
            .unwrap_or(0);
        let since = condition(object, "Ready")
            .map(|c| text(c, "/lastTransitionTime").to_owned())
            .unwrap_or_default();
        let restarts = object["status"]["containerStatuses"][0]["restartCount"]
            .as_u64()
            .unwrap_or(0);
        let running = object["status"]["phase"] == "Running";
        let worth = (
            !pod.node.is_empty(),
            running,
            pod.ready,
            cost,
            Reverse(together(pod)),
        );
        (
            worth,
            Reverse(since),
            Reverse(restarts),
            Reverse(text(object, "/metadata/creationTimestamp").to_owned()),
            key.clone(),
        )
    };
    let mut ranked: Vec<_> = alive
        .iter()
        .map(|(key, pod)| (rank(key, pod), (*key).clone()))
        .collect();
    ranked.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    ranked
        .into_iter()
        .take(alive.len() - wanted)
        .map(|(_, key)| key)
        .collect()
}
