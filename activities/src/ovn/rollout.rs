//! Rollout progress, as `kubectl rollout status` evaluates it.

use windlass_cluster::views::{Condition, DaemonSet, Deployment, View as _};

pub(super) use crate::condition::pod_troubles as troubles;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum WorkloadProgress {
    /// Every pod is updated and available.
    Done,
    /// Not yet, and why.
    Waiting(String),
    /// The controller has given up waiting.
    Stuck(String),
}

/// Evaluates a Deployment's rollout.
pub(super) fn of_deployment(deployment: &Deployment) -> WorkloadProgress {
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

/// Evaluates the rollout of a DaemonSet that replaces its own pods.
pub(super) fn of_daemon_set(set: &DaemonSet) -> WorkloadProgress {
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
pub(super) fn is_observed(set: &DaemonSet) -> bool {
    set.generation() <= set.status.observed_generation
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
            assert_eq!(
                words(&of_deployment(&serde_json::from_value(object).unwrap())),
                expect
            );
        };
        check(4, [3, 3, 3], "", "done");
        check(5, [3, 3, 3], "", "waiting: its change is not observed yet");
        check(
            5,
            [3, 3, 3],
            "ProgressDeadlineExceeded",
            "waiting: its change is not observed yet",
        );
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
            assert_eq!(
                words(&of_daemon_set(&serde_json::from_value(object).unwrap())),
                expect
            );
        };
        check(2, 3, 3, "done");
        check(3, 3, 3, "waiting: its change is not observed yet");
        check(2, 2, 3, "waiting: 2 of 3 pods are updated");
        check(2, 3, 2, "waiting: 2 of 3 pods are available");
    }
}
