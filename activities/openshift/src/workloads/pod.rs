//! Which workload a pod belongs to, and whether it fails.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Query;
use windlass_cluster::views::{
    Condition, ContainerProbes, ContainerRuns, StatefulSet, Status, View, WorkloadPod, timestamp,
};
use windlass_common::card::minutes;
use windlass_engine::Timestamp;

use super::hashes::hash_of;
use super::restarts::{LONGEST_CYCLE, crash, loop_began, recurring_end, running_since};

/// For attaching its volumes, pulling its images and passing its probes.
const USUAL_START: Duration = minutes(5);

/// A pod that recovers sooner is not even named.
pub(crate) const PATIENCE: Duration = minutes(20);

/// A ReplicaSet replaces a refused pod at once, so an older one is only a leftover.
const REFUSAL_HOLDS: Duration = minutes(5);

/// No object has a longer name or kind, but nothing checks those in an owner reference.
const LONGEST_NAME: usize = 253;
const LONGEST_WORD: usize = 60;

pub(super) const VM: &str = "VirtualMachineInstance";
pub(super) const DAEMON_SET: &str = "DaemonSet";
const STATEFUL_SET: &str = "StatefulSet";

const TEMPLATE_HASH: &str = "pod-template-hash";
const REVISION_HASH: &str = "controller-revision-hash";

/// The pods of one controller and revision.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WorkloadName {
    /// The hash of the controller and the revision.
    pub id: u32,
    /// As people know it: `Deployment`, and not its `ReplicaSet`.
    pub kind: String,
    pub namespace: String,
    pub name: String,
    /// The label of the revision, with its value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
}

impl WorkloadName {
    /// `None` for a pod that is meant to end, or that no controller would replace.
    /// upstream: pods-name-their-revision
    pub fn of(pod: &WorkloadPod) -> Option<Self> {
        let mut owners = pod.metadata.owner_references.iter().flatten();
        let owner = owners.find(|it| it.controller != Some(false))?;
        let runs_once = matches!(pod.spec.restart_policy.as_deref(), Some("Never" | "OnFailure"));
        let is_workload = match owner.kind.as_str() {
            // A static pod has its node as owner, and its operator reports on it.
            "Job" | "Node" => false,
            VM => true,
            _ => !runs_once,
        };
        let revision = [TEMPLATE_HASH, REVISION_HASH]
            .into_iter()
            .find_map(|label| Some((label, pod.label(label)?)));
        is_workload.then(|| Self::new(&owner.kind, &owner.name, revision, pod))
    }

    /// That of this owner's pods.
    pub(super) fn of_owner(kind: &str, owner: &impl View) -> Self {
        let revision = owner.label(TEMPLATE_HASH).map(|it| (TEMPLATE_HASH, it));
        Self::new(kind, owner.name(), revision, owner)
    }

    /// That of the pods which it would create now.
    pub(super) fn of_stateful_set(set: &StatefulSet) -> Self {
        let revision = (REVISION_HASH, set.status.update_revision.as_str());
        Self::new(STATEFUL_SET, set.name(), Some(revision), set)
    }

    /// `object` is the owner, or one of its pods.
    fn new(kind: &str, owner: &str, revision: Option<(&str, &str)>, object: &impl View) -> Self {
        let hash = revision.map_or("", |(_, hash)| hash);
        let deployment = owner.strip_suffix(hash);
        let deployment = deployment.and_then(|it| it.strip_suffix('-'));
        let config = object.annotation("openshift.io/deployment-config.name");
        let (known_as, name) = match (kind, deployment, config) {
            ("ReplicaSet", Some(name), _) => ("Deployment", name),
            ("ReplicationController", _, Some(name)) => ("DeploymentConfig", name),
            _ => (kind, owner),
        };
        let namespace = object.namespace_name();
        Self {
            id: hash_of(&[namespace, kind, owner, hash]),
            kind: cut_word(known_as),
            namespace: namespace.to_owned(),
            name: name.chars().take(LONGEST_NAME).collect(),
            revision: revision.map(|(label, hash)| format!("{label}={hash}")),
        }
    }

    /// Whether its controller deletes a failed pod before it creates the next.
    /// upstream: kubelet-refuses-pods
    pub(super) fn replaces_in_place(&self) -> bool {
        [DAEMON_SET, STATEFUL_SET].contains(&self.kind.as_str())
    }

