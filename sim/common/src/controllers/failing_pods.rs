//! What the scheduler and the kubelets do with pods that a scenario makes fail.
//!
//! A failure strikes at one stage of a pod's life: before it exists or has a node, before its
//! container is created, or while that runs. A container that crashes is restarted with a growing back-off.
//! Without a probe it counts as ready for the seconds that it runs, so such a pod flaps, and a
//! rollout takes it for sound.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::ReconcileContext;
use super::container_states::{
    show_crash, show_kill, show_pause, show_readiness, show_refusal, show_restart, show_starting,
    show_waiting, waiting_reason,
};
use super::informer::{CachedPod, PodKey};
use super::pod_faults::of_revision;
use crate::scenario::PodFailure;
use crate::store::resources::{DAEMONSETS, PODS, STATEFULSETS, VIRTUALMACHINEINSTANCES};
use crate::world::json::{
    ConditionValue, drop_condition, name, namespace, set_condition, text, time,
};
use crate::world::workloads::is_probed;

/// How long a container runs before it crashes.
const RUNS_FOR: TimeDelta = TimeDelta::seconds(8);
/// The kubelet doubles its back-off at each crash, from the first of these to the second.
const FIRST_BACK_OFF_SECONDS: i64 = 10;
const MAX_BACK_OFF_SECONDS: i64 = 300;
/// How long a container runs before it is killed for memory.
const FILLS_MEMORY_IN: TimeDelta = TimeDelta::minutes(11);
/// How long a refused pod stays. A real StatefulSet replaces it sooner, and the garbage collector
/// takes that of a ReplicaSet much later.
const REFUSED_POD_STAYS: TimeDelta = TimeDelta::minutes(1);
const GARBAGE_STAYS: TimeDelta = TimeDelta::minutes(3);
/// How often a failing pod is looked at while its node is silent, or its VM is elsewhere.
const POLL: TimeDelta = TimeDelta::seconds(30);

#[derive(Debug, Default)]
pub(super) struct FailingPods {
    /// How many of the scenario's faults have been applied to the pods that existed then.
    known_faults: usize,
    /// The uids of the pods that each fault with a limit has struck, by its place in the list.
    victims: BTreeMap<usize, BTreeSet<String>>,
    /// The running pods that fail, or have not recovered yet.
    courses: BTreeMap<PodKey, BackOff>,
    due: BTreeMap<PodKey, DateTime<Utc>>,
    /// When each refused pod is deleted.
    deleted_at: BTreeMap<PodKey, DateTime<Utc>>,
    /// The pods whose VMs are paused.
    paused: BTreeSet<PodKey>,
    /// When admission takes the pods of each of these sets again.
    admitted_at: BTreeMap<PodKey, DateTime<Utc>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct BackOff {
    /// Zero before the first crash.
    seconds: i64,
    restart_at: DateTime<Utc>,
}

#[derive(Clone, Copy)]
struct ActiveFailure {
    how: PodFailure,
    until: Option<DateTime<Utc>>,
}

impl FailingPods {
    /// The pods to look at although they have not changed: their time has come, or a new fault
    /// names them.
    pub(super) fn take_due(&mut self, cx: &ReconcileContext<'_>) -> Vec<PodKey> {
        let mut keys = vec![];
        self.due.retain(|key, at| {
            if *at <= cx.now {
                keys.push(key.clone());
            }
            *at > cx.now
        });
        let faults = &cx.shared.faults.of_pods;
        for fault in faults.iter().skip(self.known_faults) {
            let named = cx.informer.all_pods().filter(|(_, pod)| fault.names(pod));
            keys.extend(named.map(|(key, _)| key.clone()));
        }
        self.known_faults = faults.len();
        keys
    }

    pub(super) fn next_due(&self) -> Option<DateTime<Utc>> {
        let all = self.due.values().chain(self.admitted_at.values());
        all.chain(self.deleted_at.values()).min().copied()
    }

    /// The sets that should try again to create their pods.
    pub(super) fn take_admitted(&mut self, now: DateTime<Utc>) -> Vec<PodKey> {
        let due = self.admitted_at.extract_if(.., |_, at| *at <= now);
        due.map(|(key, _)| key).collect()
    }

    /// Whether admission takes the pods of this ReplicaSet or StatefulSet.
    pub(super) fn admits(&mut self, cx: &ReconcileContext<'_>, set: &Value) -> bool {
        let mut faults = cx.shared.faults.of_pods.iter();
        let fault = faults.find(|it| {
            it.how == PodFailure::NotAdmitted
                && it.until.is_none_or(|until| cx.now < until)
                && it.names_owner(name(set), set)
        });
        if let Some(until) = fault.and_then(|it| it.until) {
            let key = (namespace(set).to_owned(), name(set).to_owned());
            self.admitted_at.insert(key, until);
        }
        fault.is_none() && of_revision(&set["spec"]["template"]) != Some(PodFailure::NotAdmitted)
    }

