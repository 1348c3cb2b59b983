//! Rollout progress, as `kubectl rollout status` evaluates it, plus pod status.

use windlass_cluster::views::{
    Condition, ContainerStatus, DaemonSet, Deployment, Pod, Status, View as _,
};
use windlass_engine::ActivityError;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum WorkloadProgress {
    /// Every pod is updated and available.
    Done,
    /// Not yet, and why.
    Waiting(String),
    /// The controller has given up waiting.
    Stuck(String),
}

/// Evaluates a Deployment's rollout.
pub(crate) fn of_deployment(deployment: &Deployment) -> WorkloadProgress {
    let status = &deployment.status;
    let wished = deployment.spec.replicas.unwrap_or(1);
    if deployment.generation() > status.observed_generation {
        return WorkloadProgress::Waiting("its change is not observed yet".to_owned());
    }
    let given_up = |condition: &&Condition| {
        condition.kind == "Progressing" && condition.reason == "ProgressDeadlineExceeded"
    };
    if let Some(condition) = status.conditions.iter().find(given_up) {
        return WorkloadProgress::Stuck(condition.explanation().to_owned());
    }
    if status.updated_replicas < wished {
        return WorkloadProgress::Waiting(format!(
            "{} of {wished} pods are updated",
            status.updated_replicas
        ));
    }
    if status.replicas > status.updated_replicas {
        return WorkloadProgress::Waiting(format!(
            "{} old pods are still there",
            status.replicas - status.updated_replicas
        ));
    }
    if status.available_replicas < status.updated_replicas {
        return WorkloadProgress::Waiting(format!(
            "{} of {} new pods are available",
            status.available_replicas, status.updated_replicas
        ));
    }
    WorkloadProgress::Done
}

/// Says that a Deployment is paused, and so replaces no pod, however long a step waits.
///
/// upstream: paused-deployment
pub(crate) fn describe_pause(deployment: &Deployment) -> Option<String> {
    let mut conditions = deployment.status.conditions.iter();
    if !conditions.any(|it| it.kind == "Progressing" && it.reason == "DeploymentPaused") {
        return None;
    }
    let name = deployment.name();
    Some(format!(
        "the rollout of {name} is paused, so its pods are not replaced; find out who paused it, \
         then run `kubectl rollout resume -n {} deployment/{name}`",
        deployment.namespace_name()
    ))
}

/// Fails a wait for a Deployment that is paused.
pub(crate) fn refuse_pause(deployment: &Deployment) -> Result<(), ActivityError> {
    match describe_pause(deployment) {
        Some(message) => Err(ActivityError::permanent("rollout-paused", message)),
        None => Ok(()),
    }
}

/// Evaluates the rollout of a DaemonSet that replaces its own pods.
pub(crate) fn of_daemon_set(set: &DaemonSet) -> WorkloadProgress {
    let status = &set.status;
    let wished = set.status.desired_number_scheduled;
    if !is_observed(set) {
        return WorkloadProgress::Waiting("its change is not observed yet".to_owned());
    }
    if status.updated_number_scheduled < wished {
        return WorkloadProgress::Waiting(format!(
            "{} of {wished} pods are updated",
            status.updated_number_scheduled
        ));
    }
    if status.number_available < wished {
        return WorkloadProgress::Waiting(format!(
            "{} of {wished} pods are available",
            status.number_available
        ));
    }
    WorkloadProgress::Done
}

/// Whether the controller has observed the latest spec.
pub(crate) fn is_observed(set: &DaemonSet) -> bool {
    set.generation() <= set.status.observed_generation
}

/// Why pods are not ready: one line each, by name.
pub(crate) fn troubles(pods: &[Pod]) -> Vec<String> {
    let mut pods: Vec<&Pod> = pods
        .iter()
        .filter(|pod| !pod.is_ready() && pod.metadata.deletion_timestamp.is_none())
        .collect();
    pods.sort_by_key(|pod| pod.name());
    pods.into_iter()
        .map(|pod| format!("pod {}{} {}", pod.name(), place(pod), trouble(pod)))
        .collect()
}

fn place(pod: &Pod) -> String {
    pod.spec.node_name.as_ref().map_or_default(|node| format!(" on {node}"))
}

fn trouble(pod: &Pod) -> String {
    let unscheduled = |one: &&Condition| one.kind == "PodScheduled" && one.status == Status::False;
    if let Some(condition) = pod.status.conditions.iter().find(unscheduled) {
        return format!("finds no node: {}", condition.explanation());
    }
    if let Some(words) = pod.status.containers.iter().find_map(stopped) {
        return words;
    }
    let unready = pod.status.conditions.iter().find(|one| one.kind == "Ready");
    match (unready.filter(|one| !one.message.is_empty()), pod.status.phase.as_deref()) {
        (Some(condition), _) => format!("is not ready: {}", condition.message),
        (None, Some(phase)) => format!("is not ready: {phase}"),
        (None, None) => "is not ready".to_owned(),
    }
}