    /// Whether a pod that was refused `at` that time shows that it still lacks one.
    pub(super) fn is_still_refused(&self, at: Timestamp, now: Timestamp) -> bool {
        self.replaces_in_place() || now.since(at) <= REFUSAL_HOLDS
    }

    /// Selects its pods, and maybe others.
    pub(super) fn query(&self) -> Query {
        Query {
            namespace: Some(self.namespace.clone()),
            labels: self.revision.clone(),
            ..Query::default()
        }
    }
}

impl fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PodState {
    Ready,
    /// It is not ready, but a start may take this long.
    Starting,
    Down {
        /// When it began to run on its node, as that is now.
        started: Timestamp,
        since: Timestamp,
        /// Whether it has been down for long enough to tell a person.
        has_lasted: bool,
        /// Whether the kubelet reports a failure. Otherwise it may only be slow.
        is_crashing: bool,
        /// In the cluster's own word: `ImagePullBackOff`.
        reason: String,
    },
}

/// What earlier reads have shown of a pod.
#[derive(Clone, Copy, Default)]
pub(super) struct PodPast {
    /// Its restarts when it was last found ready.
    pub(super) restarts: u32,
    /// Since when its workload has had a pod that is down.
    pub(super) failing_since: Option<Timestamp>,
}

impl PodState {
    /// `None` for a pod that says nothing about its workload. Nothing before `floor` counts, such as
    /// the time before its node's reboot.
    pub fn of(pod: &WorkloadPod, floor: Timestamp, now: Timestamp) -> Option<Self> {
        Self::after(PodPast::default(), pod, floor, now)
    }

    pub(super) fn after(
        past: PodPast,
        pod: &WorkloadPod,
        floor: Timestamp,
        now: Timestamp,
    ) -> Option<Self> {
        if !is_live(pod) || is_held_back(pod) {
            return None;
        }
        let is_ready = condition(pod, "Ready").is_some_and(|it| it.status == Status::True);
        let boot = (start_of(pod) < floor).then_some(floor);
        let crash = containers(pod).find_map(|it| Some((it, crash(it, boot, now)?)));
        if is_ready && crash.is_none() {
            return Some(Self::Ready);
        }
        let started = start_of(pod).max(floor);
        let unready_since = if is_ready { now } else { unready_since(pod, started) };
        let (since, has_lasted, reason) = if let Some((container, reason)) = crash {
            let restarts = restarts_of(pod).saturating_sub(past.restarts);
            let began = loop_began(container, restarts, past.failing_since);
            // Without a readiness probe, a pod is ready for a moment after each restart.
            let since = began.map_or(unready_since, |it| it.max(started).min(unready_since));
            let last_down = running_since(container).filter(|_| is_ready).unwrap_or(now);
            (since, last_down.since(since) >= PATIENCE, reason)
        } else {
            let unready = now.since(unready_since);
            if unready < allowance(pod) {
                return Some(Self::Starting);
            }
            (unready_since, unready >= PATIENCE, why_unready(pod))
        };
        Some(Self::Down {
            started,
            since,
            has_lasted,
            is_crashing: crash.is_some(),
            reason: cut_word(reason),
        })
    }

    /// That of a pod which its owner shows to be down for this `reason`.
    pub(super) fn held_down(
        pod: &WorkloadPod,
        reason: &str,
        floor: Timestamp,
        now: Timestamp,
    ) -> Self {
        let started = start_of(pod).max(floor);
        Self::failed(started, unready_since(pod, started), reason, now)
    }

    pub(super) fn failed(
        started: Timestamp,
        since: Timestamp,
        reason: &str,
        now: Timestamp,
    ) -> Self {
        Self::Down {
            started,
            since,
            has_lasted: now.since(since) >= PATIENCE,
            is_crashing: true,
            reason: cut_word(reason),
        }
    }
}

pub(super) fn cut_word(text: &str) -> String {
    text.chars().take(LONGEST_WORD).collect()
}

/// Whether it has neither ended nor is being deleted.
pub(super) fn is_live(pod: &WorkloadPod) -> bool {
    let has_ended = matches!(pod.status.phase.as_deref(), Some("Succeeded" | "Failed"));
    !has_ended && pod.metadata.deletion_timestamp.is_none()
}

