//! A hosted cluster's version operator and cluster operators, and the relay of their status to the
//! management cluster.

use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::clock::{minutes, rfc3339};
use windlass_sim_common::store::resources::{
    CLUSTEROPERATORS, CLUSTERVERSIONS, CONFIGMAPS, DEPLOYMENTS, HOSTEDCONTROLPLANES, NODES, PODS,
};
use windlass_sim_common::world::config::{ADMIN_ACKS, ADMIN_GATES, gates};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, drop_condition, label, name, node_ready, put,
    set_condition, text, time,
};
use windlass_sim_common::world::updates::retrieve;
use windlass_sim_common::world::version::{payload_loaded, version_hash};

use crate::components::{
    CONFIG_OPERATOR, KUBE_APISERVER, VERSION_OPERATOR, image_of, is_rolled_out,
};
use crate::context::{HostedContext, content, no, spec_id, stamp, yes};
use crate::state::ClusterKey;

/// The cluster operators in the order of an update, and whether each has pods on nodes.
const OPERATORS: [(&str, bool); 6] = [
    ("kube-apiserver", false),
    ("openshift-apiserver", false),
    ("console", true),
    ("ingress", true),
    ("monitoring", true),
    ("network", true),
];

/// How long each cluster operator takes to update.
const OPERATOR_SECONDS: f64 = 150.0;
/// How long the update service takes to answer.
const RETRIEVAL_SECONDS: f64 = 20.0;

/// Conditions of the ClusterVersion that reach the HostedControlPlane.
const RELAYED: [&str; 6] =
    ["Failing", "ReleaseAccepted", "RetrievedUpdates", "Progressing", "Upgradeable", "Available"];

/// The first minor release that relays `RetrievedUpdates`.
const RELAYS_RETRIEVAL_SINCE: u64 = 18;

/// The context inside a hosted cluster, if this component of its control plane can work there.
fn working<'a>(
    cx: &HostedContext<'a>,
    key: &ClusterKey,
    component: &str,
) -> Option<HostedContext<'a>> {
    let guest = &cx.state.guests[key];
    (guest.is_up_on(cx.site) && cx.runs(&key.control_plane(), component)).then(|| cx.inside(guest))
}

/// Begins the release that the version operator's pod comes from. No update is ever requested in
/// the ClusterVersion, so no precondition is checked.
pub(crate) fn take_release(cx: &HostedContext<'_>, key: &ClusterKey) {
    let Some(inside) = working(cx, key, VERSION_OPERATOR) else {
        return;
    };
    show_stale_certificate(cx, &inside, key);
    let operator = cx.get(&DEPLOYMENTS, &key.control_plane(), VERSION_OPERATOR).unwrap_or_default();
    let image = text(&operator, "/spec/template/spec/containers/0/env/0/value");
    let version = inside.get(&CLUSTERVERSIONS, "", "version").unwrap_or_default();
    let Some(release) = cx.state.release(image).filter(|_| is_rolled_out(&operator)) else {
        return;
    };
    if version["status"]["desired"]["version"] == release.version {
        return;
    }
    cx.state.guests[key].api.set_version(&release.kubelet());
    let mut desired = release.to_value();
    if image.contains('@') {
        desired["image"] = json!(image);
    }
    let mut history = version["status"]["history"].as_array().cloned().unwrap_or_default();
    if let Some(last) = history.first_mut().filter(|last| last["completionTime"].is_null()) {
        last["completionTime"] = json!(rfc3339(cx.now));
    }
    let entry = json!({
        "state": "Partial",
        "version": release.version,
        "image": desired["image"],
        "startedTime": rfc3339(cx.now),
        "completionTime": null,
        "verified": false,
    });
    history.insert(0, entry);
    inside.edit(&CLUSTERVERSIONS, &version, |version| {
        version["status"]["desired"] = desired;
        version["status"]["versionHash"] = json!(version_hash(release));
        version["status"]["history"] = json!(history);
        let accepted = ConditionValue::new("True", "PayloadLoaded", payload_loaded(release));
        set_condition(version, "ReleaseAccepted", &accepted, cx.now);
    });
    inside.modify(&CONFIGMAPS, ADMIN_GATES.0, ADMIN_GATES.1, |map| {
        map["data"] = gates(&cx.state.management, release.ordinal());
    });
}

