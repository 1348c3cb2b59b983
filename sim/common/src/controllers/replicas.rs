//! Replica sets and the scheduler: pods that were evicted come back on another node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::deployments::Deployments;
use super::failing_pods::FailingPods;
use super::informer::{CachedPod, ChangeSet, PodKey};
use super::scheduler::Scheduler;
use super::{Controller, ReconcileContext, earlier, stateful_sets};
use crate::clock::rfc3339;
use crate::rng::Rng;
use crate::store::Preconditions;
use crate::store::resources::{DEPLOYMENTS, PODS, REPLICASETS, STATEFULSETS};
use crate::world::json::{
    ConditionValue, annotation, condition, drop_condition, name, namespace, set_condition, text,
};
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
    failing: FailingPods,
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
            failing: FailingPods::default(),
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
        collect_garbage(cx);
        let rollouts = self.deployments.follow(cx);
        let mut touched = cx.change_set.owners.clone();
        touched.extend(cx.change_set.keys(&REPLICASETS).cloned());
        touched.extend(cx.change_set.keys(&STATEFULSETS).cloned());
        touched.extend(self.failing.take_admitted(cx.now));
        // A copied cluster may lack pods from the start.
        if !std::mem::replace(&mut self.has_started, true) && cx.shared.shape.copied.is_some() {
            let sets = cx.store.list(&REPLICASETS);
            touched.extend(sets.iter().map(|it| (namespace(it).to_owned(), name(it).to_owned())));
        }
        for set in &touched {
            self.fill(cx, set);
            stateful_sets::fill(cx, set, &mut self.failing);
        }
        self.failing.delete_refused(cx);
        let due = self.failing.take_due(cx);
        let mut pods: BTreeSet<&PodKey> = cx.change_set.pods.iter().collect();
        pods.extend(&due);
        for key in pods {
            self.on_pod_changed(cx, key);
            self.failing.follow(cx, key);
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
            .fold(earlier(rollouts, self.failing.next_due()), |due, at| earlier(due, Some(*at)))
    }
}

