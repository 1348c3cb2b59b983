//! Which workload a pod belongs to, and whether it fails.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Query;
use windlass_cluster::views::{
    Condition, ContainerProbes, ContainerRunFacts, ContainerRuns, Status, View as _, WorkloadPod,
    timestamp,
};
use windlass_common::card::minutes;
use windlass_engine::Timestamp;

use super::hashes::hash_of;

/// For attaching its volumes, pulling its images and passing its probes.
const USUAL_START: Duration = minutes(5);

/// A pod that recovers sooner is not even named.
pub(crate) const PATIENCE: Duration = minutes(20);

/// The kubelet takes a container that has run this long for stable, and resets its back-off.
/// upstream: crash-back-off
const STABLE_RUN: Duration = minutes(10);
const FIRST_BACK_OFF: Duration = Duration::from_secs(10);
const LONGEST_BACK_OFF: Duration = minutes(5);

/// A pod that crashes before it is this old has not stayed ready since it started.
const YOUNG: Duration = minutes(60);

const CRASH_LOOP: &str = "CrashLoopBackOff";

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
        let runs_once = matches!(
            pod.spec.restart_policy.as_deref(),
            Some("Never" | "OnFailure")
        );
        let is_workload = match owner.kind.as_str() {
            // A static pod has its node as owner, and its operator reports on it.
            "Job" | "Node" => false,
            "VirtualMachineInstance" => true,
            _ => !runs_once,
        };
        if !is_workload {
            return None;
        }
        let revision = ["pod-template-hash", "controller-revision-hash"]
            .into_iter()
            .find_map(|label| Some((label, pod.label(label)?)));
        let hash = revision.map_or("", |(_, hash)| hash);
        let deployment = owner.name.strip_suffix(hash);
        let deployment = deployment.and_then(|it| it.strip_suffix('-'));
        let config = pod.annotation("openshift.io/deployment-config.name");
        let (kind, name) = match (owner.kind.as_str(), deployment, config) {
            ("ReplicaSet", Some(name), _) => ("Deployment", name),
            ("ReplicationController", _, Some(name)) => ("DeploymentConfig", name),
            (kind, ..) => (kind, owner.name.as_str()),
        };
        let namespace = pod.namespace_name();
        Some(Self {
            id: hash_of(&[namespace, &owner.kind, &owner.name, hash]),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            revision: revision.map(|(label, hash)| format!("{label}={hash}")),
        })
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

impl PodState {
    /// `None` for a pod that says nothing about its workload. Nothing before `floor` counts, such as
    /// the time before its node's reboot.
    pub fn of(pod: &WorkloadPod, floor: Timestamp, now: Timestamp) -> Option<Self> {
        let status = &pod.status;
        let has_ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
        if has_ended || pod.metadata.deletion_timestamp.is_some() || is_held_back(pod) {
            return None;
        }
        let ready = condition(pod, "Ready");
        let is_ready = ready.is_some_and(|it| it.status == Status::True);
        let mut crashes = containers(pod).filter_map(|it| Some((it, crash(it, now)?)));
        let crash = crashes.next();
        if is_ready && crash.is_none() {
            return Some(Self::Ready);
        }
        let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
        let started = status.start_time.map(Timestamp::from).or(created);
        let started = started.map_or(floor, |it| it.max(floor));
        let unready_since = match ready {
            _ if is_ready => now,
            Some(ready) => ready.since().unwrap_or(started).max(started),
            None => started,
        };
        let (since, patience, reason) = match crash {
            // Without a readiness probe, a pod is ready for a moment after each restart.
            Some((_, reason)) if now.since(started) < YOUNG => (started, PATIENCE, reason),
            Some((container, reason)) => {
                let looped = time_in_loop(container).min(now.since(started));
                let since = Timestamp::from(now.to_datetime() - looped);
                (since.min(unready_since), PATIENCE, reason)
            }
            None => {
                let allowance = allowance(pod);
                if now.since(unready_since) < allowance {
                    return Some(Self::Starting);
                }
                (unready_since, PATIENCE.max(allowance), why_unready(pod))
            }
        };
        Some(Self::Down {
            started,
            since,
            has_lasted: now.since(since) >= patience,
            is_crashing: crash.is_some(),
            reason: reason.chars().take(60).collect(),
        })
    }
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
fn is_held_back(pod: &WorkloadPod) -> bool {
    let mut conditions = pod.status.conditions.iter();
    conditions.any(|it| {
        it.status != Status::True
            && ["ReadinessGatesNotReady", "SchedulingGated"].contains(&it.reason.as_str())
    })
}

/// The reason, if the container can't start or keeps ending.
fn crash(container: &ContainerRuns, now: Timestamp) -> Option<&str> {
    let state = &container.state;
    if let Some(waiting) = &state.waiting {
        let mut failures = ["BackOff", "Err", "Invalid"].into_iter();
        let is_failure = failures.any(|word| waiting.reason.contains(word));
        return is_failure.then_some(waiting.reason.as_str());
    }
    let last_run = last_run(container).filter(|it| *it < STABLE_RUN)?;
    let is_in_loop = match (&state.running, &state.terminated) {
        // It has recovered once it has clearly outlived its last run.
        (Some(running), _) => now.since(running.started_at?.into()) < 2 * last_run + minutes(1),
        (None, Some(ended)) => ended.exit_code != Some(0),
        (None, None) => false,
    };
    (is_in_loop && container.restart_count >= 2).then_some(CRASH_LOOP)
}

/// `None` if a reboot of the node has ended that run. upstream: reboot-restarts-containers
fn last_run(container: &ContainerRuns) -> Option<Duration> {
    let is_by_reboot =
        |it: &&ContainerRunFacts| it.exit_code == Some(255) && it.reason == "Unknown";
    let ended = container.last_state.terminated.as_ref();
    let ended = ended.filter(|it| !is_by_reboot(it))?;
    Some(Timestamp::from(ended.finished_at?).since(ended.started_at?.into()))
}

/// How long its restarts have taken, if all were in a row.
fn time_in_loop(container: &ContainerRuns) -> Duration {
    let run = last_run(container).unwrap_or_default().min(STABLE_RUN);
    let mut back_off = FIRST_BACK_OFF;
    let mut total = Duration::ZERO;
    // Further restarts would change no verdict.
    for _ in 0..container.restart_count.min(1000) {
        total += run + back_off;
        back_off = LONGEST_BACK_OFF.min(2 * back_off);
    }
    total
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
