//! Why a pod does not start, become ready, or stop.

use std::time::Duration;

use windlass_cluster::views::{Condition, ContainerStatus, Pod, timestamp};
use windlass_engine::Timestamp;

/// A new pod can't be scheduled until its predecessor has left the node.
const USUAL_PENDING: Duration = Duration::from_mins(3);
/// For attaching its volumes, pulling its images, and passing its probes.
const USUAL_START: Duration = Duration::from_mins(5);
/// Beyond its grace period.
const USUAL_STOP: Duration = Duration::from_secs(60);

fn condition<'a>(pod: &'a Pod, kind: &str) -> Option<&'a Condition> {
    pod.status.conditions.iter().find(|one| one.kind == kind)
}

/// The scheduler's reason why a pod has no node.
pub fn unschedulable(pod: &Pod) -> Option<&str> {
    let scheduled = condition(pod, "PodScheduled")?;
    (scheduled.reason == "Unschedulable").then(|| scheduled.explanation())
}

/// Whether the pod has not been ready for longer than a start takes.
pub fn stays_unready(pod: &Pod, now: Timestamp) -> bool {
    let created = pod.metadata.creation_timestamp.as_ref().map(timestamp);
    let since = condition(pod, "Ready").and_then(Condition::since);
    let is_long = |since: Timestamp| now.since(since) >= USUAL_START;
    !pod.is_ready() && since.or(created).is_some_and(is_long)
}

/// What is wrong with a pod, to follow its name. `None` while it takes its usual time.
pub fn pod_trouble(pod: &Pod, now: Timestamp) -> Option<String> {
    let metadata = &pod.metadata;
    if let Some(deadline) = &metadata.deletion_timestamp {
        return (now.since(timestamp(deadline)) >= USUAL_STOP).then(|| does_not_stop(pod));
    }
    if let Some(why) = unschedulable(pod) {
        let created = metadata.creation_timestamp.as_ref().map(timestamp);
        let is_late = created.is_none_or(|created| now.since(created) >= USUAL_PENDING);
        return is_late.then(|| format!("can't be scheduled: {why}"));
    }
    let status = &pod.status;
    let mut containers = status.init_containers.iter().chain(&status.containers);
    containers.find_map(failing).or_else(|| {
        let mut stages = ["Initialized", "Ready"].into_iter();
        let stage = stages.find_map(|kind| condition(pod, kind).filter(|it| !it.reason.is_empty()));
        let why = stage.map_or("no reason given", Condition::explanation);
        (!pod.has_ended() && stays_unready(pod, now)).then(|| format!("is not ready: {why}"))
    })
}

/// The same for a pod that is not ready, however young it is.
pub(crate) fn why_unready(pod: &Pod) -> String {
    if let Some(why) = unschedulable(pod) {
        return format!("can't be scheduled: {why}");
    }
    let status = &pod.status;
    let mut containers = status.init_containers.iter().chain(&status.containers);
    containers.find_map(failing).unwrap_or_else(|| {
        let node = pod.spec.node_name.as_ref().map(|it| format!(" on {it}"));
        format!("is not ready{}", node.unwrap_or_default())
    })
}

fn does_not_stop(pod: &Pod) -> String {
    let node = pod.spec.node_name.as_deref().unwrap_or_default();
    match pod.metadata.finalizers.as_deref() {
        None | Some([]) => {
            format!("does not stop: node {node} does not confirm it, and may be down")
        }
        Some(finalizers) => format!("is kept by the finalizer {}", finalizers.join(", ")),
    }
}

/// A container's last words are left out: they may quote a signed URL.
fn failing(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.waiting.as_ref()?;
    let is_failure = ["BackOff", "Err", "Invalid"].map(|word| waiting.reason.contains(word));
    let ended = container.last_state.terminated.as_ref().map(|ended| {
        format!(
            "; container {} ended with code {} ({})",
            container.name, ended.exit_code, ended.reason
        )
    });
    let ended = ended.unwrap_or_default();
    is_failure
        .contains(&true)
        .then(|| format!("is in {}: {}{ended}", waiting.reason, waiting.message))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{ago, now, view};

    fn pod(minutes: u64, metadata: Value, status: &Value) -> Pod {
        let mut pod = json!({
            "metadata": {},
            "spec": {"nodeName": "n1"},
            "status": status,
        });
        pod["metadata"] = metadata;
        pod["metadata"]["uid"] = json!("u1");
        pod["metadata"]["creationTimestamp"] = ago(minutes);
        view(pod)
    }

    #[test]
    fn a_pod_is_named_with_its_cause_once_it_is_late() {
        let failing = |kind: &str, reason: &str| {
            let one = json!({"type": kind, "status": "False", "reason": reason, "message": "why"});
            json!({"conditions": [one]})
        };
        let unplaced = failing("PodScheduled", "Unschedulable");
        let unready = failing("Ready", "ContainersNotReady");
        let waiting = |reason: &str| json!({"waiting": {"reason": reason, "message": "why"}});
        let ended =
            json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "message": "URL"}});
        let crashing =
            json!({"name": "init", "state": waiting("CrashLoopBackOff"), "lastState": ended});
        let crashing = json!({"initContainerStatuses": [crashing]});
        let state = |reason| json!({"containerStatuses": [{"state": waiting(reason)}]});
        let deleted = |minutes| json!({"deletionTimestamp": ago(minutes)});
        let kept = json!({"deletionTimestamp": ago(2), "finalizers": ["a/b"]});
        let crash = "is in CrashLoopBackOff: why; container init ended with code 137 (OOMKilled)";
        let down = "does not stop: node n1 does not confirm it, and may be down";
        let cases = [
            (2, json!({}), &unplaced, ""),
            (3, json!({}), &unplaced, "can't be scheduled: why"),
            (4, json!({}), &unready, ""),
            (5, json!({}), &unready, "is not ready: why"),
            (0, json!({}), &crashing, crash),
            (0, json!({}), &state("ContainerCreating"), ""),
            (
                0,
                json!({}),
                &state("CreateContainerConfigError"),
                "is in CreateContainerConfigError: why",
            ),
            (60, json!({}), &json!({"phase": "Succeeded"}), ""),
            (60, deleted(0), &unready, ""),
            (60, deleted(2), &unready, down),
            (60, kept, &unready, "is kept by the finalizer a/b"),
        ];
        for (minutes, metadata, status, expected) in cases {
            let found = pod_trouble(&pod(minutes, metadata, status), now());
            assert_eq!(found.unwrap_or_default(), expected);
        }
    }
}