    /// Whether the kubelet refuses the pod. If so, its status says why.
    pub(super) fn refuses(
        &mut self,
        cx: &ReconcileContext<'_>,
        key: &PodKey,
        pod: &CachedPod,
    ) -> bool {
        let Some(failure) = self.failure(cx, pod, &[PodFailure::Refused]) else {
            return false;
        };
        cx.modify(&PODS, Some(&key.0), &key.1, |it| show_refusal(it, cx.now));
        self.courses.remove(key);
        // A DaemonSet backs off for up to 15 minutes, so a refused pod is nearly always there.
        let deleted_at = if pod.is_owned_by(&DAEMONSETS) {
            failure.until
        } else if pod.is_owned_by(&STATEFULSETS) {
            Some(cx.now + REFUSED_POD_STAYS)
        } else {
            Some(cx.now + GARBAGE_STAYS)
        };
        self.deleted_at.extend(deleted_at.map(|at| (key.clone(), at)));
        true
    }

    /// Deletes the refused pods whose time has come.
    pub(super) fn delete_refused(&mut self, cx: &ReconcileContext<'_>) {
        for (key, _) in self.deleted_at.extract_if(.., |_, at| *at <= cx.now) {
            if cx.informer.pod(&key).is_some_and(|pod| pod.has_failed) {
                cx.delete(&PODS, Some(&key.0), &key.1);
            }
        }
    }

    /// Pauses the pod's VM for an I/O error, or lets it run again. upstream: io-error-pauses-vms
    fn follow_machine(&mut self, cx: &ReconcileContext<'_>, key: &PodKey, pod: &CachedPod) {
        let failure = self.failure(cx, pod, &[PodFailure::IoError]);
        let Some((_, vm)) = &pod.owner else { return };
        if failure.is_some() == self.paused.contains(key) {
            return;
        }
        let found = cx.store.get(&VIRTUALMACHINEINSTANCES, Some(&key.0), vm);
        if let Some(failure) = failure {
            if found.is_none_or(|it| text(&it, "/status/nodeName") != pod.node) {
                self.due.insert(key.clone(), cx.now + POLL);
                return;
            }
            self.paused.insert(key.clone());
            self.due.extend(failure.until.map(|at| (key.clone(), at)));
        } else {
            self.paused.remove(key);
        }
        let is_paused = failure.is_some();
        cx.modify(&PODS, Some(&key.0), &key.1, |it| {
            show_pause(it, is_paused, cx.now);
        });
        cx.modify(&VIRTUALMACHINEINSTANCES, Some(&key.0), vm, |it| {
            drop_condition(it, "Paused");
            if is_paused {
                let message = "VMI was paused, low-level IO error detected";
                let paused = ConditionValue::new("True", "PausedIOError", message);
                set_condition(it, "Paused", &paused, cx.now);
            }
        });
    }

    /// The scheduler's message, if the pod finds no room.
    pub(super) fn lacks_room(
        &mut self,
        cx: &ReconcileContext<'_>,
        key: &PodKey,
        pod: &CachedPod,
    ) -> Option<String> {
        let failure = self.failure(cx, pod, &[PodFailure::NoRoom])?;
        if let Some(until) = failure.until {
            self.due.insert(key.clone(), until);
        }
        let nodes = cx.informer.nodes.len();
        Some(format!("0/{nodes} nodes are available: {nodes} Insufficient memory."))
    }

    /// Whether the pod's containers can be created. If not, its status says why.
    pub(super) fn can_create(
        &mut self,
        cx: &ReconcileContext<'_>,
        key: &PodKey,
        pod: &CachedPod,
    ) -> bool {
        let failure = self.failure(cx, pod, &[PodFailure::ImagePull, PodFailure::NoVolume]);
        let image = text(&pod.object, "/spec/containers/0/image");
        let waiting = if !cx.finds_network(&pod.node, &pod.object)
            || failure.is_some_and(|it| it.how == PodFailure::NoVolume)
        {
            json!({ "reason": "ContainerCreating" })
        } else if failure.is_none() {
            return true;
        } else if waiting_reason(&pod.object).is_empty() {
            let message = format!("reading manifest of {image}: manifest unknown");
            json!({ "reason": "ErrImagePull", "message": message })
        } else {
            let message = format!("Back-off pulling image {image:?}");
            json!({ "reason": "ImagePullBackOff", "message": message })
        };
        if waiting["reason"] != waiting_reason(&pod.object) {
            cx.modify(&PODS, Some(&key.0), &key.1, |it| {
                show_waiting(it, &waiting, cx.now);
            });
        }
        false
    }

    /// Applies a failure in the write that starts the pod, so that no client sees it ready first.
    pub(super) fn on_start(
        &mut self,
        cx: &ReconcileContext<'_>,
        key: &PodKey,
        pod: &CachedPod,
        object: &mut Value,
    ) {
        self.courses.remove(key);
        if let Some(failure) = self.running_failure(cx, pod) {
            self.advance(key, object, Some(failure), cx.now);
        }
    }

