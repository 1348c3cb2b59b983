//! Takes the layout of a bug report back to the start of its run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use windlass_engine::{Event, Record};
use windlass_runner::Failure;
use windlass_sim::snapshot::SnapshotFile;

use crate::bug_report::BugReport;
use crate::bug_report::unexpected::changes_in;

/// Prefixes of the annotations and taints that an update or a run leaves.
const TRACES: [&str; 5] = [
    "machineconfiguration.openshift.io/",
    "cluster.x-k8s.io/paused",
    "windlass",
    "node.kubernetes.io/",
    "UpdateInProgress",
];

/// The cluster, unless the report knows none, and a note on where it comes from.
pub(in crate::sim) fn cluster_at_start(
    report: &BugReport,
) -> Result<(Option<SnapshotFile>, &'static str), Failure> {
    let records = report.records()?;
    let Some(layout) = &report.layout else {
        return Ok(match from_history(report, &records) {
            None => (None, "the report has no layout; this is the default cluster"),
            some => {
                (some, "the report has no layout; the nodes and pools are those of its history")
            }
        });
    };
    let mut snapshot: SnapshotFile =
        serde_json::from_value(layout.clone()).map_err(|error| unusable(&error.to_string()))?;
    snapshot.check().map_err(|problem| unusable(&problem))?;
    let has_changed = report.versions.cluster.len() > 1
        || records.iter().any(|it| matches!(it.event, Event::ChangeHeld { .. }));
    if !has_changed {
        return Ok((Some(snapshot), "the cluster is as the report found it"));
    }
    snapshot.objects.retain(|it| !has_blocked_a_drain(it, report));
    for object in &mut snapshot.objects {
        rewind(object, report.versions.cluster.first());
    }
    snapshot.check().map_err(|problem| unusable(&problem))?;
    Ok((Some(snapshot), "the report's cluster is taken back to the start of its run"))
}

fn unusable(problem: &str) -> Failure {
    Failure::usage(
        format!("can't use the layout of the bug report: {problem}"),
        "write it again with `windlass bug-report`, if need be with --no-layout",
    )
}

/// Such a PDB would stop the preflight. A fault takes its place, from the right moment.
fn has_blocked_a_drain(object: &Value, report: &BugReport) -> bool {
    if object["kind"] != "PodDisruptionBudget" {
        return false;
    }
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    let name = format!("{}/{}", text("namespace"), text("name"));
    let mut words = report.unexpected.iter().flat_map(|it| it.what.split([' ', ',']));
    words.any(|word| word == name)
}

fn rewind(object: &mut Value, release: Option<&String>) {
    if let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations") {
        annotations.retain(|key, _| !is_trace(key));
    }
    match object["kind"].as_str().unwrap_or_default() {
        "ClusterVersion" => {
            if let Some(release) = release {
                rewind_version(object, release);
            }
        }
        "ClusterOperator" => remove(object, "", &["status"]),
        "MachineConfigPool" => {
            remove(object, "", &["status"]);
            remove(object, "/spec", &["paused", "configuration"]);
            remove(object, "/metadata", &["managedFields"]);
        }
        "Node" => {
            remove(object, "/spec", &["unschedulable"]);
            remove(object, "/status/nodeInfo", &["kubeletVersion"]);
            if let Some(Value::Array(taints)) = object.pointer_mut("/spec/taints") {
                taints.retain(|taint| !taint["key"].as_str().is_some_and(is_trace));
            }
            object["status"]["conditions"] = ready();
        }
        "Pod" => object["status"]["conditions"] = ready(),
        "NodeHealthCheck" => remove(object, "/spec", &["pauseRequests"]),
        // The acknowledgements, and the gates of a later release.
        "ConfigMap" => remove(object, "", &["data"]),
        _ => {}
    }
}

fn rewind_version(object: &mut Value, release: &str) {
    let entries = object["status"]["history"].as_array().into_iter().flatten();
    let earlier: Vec<&Value> = entries.skip_while(|it| it["version"] != release).collect();
    let mut status = json!({ "desired": { "version": release } });
    if let Some(installed) = earlier.first() {
        status["desired"]["image"] = installed["image"].clone();
        status["history"] = json!(earlier);
    }
    object["status"] = status;
    remove(object, "/spec", &["desiredUpdate"]);
}

fn is_trace(key: &str) -> bool {
    TRACES.iter().any(|prefix| key.starts_with(prefix))
}

fn remove(object: &mut Value, pointer: &str, fields: &[&str]) {
    if let Some(Value::Object(all)) = object.pointer_mut(pointer) {
        all.retain(|key, _| !fields.contains(&key.as_str()));
    }
}

fn ready() -> Value {
    json!([{ "type": "Ready", "status": "True" }])
}

/// The nodes and pools that the waits saw, without workloads; `None` if they make no cluster.
fn from_history(report: &BugReport, records: &[Record]) -> Option<SnapshotFile> {
    let release = report.versions.cluster.first()?;
    let minor = windlass_activities::parse::minor(release).ok()?;
    let seen = records.iter().filter_map(changes_in).flat_map(|it| it.nodes);
    let nodes: BTreeMap<String, String> = seen.filter_map(|it| Some((it.name, it.pool?))).collect();
    let pools: BTreeSet<&str> = nodes.values().map(String::as_str).chain(["worker"]).collect();
    let taken = records.first()?.at.to_datetime();
    let mut snapshot = SnapshotFile::new(env!("CARGO_PKG_VERSION"), taken);
    snapshot.objects.push(json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "ClusterVersion",
        "metadata": { "name": "version" },
        "spec": { "channel": format!("stable-{minor}") },
        "status": { "desired": { "version": release } },
    }));
    for pool in pools {
        snapshot.objects.push(json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "MachineConfigPool",
            "metadata": { "name": pool },
            "spec": { "nodeSelector": { "matchLabels": { role(pool): "" } } },
        }));
    }
    for (name, pool) in &nodes {
        let general = if pool == "master" { "control-plane" } else { "worker" };
        let labels = json!({
            "kubernetes.io/hostname": name,
            "kubernetes.io/os": "linux",
            role(pool): "",
            role(general): "",
        });
        snapshot.objects.push(json!({
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": { "name": name, "labels": labels },
            "status": { "conditions": ready() },
        }));
    }
    snapshot.objects.push(machine_config_daemon());
    snapshot.check().is_ok().then_some(snapshot)
}

/// A network migration reboots the nodes through it.
fn machine_config_daemon() -> Value {
    let name = "machine-config-daemon";
    json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": { "name": name, "namespace": "openshift-machine-config-operator" },
        "spec": {
            "selector": { "matchLabels": { "app": name } },
            "template": { "metadata": { "labels": { "app": name } } },
        },
    })
}

fn role(pool: &str) -> String {
    format!("node-role.kubernetes.io/{pool}")
}