/// Why a container is not running. Includes its last message, which has the cause; the back-off
/// does not.
fn stopped(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.waiting.as_ref();
    let ended = container.state.terminated.as_ref().or(container.last_state.terminated.as_ref());
    let reason = waiting.map(|waiting| waiting.reason.as_str()).or(container
        .state
        .terminated
        .as_ref()
        .map(|_| "ended"))?;
    let more = match (ended, waiting) {
        (Some(ended), _) => {
            let detail = [ended.message.trim(), ended.reason.as_str()]
                .into_iter()
                .find(|text| !text.is_empty());
            let detail = detail.map_or_default(|detail| format!(": {detail}"));
            format!(
                ", {} starts, ended with {}{detail}",
                container.restart_count + 1,
                ended.exit_code
            )
        }
        (None, Some(waiting)) if !waiting.message.is_empty() => format!(": {}", waiting.message),
        (None, _) => String::new(),
    };
    Some(format!("({}) is not ready: {reason}{more}", container.name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn words(progress: &WorkloadProgress) -> String {
        match progress {
            WorkloadProgress::Done => "done".to_owned(),
            WorkloadProgress::Waiting(why) => format!("waiting: {why}"),
            WorkloadProgress::Stuck(why) => format!("stuck: {why}"),
        }
    }

    /// Catches: the generation is ignored; terminating old pods are not counted; available pods are
    /// compared with ready ones.
    #[test]
    fn a_deployment_is_judged_as_kubectl_does() {
        let check = |generation: i64, counts: [i32; 3], reason: &str, expect: &str| {
            let conditions = json!([{
                "type": "Progressing",
                "status": "True",
                "reason": reason,
                "message": "as told",
            }]);
            let status = json!({
                "observedGeneration": 4,
                "replicas": counts[0],
                "updatedReplicas": counts[1],
                "readyReplicas": counts[1],
                "availableReplicas": counts[2],
                "conditions": conditions,
            });
            let object = json!({
                "metadata": {"generation": generation},
                "spec": {"replicas": 3},
                "status": status,
            });
            assert_eq!(words(&of_deployment(&serde_json::from_value(object).unwrap())), expect);
        };
        check(4, [3, 3, 3], "", "done");
        check(5, [3, 3, 3], "", "waiting: its change is not observed yet");
        check(5, [3, 3, 3], "ProgressDeadlineExceeded", "waiting: its change is not observed yet");
        check(4, [3, 3, 2], "ProgressDeadlineExceeded", "stuck: as told");
        check(4, [3, 2, 2], "", "waiting: 2 of 3 pods are updated");
        check(4, [4, 3, 3], "", "waiting: 1 old pods are still there");
        check(4, [3, 3, 2], "", "waiting: 2 of 3 new pods are available");
    }

    #[test]
    fn a_daemon_set_is_judged_as_kubectl_does() {
        let check = |generation: i64, updated: i32, available: i32, expect: &str| {
            let status = json!({
                "observedGeneration": 2,
                "desiredNumberScheduled": 3,
                "updatedNumberScheduled": updated,
                "numberReady": 3,
                "numberAvailable": available,
            });
            let object = json!({"metadata": {"generation": generation}, "status": status});
            assert_eq!(words(&of_daemon_set(&serde_json::from_value(object).unwrap())), expect);
        };
        check(2, 3, 3, "done");
        check(3, 3, 3, "waiting: its change is not observed yet");
        check(2, 2, 3, "waiting: 2 of 3 pods are updated");
        check(2, 3, 2, "waiting: 2 of 3 pods are available");
    }

    #[test]
    fn reports_why_a_pod_is_not_ready() {
        let check = |status: Value, expect: &[&str]| {
            let pod =
                json!({"metadata": {"name": "c-1"}, "spec": {"nodeName": "b"}, "status": status});
            assert_eq!(troubles(&[serde_json::from_value(pod).unwrap()]), expect);
        };
        check(
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}),
            &[],
        );
        check(json!({"phase": "Pending"}), &["pod c-1 on b is not ready: Pending"]);
        check(
            json!({
                "conditions": [{
                    "type": "PodScheduled",
                    "status": "False",
                    "reason": "Unschedulable",
                    "message": "0/3 nodes",
                }],
            }),
            &["pod c-1 on b finds no node: 0/3 nodes"],
        );
        let waiting = json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s"}});
        let ended = json!({
            "terminated": {
                "exitCode": 1,
                "reason": "Error",
                "message": "host ip not in env NODE_IPS\n",
            },
        });
        let crashing =
            json!({"name": "main", "restartCount": 3, "state": waiting, "lastState": ended});
        check(
            json!({"containerStatuses": [crashing]}),
            &["pod c-1 on b (main) is not ready: CrashLoopBackOff, 4 starts, ended with 1: host \
                 ip not in env NODE_IPS"],
        );
        let pulling = json!({
            "name": "main",
            "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}},
        });
        check(
            json!({"containerStatuses": [pulling]}),
            &["pod c-1 on b (main) is not ready: ImagePullBackOff: no such image"],
        );
    }
}