/// When its kubelet first saw it, or else when it was created.
pub(super) fn start_of(pod: &WorkloadPod) -> Timestamp {
    let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
    let started = pod.status.start_time.map(Timestamp::from).or(created);
    started.unwrap_or_default()
}

fn unready_since(pod: &WorkloadPod, started: Timestamp) -> Timestamp {
    let since = condition(pod, "Ready").and_then(Condition::since);
    since.map_or(started, |it| it.max(started))
}

/// The reason, if its kubelet has not admitted it. Older kubelets don't say "rejected", but the pod
/// then has no containers. upstream: kubelet-refuses-pods
pub(super) fn refusal(pod: &WorkloadPod) -> Option<&str> {
    let status = &pod.status;
    let says_so = status.message.as_ref().is_some_and(|it| it.starts_with("Pod was rejected"));
    let is_refused = status.phase.as_deref() == Some("Failed")
        && (says_so || status.container_statuses.is_empty());
    status.reason.as_deref().filter(|_| is_refused)
}

pub(super) fn restarts_of(pod: &WorkloadPod) -> u32 {
    containers(pod).fold(0, |sum, it| sum.saturating_add(it.restart_count))
}

/// Whether it has restarted every few hours of its life, or more often.
pub(super) fn restarts_often(pod: &WorkloadPod, now: Timestamp) -> bool {
    now.since(start_of(pod)) < LONGEST_CYCLE * restarts_of(pod)
}

/// The reason, if it keeps restarting since `floor`, before which it had so many `old` restarts.
pub(super) fn keeps_restarting(
    pod: &WorkloadPod,
    old: u32,
    floor: Timestamp,
    now: Timestamp,
) -> Option<&str> {
    let mut restarts = restarts_of(pod).saturating_sub(old);
    if start_of(pod) < floor {
        // The reboot has restarted each container.
        restarts = containers(pod).fold(restarts, |left, _| left.saturating_sub(1));
    }
    let started = start_of(pod).max(floor);
    containers(pod).find_map(|it| recurring_end(it, restarts, started, now))
}

fn condition<'a>(pod: &'a WorkloadPod, kind: &str) -> Option<&'a Condition> {
    pod.status.conditions.iter().find(|it| it.kind == kind)
}

fn containers(pod: &WorkloadPod) -> impl Iterator<Item = &ContainerRuns> {
    let init = pod.status.init_container_statuses.iter();
    init.chain(&pod.status.container_statuses)
}

/// Whether another controller keeps it from running or from serving, as for a paused VM.
/// upstream: readiness-gates-hold-pods
pub(super) fn is_held_back(pod: &WorkloadPod) -> bool {
    let mut conditions = pod.status.conditions.iter();
    conditions.any(|it| {
        it.status != Status::True
            && ["ReadinessGatesNotReady", "SchedulingGated"].contains(&it.reason.as_str())
    })
}

/// How long it may take to become ready.
fn allowance(pod: &WorkloadPod) -> Duration {
    let all = pod.spec.init_containers.iter().chain(&pod.spec.containers);
    all.map(probed_start).fold(USUAL_START, Duration::max)
}

fn probed_start(container: &ContainerProbes) -> Duration {
    let startup = container.startup_probe.map_or(0, |probe| {
        let tries = u64::from(probe.failure_threshold.unwrap_or(3));
        u64::from(probe.initial_delay_seconds.unwrap_or(0))
            + tries * u64::from(probe.period_seconds.unwrap_or(10))
    });
    let readiness = container.readiness_probe;
    let delay = readiness.and_then(|it| it.initial_delay_seconds);
    Duration::from_secs(startup.max(delay.unwrap_or(0).into()))
}

fn why_unready(pod: &WorkloadPod) -> &str {
    let unmet = ["PodScheduled", "Initialized"].into_iter();
    let unmet = unmet.filter_map(|kind| condition(pod, kind));
    let unmet = unmet.filter(|it| it.status != Status::True);
    let waiting = containers(pod).filter_map(|it| it.state.waiting.as_ref());
    unmet
        .map(|it| it.reason.as_str())
        .chain(waiting.map(|it| it.reason.as_str()))
        .chain(condition(pod, "Ready").map(|it| it.reason.as_str()))
        .find(|reason| !reason.is_empty())
        .unwrap_or("no reason given")
}
