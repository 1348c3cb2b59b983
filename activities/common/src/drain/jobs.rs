//! The Jobs that a drain would end for good.

use std::collections::BTreeSet;

use windlass_cluster::views::hosted::BatchJob;
use windlass_cluster::views::{Pod, View as _};

/// Whether a drain would evict this pod of a Job.
pub fn is_running_job(pod: &Pod) -> bool {
    pod.is_owned_by("Job")
        && pod.must_be_evicted()
        && pod.spec.node_name.is_some()
        && pod.metadata.deletion_timestamp.is_none()
}

/// Each Job that has no attempt left for an eviction of these pods: `namespace/name on node`.
pub fn doomed_jobs<'a>(pods: impl IntoIterator<Item = &'a Pod>, jobs: &[BatchJob]) -> Vec<String> {
    let doomed = jobs.iter().filter(|job| job.fails_by_eviction());
    let doomed: BTreeSet<_> = doomed.map(|it| (it.namespace_name(), it.name())).collect();
    let of_pod = |pod: &Pod| {
        let mut owners = pod.metadata.owner_references.iter().flatten();
        let job = &owners.find(|it| it.kind == "Job")?.name;
        let (namespace, node) = (pod.namespace_name(), pod.spec.node_name.as_ref()?);
        let is_doomed = doomed.contains(&(namespace, job.as_str()));
        is_doomed.then(|| format!("{namespace}/{job} on {node}"))
    };
    let running = pods.into_iter().filter(|pod| is_running_job(pod));
    let found: BTreeSet<String> = running.filter_map(of_pod).collect();
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: eviction-fails-job
    #[test]
    fn only_a_running_job_without_another_attempt_is_doomed() {
        let ignores = json!({"rules": [
            {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]},
        ]});
        let once = json!({"backoffLimit": 0});
        for (spec, status, phase, is_doomed) in [
            (once.clone(), json!({"active": 1}), "Running", true),
            (once, json!({}), "Succeeded", false),
            (json!({}), json!({"active": 1}), "Running", false),
            (json!({}), json!({"active": 1, "failed": 6}), "Running", true),
            (json!({"backoffLimit": 1}), json!({"active": 2}), "Running", true),
            (json!({"backoffLimitPerIndex": 0}), json!({}), "Running", true),
            (json!({"backoffLimit": 0, "podFailurePolicy": ignores}), json!({}), "Running", false),
        ] {
            let job = json!({
                "metadata": {"namespace": "ledger", "name": "dump"}, "spec": spec, "status": status,
            });
            let owner =
                json!({"apiVersion": "batch/v1", "kind": "Job", "name": "dump", "uid": "u"});
            let pod = json!({
                "metadata": {"namespace": "ledger", "name": "dump-1", "ownerReferences": [owner]},
                "spec": {"nodeName": "worker-0"},
                "status": {"phase": phase},
            });
            let pod: Pod = serde_json::from_value(pod).unwrap();
            let found = doomed_jobs([&pod], &[serde_json::from_value(job.clone()).unwrap()]);
            let expect = Vec::from_iter(is_doomed.then_some("ledger/dump on worker-0"));
            assert_eq!(found, expect, "{job}");
        }
    }
}