/// Degrades an operator while an API server runs that started before its certificate was renewed.
fn show_stale_certificate(cx: &HostedContext<'_>, inside: &HostedContext<'_>, key: &ClusterKey) {
    if cx.warm || !cx.state.cluster_shape(&key.name).is_some_and(|shape| shape.stale_certificate) {
        return;
    }
    let renewed = cx.state.started - chrono::TimeDelta::days(1);
    let is_stale = |pod: &Arc<Value>| {
        label(pod, "app") == Some(KUBE_APISERVER)
            && time(pod, "/metadata/creationTimestamp").is_some_and(|at| at < renewed)
    };
    let degraded = if cx.store.list_in(&PODS, &key.control_plane()).iter().any(is_stale) {
        let message =
            "tls: failed to verify certificate: x509: certificate has expired or is not yet valid";
        ConditionValue::new("True", "SyncError", message)
    } else {
        no("AsExpected", "")
    };
    inside.modify(&CLUSTEROPERATORS, "", "console", |operator| {
        set_condition(operator, "Degraded", &degraded, cx.now);
    });
}

/// Updates the cluster operators, and sums them up in the ClusterVersion.
pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let Some(cx) = &working(cx, key, VERSION_OPERATOR) else {
        return;
    };
    let version = cx.get(&CLUSTERVERSIONS, "", "version").unwrap_or_default();
    let Some(release) = cx.state.release(text(&version, "/status/desired/image")) else {
        return;
    };
    let operators = update_operators(cx, &version, release);
    let done = operators.iter().filter(|operator| has_version(operator, release)).count();
    let failing = failing(&operators);
    let upgradeable = upgradeable(cx, &operators);
    let asked = format!("retrieval {} {}", spec_id(&version), release.version);
    let retrieves = (cx.prompt || cx.elapsed(asked.clone(), cx.paced(RETRIEVAL_SECONDS)))
        && cx.once(format!("{asked} done"));
    let graph = cx.state.graph.lock();
    cx.edit(&CLUSTERVERSIONS, &version, |version| {
        version["status"]["observedGeneration"] = version["metadata"]["generation"].clone();
        if retrieves {
            retrieve(version, &graph, cx.state.management.disconnected, cx.now);
        }
        report_progress(cx, version, done, &failing);
        match &upgradeable {
            Some(blocked) => set_condition(version, "Upgradeable", blocked, cx.now),
            None => drop_condition(version, "Upgradeable"),
        }
    });
}

fn has_version(operator: &Value, release: &Release) -> bool {
    text(operator, "/status/versions/0/version") == release.version
}

fn update_operators(cx: &HostedContext<'_>, version: &Value, release: &Release) -> Vec<Arc<Value>> {
    let has_nodes = cx.warm || cx.store.list(&NODES).iter().any(|node| node_ready(node));
    let mut due = time(version, "/status/history/0/startedTime").unwrap_or(cx.now);
    let mut all = vec![];
    for (name, needs_nodes) in OPERATORS {
        let begun = due <= cx.now;
        due += minutes(cx.paced(OPERATOR_SECONDS) / 60.0);
        let operator =
            cx.ensure(&CLUSTEROPERATORS, "", name, || json!({ "spec": {} })).unwrap_or_default();
        let runs = has_nodes || !needs_nodes;
        let is_updated = has_version(&operator, release) || (runs && (cx.warm || cx.reached(due)));
        let progressing = begun && !is_updated;
        let word = |holds| if holds { "True" } else { "False" };
        let is_shown = is_updated == has_version(&operator, release)
            && condition_is(&operator, "Available", word(runs))
            && condition_is(&operator, "Progressing", word(progressing));
        if is_shown {
            all.push(operator);
            continue;
        }
        all.extend(cx.edit(&CLUSTEROPERATORS, &operator, |operator| {
            if is_updated {
                operator["status"]["versions"] =
                    json!([{ "name": "operator", "version": release.version }]);
            }
            let available =
                if runs { yes("") } else { no("NoPods", "No pod is running on any node") };
            set_condition(operator, "Available", &available, cx.now);
            set_condition(
                operator,
                "Progressing",
                &ConditionValue::new(word(progressing), "AsExpected", ""),
                cx.now,
            );
            if condition(operator, "Degraded").is_none() {
                set_condition(operator, "Degraded", &no("AsExpected", ""), cx.now);
            }
        }));
    }
    all
}

fn failing(operators: &[Arc<Value>]) -> ConditionValue {
    for (kind, status, reason, state) in [
        ("Available", "False", "NotAvailable", "not available"),
        ("Degraded", "True", "Degraded", "degraded"),
    ] {
        let hit = operators.iter().filter(|operator| condition_is(operator, kind, status));
        let (subject, message) =
            match hit.map(|operator| name(operator)).collect::<Vec<_>>().as_slice() {
                [] => continue,
                [one] => ("ClusterOperator", format!("Cluster operator {one} is {state}")),
                several => (
                    "ClusterOperators",
                    format!("Cluster operators {} are {state}", several.join(", ")),
                ),
            };
        return ConditionValue::new("True", format!("{subject}{reason}"), message);
    }
    ConditionValue::no()
}