impl ReplicaSetController {
    /// Creates the missing pods of a replica set, deletes surplus ones, and reports.
    fn fill(&mut self, cx: &ReconcileContext<'_>, set: &PodKey) {
        let Some(object) = cx.store.get(&REPLICASETS, Some(&set.0), &set.1) else {
            return;
        };
        let wanted =
            object["spec"]["replicas"].as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(0);
        let alive: Vec<(&PodKey, &CachedPod)> =
            cx.informer.pods_of(set).filter(|(_, p)| !p.terminating && !p.has_failed).collect();
        let ready = alive.iter().filter(|(_, p)| p.ready).count();
        if cx.store.delegates_pods() {
            return report(cx, &object, alive.len(), ready, false);
        }
        if alive.len() < wanted && !self.failing.admits(cx, &object) {
            return report(cx, &object, alive.len(), ready, true);
        }
        for _ in alive.len()..wanted {
            let mut pod = pod_of(
                &object["spec"]["template"],
                &set.0,
                &format!("{}-{}", set.1, self.rng.suffix()),
            );
            pod["metadata"]["generateName"] = json!(format!("{}-", set.1));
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
            if cx.store.delete(&PODS, Some(&key.0), &key.1, &Preconditions::default()).is_err() {
                tracing::debug!(pod = key.1, "a surplus pod was already gone");
            }
        }
        report(cx, &object, alive.len().max(wanted), ready, false);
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
                self.starting.insert(key.clone(), cx.in_seconds(self.rng.range(6..20)));
            }
            Some(_) => {}
        }
    }

    fn place(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) {
        let Some(pod) = cx.informer.pod(key).filter(|p| p.node.is_empty() && !p.terminating) else {
            self.unplaced.remove(key);
            return;
        };
        let chosen = match self.failing.lacks_room(cx, key, pod) {
            Some(why) => Err(why),
            None => self.scheduler.choose(cx, &key.0, pod),
        };
        match chosen {
            Ok(node) => {
                let has_waited = self.unplaced.remove(key);
                cx.modify(&PODS, Some(&key.0), &key.1, |p| {
                    p["spec"]["nodeName"] = json!(node);
                    if has_waited {
                        set_condition(
                            p,
                            "PodScheduled",
                            &ConditionValue::new("True", "", ""),
                            cx.now,
                        );
                    }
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
        let due: Vec<PodKey> =
            self.starting.iter().filter(|(_, at)| **at <= cx.now).map(|(k, _)| k.clone()).collect();
        for key in due {
            let Some(pod) = cx.informer.pod(&key).filter(|p| !p.terminating) else {
                self.starting.remove(&key);
                continue;
            };
            if cx.shared.is_up(&pod.node) && self.failing.refuses(cx, &key, pod) {
                self.starting.remove(&key);
                continue;
            }
            if !cx.shared.is_up(&pod.node)
                || !self.failing.can_create(cx, &key, pod)
                || !mount_volumes(cx, &key, pod)
                || !cx.pull_for(&key, pod)
            {
                self.starting.insert(key, cx.in_seconds(30));
                continue;
            }
            self.starting.remove(&key);
            let node = pod.node.clone();
            let address = cx.informer.nodes.get(&node).map_or_default(|n| address_of(n).to_owned());
            cx.modify(&PODS, Some(&key.0), &key.1, |p| {
                let accepted = p["status"]["startTime"].take();
                start_on(p, &node, &address, &rfc3339(cx.now));
                if !accepted.is_null() {
                    p["status"]["startTime"] = accepted;
                }
                if is_probed(p) {
                    mark_ready(p, false, cx.now);
                }
                self.failing.on_start(cx, &key, pod, p);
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
    let waiting =
        pod.object["spec"]["containers"].as_array().into_iter().flatten().map(|container| {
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

/// Deletes what a deleted Deployment, ReplicaSet or StatefulSet owned. A management cluster and a
/// real control plane collect their own garbage.
fn collect_garbage(cx: &ReconcileContext<'_>) {
    if cx.shared.shape.hosted.is_some() || cx.store.delegates_pods() {
        return;
    }
    for kind in [&DEPLOYMENTS, &REPLICASETS, &STATEFULSETS] {
        for key in cx.change_set.keys(kind) {
            let (ns, gone) = key;
            if cx.store.get(kind, Some(ns), gone).is_some() {
                continue;
            }
            for set in cx.store.list_in(&REPLICASETS, ns) {
                let owner = &set["metadata"]["ownerReferences"][0];
                if owner["kind"] == kind.kind && owner["name"] == gone.as_str() {
                    cx.delete(&REPLICASETS, Some(ns), name(&set));
                }
            }
            for ((_, pod_name), pod) in cx.informer.pods_of(key) {
                if pod.is_owned_by(kind) {
                    cx.delete(&PODS, Some(ns), pod_name);
                }
            }
        }
    }
}

/// Writes the counts of a set, and whether admission has refused its pod.
/// upstream: replica-failure
fn report(cx: &ReconcileContext<'_>, set: &Value, total: usize, ready: usize, is_refused: bool) {
    let counts = |o: &mut Value| {
        if is_refused {
            let message = format!(
                "pods \"{}-\" is forbidden: unable to validate against any security context constraint",
                name(set)
            );
            let failure = ConditionValue::new("True", "FailedCreate", message);
            set_condition(o, "ReplicaFailure", &failure, cx.now);
        } else if condition(o, "ReplicaFailure").is_some() {
            drop_condition(o, "ReplicaFailure");
        }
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
    let together =
        |pod: &CachedPod| alive.iter().filter(|(_, other)| other.node == pod.node).count();
    let rank = |key: &PodKey, pod: &CachedPod| {
        let object = &pod.object;
        let cost: i64 =
            annotation(object, "controller.kubernetes.io/pod-deletion-cost").parse().unwrap_or(0);
        let since = condition(object, "Ready")
            .map_or_default(|c| text(c, "/lastTransitionTime").to_owned());
        let restarts =
            object["status"]["containerStatuses"][0]["restartCount"].as_u64().unwrap_or(0);
        let running = object["status"]["phase"] == "Running";
        let worth = (!pod.node.is_empty(), running, pod.ready, cost, Reverse(together(pod)));
        (
            worth,
            Reverse(since),
            Reverse(restarts),
            Reverse(text(object, "/metadata/creationTimestamp").to_owned()),
            key.clone(),
        )
    };
    let mut ranked: Vec<_> =
        alive.iter().map(|(key, pod)| (rank(key, pod), (*key).clone())).collect();
    ranked.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    ranked.into_iter().take(alive.len() - wanted).map(|(_, key)| key).collect()
}
