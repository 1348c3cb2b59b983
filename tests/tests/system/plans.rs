//! A run matches its plan: the same steps and summaries, and no unplanned writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::dry_run::DryRunStep;
use windlass_engine::{Effect, Event, Registry};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{TestCluster, on_paused_time};
use windlass_workflows::plan::{Draft, draft};

/// A draft's mutating steps and their planned requests.
struct Shown {
    steps: Vec<String>,
    requests: Vec<String>,
}

async fn draft_of(test_cluster: &TestCluster, workflow: &str, input: &Value) -> (Draft, Registry) {
    let client = kube::Client::new(test_cluster.sim.service(), "default");
    let cluster = Cluster::from_client(client, Settings::simulated(test_cluster.clock().clone()))
        .await
        .expect("the cluster answers");
    let cluster = Arc::new(cluster);
    let input = test_cluster.resolve(input).await.expect("it is an input");
    let draft = draft(&cluster, test_cluster.clock(), workflow, &input.json, &input.estimates)
        .await
        .expect("the run can be planned");
    (draft, windlass_workflows::register(Registry::new(), &cluster))
}

fn shown(draft: &Draft, registry: &Registry) -> Shown {
    let mut shown = Shown { steps: Vec::new(), requests: Vec::new() };
    for step in draft.steps() {
        let DryRunStep::Activity { asked, .. } = &step.what else {
            continue;
        };
        if asked.class != Effect::Observe {
            shown.steps.push(asked.summary.clone());
            shown.requests.extend(registry.requests(&asked.activity, &asked.input));
        }
    }
    shown
}

fn gates(draft: &Draft) -> Vec<String> {
    let gates = draft.steps().iter().filter_map(|step| match &step.what {
        DryRunStep::Gate { gate, .. } => Some(gate.clone()),
        DryRunStep::Activity { .. }
        | DryRunStep::Sleep
        | DryRunStep::Hold { .. }
        | DryRunStep::GiveBack { .. } => None,
    });
    gates.collect()
}

/// The run's mutating steps, in start order.
fn done(test_cluster: &TestCluster) -> Vec<String> {
    let asked = test_cluster.history().into_iter().filter_map(|record| {
        let Event::ActivityScheduled { class, summary, .. } = record.event else {
            return None;
        };
        (class != Effect::Observe).then_some(summary)
    });
    asked.collect()
}

/// Acknowledgements of a later hop are not known when the plan is made; everything else is.
fn known(lines: &[String]) -> Vec<String> {
    lines
        .iter()
        .filter(|line| !line.contains("acknowledge") && !line.contains("admin-acks"))
        .map(|line| method_path_body(line))
        .collect()
}

/// Normalizes a plan's `PATCH /apis/…/worker merge {…}` and the audit log's
/// `patch /apis/…/worker?… {…}`. Server-generated names and other runtime values are made identical
/// or dropped.
fn method_path_body(line: &str) -> String {
    let body_at = line.find(" {").or_else(|| line.find(" [")).unwrap_or(line.len());
    let (head, body) = line.split_at(body_at);
    let mut words = head.split_whitespace();
    let method = match words.next().unwrap_or_default().to_lowercase() {
        method if method == "post" => "create".to_owned(),
        method => method,
    };
    // A deletion carries the uid, which only the cluster knows beforehand.
    let body = if method == "delete" { "" } else { body };
    let path = words.next().unwrap_or_default().split('?').next().unwrap_or_default();
    format!("{method} {path} {body}")
}

/// Of the guard's writes, only the methods and objects are as in the plan. That has placeholders
/// for its grants, and leaves out the removal of its marks.
fn split_off_guard(mut lines: Vec<String>) -> (Vec<String>, BTreeSet<String>) {
    let is_of_guard = |line: &String| {
        line.contains("/validatingadmissionpolic") || line.contains("windlass.dev/guarded")
    };
    let of_guard = lines.iter().filter(|line| is_of_guard(line));
    let objects = of_guard.map(|line| line.split_inclusive(' ').take(2).collect()).collect();
    lines.retain(|line| !is_of_guard(line));
    (lines, objects)
}

/// A plan only describes a round's writes to nodes, and leaves out the removal of its note.
fn is_of_rounds(line: &str) -> bool {
    let signs = ["/nodes/NODE", "UpdateInProgress", "/desiredConfig\":", "how-to-stop\":null"];
    signs.iter().any(|sign| line.contains(sign))
}

fn check(workflow: &'static str, input: &Value, shape: ClusterShape) {
    on_paused_time(async {
        let test_cluster = TestCluster::new(workflow, shape, Scenario::default());
        // The operators take a minute for their first reconcile.
        tokio::time::sleep(Duration::from_secs(120)).await;
        let (draft, registry) = draft_of(&test_cluster, workflow, input).await;
        assert!(draft.dry_run.end.is_ok(), "{:?}", draft.dry_run.end);
        assert!(test_cluster.effects().is_empty(), "a plan changes nothing");
        let shown = shown(&draft, &registry);
        test_cluster.run(input, &gates(&draft)).await;
        test_cluster.assert_completed();
        let comparable = |lines: &[String]| {
            let mut lines = known(lines);
            // A plan shows one round for all of a pool's.
            let mut seen = BTreeSet::new();
            lines.retain(|line| seen.insert(line.clone()) && !is_of_rounds(line));
            split_off_guard(lines)
        };
        assert_eq!(comparable(&done(&test_cluster)), comparable(&shown.steps), "the steps");
        assert_eq!(comparable(&test_cluster.effects()), comparable(&shown.requests), "the writes");
    });
}

#[test]
fn an_eus_update_does_what_its_plan_shows() {
    let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14});
    check("eus-update", &input, ClusterShape::default());
}

#[test]
fn an_eus_update_with_canary_waves_and_windows_does_what_its_plan_shows() {
    let input = json!({
        "channel": "eus-4.18",
        "target": "4.18",
        "pause_days": 60,
        "terms": {
            "windows": {
                "zone": "Europe/Berlin",
                "slots": [{"days": ["sat", "sun"], "from": "00:00", "until": "23:00"}],
            },
            "canary": {
                "pool": "worker",
                "waves": [{"name": "first", "select": {"percent": 25}}],
                "soak_minutes": 30,
            },
            "layered": ["OpenShift Data Foundation"],
        },
    });
    check("eus-update", &input, ClusterShape::default());
}

#[test]
fn a_cluster_update_does_what_its_plan_shows() {
    let input = json!({"wanted": "newest", "pause_days": 14});
    check("cluster-update", &input, ClusterShape::default());
}
