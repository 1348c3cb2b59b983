//! Why pods are not ready.

use windlass_cluster::views::{Condition, ContainerStatus, Pod, Status, View as _};

/// Why pods are not ready: one line each, by name.
pub(crate) fn pod_troubles(pods: &[Pod]) -> Vec<String> {
    let mut pods: Vec<&Pod> = pods
        .iter()
        .filter(|pod| !pod.is_ready() && pod.metadata.deletion_timestamp.is_none())
        .collect();
    pods.sort_by_key(|pod| pod.name());
    pods.into_iter()
        .map(|pod| format!("pod {}{} {}", pod.name(), place(pod), pod_trouble(pod)))
        .collect()
}

fn place(pod: &Pod) -> String {
    pod.spec
        .node_name
        .as_ref()
        .map(|node| format!(" on {node}"))
        .unwrap_or_default()
}

/// Why a pod is not ready, as the text that follows its name.
pub(crate) fn pod_trouble(pod: &Pod) -> String {
    let unscheduled = |one: &&Condition| one.kind == "PodScheduled" && one.status == Status::False;
    if let Some(condition) = pod.status.conditions.iter().find(unscheduled) {
        return format!("finds no node: {}", condition.explanation());
    }
    let failed = |it: &&ContainerStatus| it.restart_count > 0 || it.state.waiting.is_some();
    let first = pod.status.init_containers.iter().filter(failed);
    let is_initialized = |it: &Condition| it.kind == "Initialized" && it.status == Status::True;
    let first = first.filter(|_| !pod.status.conditions.iter().any(is_initialized));
    if let Some(words) = first.chain(&pod.status.containers).find_map(stopped) {
        return words;
    }
    let unready = pod.status.conditions.iter().find(|one| one.kind == "Ready");
    match (
        unready.filter(|one| !one.message.is_empty()),
        pod.status.phase.as_deref(),
    ) {
        (Some(condition), _) => format!("is not ready: {}", condition.message),
        (None, Some(phase)) => format!("is not ready: {phase}"),
        (None, None) => "is not ready".to_owned(),
    }
}

/// Why a container is not running. Includes its last message, which has the cause; the back-off
/// does not.
fn stopped(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.waiting.as_ref();
    let ended = container
        .state
        .terminated
        .as_ref()
        .or(container.last_state.terminated.as_ref());
    let reason = waiting.map(|waiting| waiting.reason.as_str()).or(container
        .state
        .terminated
        .as_ref()
        .map(|_| "ended"))?;
    let more = match (ended, waiting) {
        (Some(ended), _) => {
            let said = [ended.message.trim(), ended.reason.as_str()]
                .into_iter()
                .find(|text| !text.is_empty());
            let said = said.map(|said| format!(": {said}")).unwrap_or_default();
            format!(
                ", {} starts, ended with {}{said}",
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

    #[test]
    fn reports_why_a_pod_is_not_ready() {
        let check = |status: Value, expect: &[&str]| {
            let pod =
                json!({"metadata": {"name": "c-1"}, "spec": {"nodeName": "b"}, "status": status});
            assert_eq!(
                pod_troubles(&[serde_json::from_value(pod).unwrap()]),
                expect
            );
        };
        check(
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}),
            &[],
        );
        check(
            json!({"phase": "Pending"}),
            &["pod c-1 on b is not ready: Pending"],
        );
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
            &[
                "pod c-1 on b (main) is not ready: CrashLoopBackOff, 4 starts, ended with 1: host \
                 ip not in env NODE_IPS",
            ],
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