    /// Moves a running pod along its failure, or lets it recover.
    pub(super) fn follow(&mut self, cx: &ReconcileContext<'_>, key: &PodKey) {
        let Some(pod) = cx.informer.pod(key).filter(|pod| !pod.terminating) else {
            self.courses.remove(key);
            self.due.remove(key);
            self.paused.remove(key);
            return;
        };
        if pod.object["status"]["phase"] != "Running" {
            return;
        }
        if cx.shared.is_up(&pod.node) && has_just_booted(pod, cx.now) && self.refuses(cx, key, pod)
        {
            return;
        }
        if pod.is_owned_by(&VIRTUALMACHINEINSTANCES) {
            self.follow_machine(cx, key, pod);
        }
        let failure = self.running_failure(cx, pod);
        if failure.is_none() && !self.courses.contains_key(key) {
            return;
        }
        if cx.shared.is_up(&pod.node) {
            cx.modify(&PODS, Some(&key.0), &key.1, |it| {
                self.advance(key, it, failure, cx.now);
            });
        } else {
            self.due.insert(key.clone(), cx.now + POLL);
        }
    }

    fn advance(
        &mut self,
        key: &PodKey,
        pod: &mut Value,
        failure: Option<ActiveFailure>,
        now: DateTime<Utc>,
    ) {
        let back_off = self.courses.entry(key.clone()).or_default();
        if !waiting_reason(pod).is_empty() {
            if now < back_off.restart_at {
                self.due.insert(key.clone(), back_off.restart_at);
                return;
            }
            show_restart(pod, now);
        }
        let Some(failure) = failure else {
            self.courses.remove(key);
            return show_readiness(pod, true, now);
        };
        let started = time(pod, "/status/containerStatuses/0/state/running/startedAt");
        let started = started.unwrap_or_default();
        let has = |probe: &str| pod["spec"]["containers"][0][probe].is_object();
        let (has_startup_probe, has_readiness_probe) = (has("startupProbe"), has("readinessProbe"));
        if has_startup_probe && started.timestamp() == now.timestamp() {
            show_starting(pod);
        }
        let next = if failure.how == PodFailure::Unready {
            show_readiness(pod, false, now);
            failure.until
        } else if failure.how == PodFailure::OutOfMemory {
            let is_full = now >= started + FILLS_MEMORY_IN;
            if is_full {
                show_kill(pod, now);
            }
            show_readiness(pod, true, now);
            Some(if is_full { now } else { started } + FILLS_MEMORY_IN)
        } else if now < started + RUNS_FOR {
            show_readiness(pod, !has_startup_probe && !has_readiness_probe, now);
            Some(started + RUNS_FOR)
        } else {
            back_off.seconds =
                (back_off.seconds * 2).clamp(FIRST_BACK_OFF_SECONDS, MAX_BACK_OFF_SECONDS);
            back_off.restart_at = now + TimeDelta::seconds(back_off.seconds);
            show_crash(pod, back_off.seconds, now);
            Some(back_off.restart_at)
        };
        if let Some(next) = next {
            self.due.insert(key.clone(), next);
        }
    }

    fn running_failure(
        &mut self,
        cx: &ReconcileContext<'_>,
        pod: &CachedPod,
    ) -> Option<ActiveFailure> {
        let kinds = [PodFailure::Crash, PodFailure::Unready, PodFailure::OutOfMemory];
        let failure = self.failure(cx, pod, &kinds)?;
        // Another controller plays the containers of such a pod.
        (!is_probed(&pod.object)).then_some(failure)
    }

    /// The pod's failure of one of these kinds: that of its revision, or else the newest.
    fn failure(
        &mut self,
        cx: &ReconcileContext<'_>,
        pod: &CachedPod,
        kinds: &[PodFailure],
    ) -> Option<ActiveFailure> {
        if let Some(how) = of_revision(&pod.object).filter(|how| kinds.contains(how)) {
            return Some(ActiveFailure { how, until: None });
        }
        for (index, fault) in cx.shared.faults.of_pods.iter().enumerate().rev() {
            if !kinds.contains(&fault.how) || !fault.strikes(cx, pod) {
                continue;
            }
            if let Some(limit) = fault.pods {
                let uid = text(&pod.object, "/metadata/uid");
                let victims = self.victims.entry(index).or_default();
                if victims.len() >= limit && !victims.contains(uid) {
                    continue;
                }
                victims.insert(uid.to_owned());
            }
            return Some(ActiveFailure { how: fault.how, until: fault.end_for(pod) });
        }
        None
    }
}

/// A kubelet that starts admits each of its pods again.
fn has_just_booted(pod: &CachedPod, now: DateTime<Utc>) -> bool {
    let container = &pod.object["status"]["containerStatuses"][0];
    container["lastState"]["terminated"]["exitCode"] == 255
        && time(container, "/state/running/startedAt").is_some_and(|at| now - at < POLL)
}
