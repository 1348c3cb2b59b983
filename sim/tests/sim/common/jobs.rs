//! Jobs: their pods, logs, endings and deletion.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::resources::{JOBS, PODS};

use crate::support::{advance_minutes, call, condition, get, patch, send, small, start};

const JOB: &str = "/apis/batch/v1/namespaces/default/jobs/hook";

/// Creates the Job, with this script and these further fields.
async fn create(sim: &Sim, script: &str, mut spec: Value) {
    let container = json!({ "name": "hook", "image": "tools", "command": ["sh", "-c", script] });
    spec["template"] = json!({ "spec": { "restartPolicy": "Never", "containers": [container] } });
    let job = json!({ "metadata": { "name": "hook" }, "spec": spec });
    send(sim, Method::POST, JOB.trim_end_matches("/hook"), Some(job)).await;
}

fn job(sim: &Sim) -> Value {
    get(sim, &JOBS, Some("default"), "hook")
}

/// The reason of its end; empty while it runs.
fn ending(sim: &Sim) -> String {
    condition(&job(sim), "Complete").1 + &condition(&job(sim), "Failed").1
}

/// The API paths of its pods.
fn pods(sim: &Sim) -> Vec<String> {
    let all = sim.store().list_in(&PODS, "default").into_iter();
    all.filter(|pod| pod["metadata"]["labels"]["job-name"] == "hook")
        .filter_map(|pod| pod["metadata"]["name"].as_str().map(str::to_owned))
        .map(|name| format!("/api/v1/namespaces/default/pods/{name}"))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_job_ends_as_its_command_or_the_scenario_says() {
    let scripted = |hang| {
        let when = When::default();
        let minutes = None;
        vec![WorldFault::JobsFail { when, hang, minutes }]
    };
    let failed = "error: the scenario fails every Job\n";
    let gave_up = "BackoffLimitExceeded";
    for (script, faults, reason, logs) in [
        ("dump && echo 'a b'", vec![], "CompletionsReached", vec!["a b\n"]),
        ("echo a; echo b; exit 3; echo c", vec![], gave_up, vec!["b\n"; 2]),
        ("dump", scripted(false), gave_up, vec![failed; 2]),
        ("sleep 900", vec![], "DeadlineExceeded", vec![]),
        ("sleep infinity", vec![], "DeadlineExceeded", vec![]),
        ("dump", scripted(true), "DeadlineExceeded", vec![]),
    ] {
        let sim = start(small(), faults);
        let limits = json!({ "backoffLimit": 1, "activeDeadlineSeconds": 600 });
        create(&sim, script, limits).await;
        advance_minutes(&sim, 30).await;
        assert_eq!(ending(&sim), reason, "{script}");
        assert_eq!(job(&sim)["status"]["active"], Value::Null);
        let mut seen = vec![];
        for pod in pods(&sim) {
            let path = format!("{pod}/log?tailLines=1");
            let reply = call(&sim, Method::GET, &path, "", &Value::Null).await;
            seen.push(reply.expect("a reply").1);
        }
        assert_eq!(seen, logs, "{script}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_pod_counts_as_failed() {
    let sim = start(small(), vec![]);
    create(&sim, "sleep 600", json!({ "backoffLimit": 0 })).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(job(&sim)["status"]["active"], 1);
    send(&sim, Method::DELETE, &pods(&sim)[0], None).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(ending(&sim), "BackoffLimitExceeded");
    assert!(pods(&sim).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_finalizer_keeps_a_job_beyond_its_time_to_live() {
    let sim = start(small(), vec![]);
    create(&sim, "dump", json!({ "ttlSecondsAfterFinished": 300 })).await;
    let finalizers = |list| json!({ "metadata": { "finalizers": list } });
    patch(&sim, JOB, finalizers(json!(["example.com/hold"]))).await;
    for is_deleted in [false, true] {
        advance_minutes(&sim, 4).await;
        assert_eq!(job(&sim)["metadata"]["deletionTimestamp"].is_string(), is_deleted);
        assert_eq!(pods(&sim).len(), 1);
    }
    patch(&sim, JOB, finalizers(Value::Null)).await;
    advance_minutes(&sim, 1).await;
    assert!(sim.store().list(&JOBS).is_empty() && pods(&sim).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_deletion_leaves_the_pods_unless_it_names_a_policy() {
    for (query, left) in [("", 1), ("?propagationPolicy=Background", 0)] {
        let sim = start(small(), vec![]);
        create(&sim, "sleep infinity", json!({})).await;
        advance_minutes(&sim, 1).await;
        send(&sim, Method::DELETE, &format!("{JOB}{query}"), None).await;
        advance_minutes(&sim, 1).await;
        assert_eq!(pods(&sim).len(), left, "{query}");
    }
}