/// What forbids a minor update, if anything.
fn upgradeable(cx: &HostedContext<'_>, operators: &[Arc<Value>]) -> Option<ConditionValue> {
    let gates = cx.get(&CONFIGMAPS, ADMIN_GATES.0, ADMIN_GATES.1).unwrap_or_default();
    let acks = cx.get(&CONFIGMAPS, ADMIN_ACKS.0, ADMIN_ACKS.1).unwrap_or_default();
    let open = gates["data"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| acks["data"][*key] != "true");
    let mut blockers: Vec<ConditionValue> =
        open.map(|(_, text)| no("AdminAckRequired", text.as_str().unwrap_or_default())).collect();
    blockers.extend(operators.iter().filter_map(|operator| {
        let found =
            content(condition(operator, "Upgradeable").filter(|found| found["status"] == "False")?);
        let message = format!(
            "Cluster operator {} should not be upgraded between minor versions: {}",
            name(operator),
            found.message
        );
        Some(no(&found.reason, message))
    }));
    if blockers.len() < 2 {
        return blockers.pop();
    }
    let messages: Vec<&str> = blockers.iter().map(|blocker| &*blocker.message).collect();
    let message = format!(
        "Cluster should not be upgraded between minor versions for multiple reasons:\n* {}",
        messages.join("\n* ")
    );
    Some(no("MultipleReasons", message))
}

fn report_progress(
    cx: &HostedContext<'_>,
    version: &mut Value,
    done: usize,
    failing: &ConditionValue,
) {
    let wanted = text(version, "/status/desired/version").to_owned();
    let fails = failing.status == "True";
    let newest = &mut version["status"]["history"][0];
    if done == OPERATORS.len() && !fails && newest["state"] == "Partial" {
        newest["state"] = json!("Completed");
        newest["completionTime"] = json!(rfc3339(cx.now));
    }
    let progressing = if newest["state"] == "Completed" {
        let available = ConditionValue::new("True", "", format!("Done applying {wanted}"));
        set_condition(version, "Available", &available, cx.now);
        no("", format!("Cluster version is {wanted}"))
    } else if fails {
        let why =
            if failing.reason.ends_with("Degraded") { "are degraded" } else { "are not available" };
        ConditionValue::new(
            "True",
            &failing.reason,
            format!("Unable to apply {wanted}: some cluster operators {why}"),
        )
    } else {
        let all = OPERATORS.len();
        let message = format!(
            "Working towards {wanted}: {done} of {all} done ({}% complete)",
            done * 100 / all
        );
        ConditionValue::new("True", "ClusterOperatorsUpdating", message)
    };
    set_condition(version, "Failing", failing, cx.now);
    set_condition(version, "Progressing", &progressing, cx.now);
}

/// Passes the channel down and the status up. While the hosted API is away, the status stays as it
/// was, green or not.
pub(crate) fn relay(cx: &HostedContext<'_>, key: &ClusterKey) {
    let plane = cx.living(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name);
    let Some((plane, inside)) = plane.zip(working(cx, key, CONFIG_OPERATOR)) else {
        return;
    };
    let mut version = inside.get(&CLUSTERVERSIONS, "", "version").unwrap_or_default();
    let mut spec = version["spec"].clone();
    for (field, from) in
        [("clusterID", "clusterID"), ("channel", "channel"), ("upstream", "updateService")]
    {
        put(&mut spec, field, plane["spec"][from].clone());
    }
    put(&mut spec, "desiredUpdate", Value::Null);
    if spec != version["spec"] && !cx.waits_for_pause(&plane) {
        version = inside
            .edit(&CLUSTERVERSIONS, &version, |version| version["spec"] = spec)
            .unwrap_or_default();
    }
    if version["status"]["desired"].is_null() {
        return;
    }
    let release = cx.state.release(image_of(&plane));
    let is_older = release.is_some_and(|release| release.ordinal() < RELAYS_RETRIEVAL_SINCE);
    let relayed = RELAYED.into_iter().filter(|kind| !(is_older && *kind == "RetrievedUpdates"));
    cx.edit(&HOSTEDCONTROLPLANES, &plane, |plane| {
        let mut status = json!({ "availableUpdates": null });
        for field in
            ["desired", "history", "observedGeneration", "availableUpdates", "conditionalUpdates"]
        {
            if let Some(value) = version["status"].get(field) {
                status[field] = value.clone();
            }
        }
        plane["status"]["versionStatus"] = status;
        for kind in relayed {
            let mut value = match condition(&version, kind) {
                Some(found) => content(found),
                None if kind == "Upgradeable" => ConditionValue::yes(),
                None => ConditionValue::new(
                    "Unknown",
                    "StatusUnknown",
                    "Condition not found in the CVO.",
                ),
            };
            if value.reason.is_empty() {
                "FromClusterVersion".clone_into(&mut value.reason);
            }
            stamp(plane, &format!("ClusterVersion{kind}"), &value, cx.now);
        }
    });
}
