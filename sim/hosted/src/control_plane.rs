//! The control-plane operator, and whether the API that it runs answers.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use chrono::{DateTime, Datelike, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::resources::{HOSTEDCONTROLPLANES, PODS, SECRETS};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{
    ConditionValue, annotation, condition, condition_is, label, name, text,
};

use crate::components::{
    self, CONTROL_PLANE_OPERATOR, KUBE_APISERVER, OPERANDS, OPERATORS, RELEASE_IMAGE, image_of,
    is_available, is_rolled_out,
};
use crate::context::{
    HostedContext, count, is_deleting, no, reconciliation_active, spec_id, stamp, yes,
};
use crate::etcd::EtcdClusters;
use crate::objects::{ADMIN_KUBECONFIG, secret};
use crate::state::ClusterKey;
use crate::{addresses, core_config};

/// The first minor release that reports `status.controlPlaneVersion`.
const REPORTS_OWN_VERSION_SINCE: u64 = 22;

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let ns = key.control_plane();
    let Some(plane) = cx.living(&HOSTEDCONTROLPLANES, &ns, &key.name) else {
        return;
    };
    // Each operator serves only its own release, so nothing moves until the new one runs.
    let operates = |pod: &Arc<Value>| {
        label(pod, "app") == Some(CONTROL_PLANE_OPERATOR)
            && annotation(pod, RELEASE_IMAGE) == image_of(&plane)
            && condition_is(pod, "Ready", "True")
            && !is_deleting(pod)
    };
    if !(cx.warm || cx.store.list_in(&PODS, &ns).iter().any(operates)) || !cx.has_noticed(&plane) {
        return;
    }
    if !cx.waits_for_pause(&plane) {
        let kubeconfig = || secret("", "", "kubeconfig", &cx.state.guests[key].lock().kubeconfig);
        cx.ensure(&SECRETS, &ns, ADMIN_KUBECONFIG, kubeconfig);
        cx.ensure(&SECRETS, &ns, "kas-server-crt", || serving_certificate(cx, key));
        addresses::publish(cx, &plane);
        core_config::reconcile(cx, &plane);
        components::roll_out(cx, &plane, &OPERANDS);
    }
    report(cx, key, &plane);
}

/// Starts and stops the hosted API with its pods and its etcd.
pub(crate) fn follow_api(cx: &HostedContext<'_>, key: &ClusterKey, etcd: &EtcdClusters) {
    let up = cx.runs(&key.control_plane(), KUBE_APISERVER) && etcd.has_quorum(cx, key);
    if cx.state.guests[key].set_up_on(cx.site, up) {
        cx.state.wake();
    }
}

fn report(cx: &HostedContext<'_>, key: &ClusterKey, plane: &Value) {
    let ns = &key.control_plane();
    let components = OPERATORS.iter().chain(&OPERANDS);
    let workloads: Vec<(&str, Arc<Value>)> = components
        .map(|one| (one.name, cx.get(one.resource(), ns, one.name).unwrap_or_default()))
        .collect();
    let conditions = conditions(cx, plane, &workloads);
    let has_release = |workload: &Value| {
        annotation(&workload["spec"]["template"], RELEASE_IMAGE) == image_of(plane)
    };
    let is_complete =
        workloads.iter().all(|(_, workload)| is_rolled_out(workload) && has_release(workload));
    let release = cx.state.release(image_of(plane));
    let versioned = release.filter(|release| release.ordinal() >= REPORTS_OWN_VERSION_SINCE);
    let is_shown = |(kind, value): &(&str, ConditionValue)| {
        condition(plane, kind).is_some_and(|shown| {
            shown["reason"] == value.reason
                && text(shown, "/message") == value.message
                && shown["observedGeneration"] == plane["metadata"]["generation"]
        })
    };
    let host = addresses::bare_address(cx, key)
        .unwrap_or_else(|| format!("api.{}.example.com", name(plane)));
    let has_host = plane["status"]["controlPlaneEndpoint"]["host"] == host;
    if versioned.is_none() && has_host && conditions.iter().all(is_shown) {
        return;
    }
    let seen = spec_id(plane);
    cx.edit(&HOSTEDCONTROLPLANES, plane, |plane| {
        if spec_id(plane) != seen {
            return;
        }
        for (kind, value) in &conditions {
            stamp(plane, kind, value, cx.now);
        }
        plane["status"]["ready"] = json!(condition_is(plane, "Available", "True"));
        plane["status"]["initialized"] = json!(true);
        plane["status"]["kubeConfig"] = json!({ "name": ADMIN_KUBECONFIG, "key": "kubeconfig" });
        plane["status"]["controlPlaneEndpoint"] = json!({ "host": host, "port": 6443 });
        if let Some(release) = versioned {
            report_version(plane, release, is_complete, cx.now);
        }
    });
}

fn conditions(
    cx: &HostedContext<'_>,
    plane: &Value,
    workloads: &[(&str, Arc<Value>)],
) -> [(&'static str, ConditionValue); 7] {
    let away: Vec<&str> = workloads
        .iter()
        .filter(|(_, workload)| !is_available(workload))
        .map(|(name, _)| *name)
        .collect();
    let etcd = if away.contains(&"etcd") {
        no("EtcdWaitingForQuorum", "Waiting for etcd to reach quorum")
    } else {
        ConditionValue::new("True", "QuorumAvailable", "")
    };
    let api = if away.contains(&KUBE_APISERVER) {
        no("WaitingForAvailable", "Waiting for Kube APIServer deployment to become available")
    } else {
        yes("Kube APIServer deployment is available")
    };
    // The other components count only until the control plane is available for the first time.
    let available = match [&etcd, &api].into_iter().find(|part| part.status == "False") {
        Some(failed) => failed.clone(),
        None if away.is_empty() || condition_is(plane, "Available", "True") => yes(""),
        None => no(
            "ComponentsNotAvailable",
            format!("Waiting for components to be available: {}", away.join(", ")),
        ),
    };
    // This is also true in every ordinary rollout.
    let short = workloads.iter().filter_map(|(name, workload)| {
        let missing = count(workload, "/status/unavailableReplicas");
        (missing > 0).then(|| format!("{name} deployment has {missing} unavailable replicas"))
    });
    let degraded = match short.collect::<Vec<_>>().as_slice() {
        [] => no("AsExpected", ""),
        [one] => ConditionValue::new("True", "UnavailableReplicas", one),
        several => {
            ConditionValue::new("True", "UnavailableReplicas", format!("[{}]", several.join(", ")))
        }
    };
    [
        ("ValidHostedControlPlaneConfiguration", yes("Configuration passes validation")),
        ("EtcdAvailable", etcd),
        ("KubeAPIServerAvailable", api),
        ("Degraded", degraded),
        ("InfrastructureReady", yes("All is well")),
        ("Available", available),
        ("ReconciliationActive", reconciliation_active(plane, "AsExpected", cx.now)),
    ]
}

fn report_version(plane: &mut Value, release: &Release, is_complete: bool, now: DateTime<Utc>) {
    let desired = json!({ "version": release.version, "image": image_of(plane) });
    let mut history =
        plane["status"]["controlPlaneVersion"]["history"].as_array().cloned().unwrap_or_default();
    let is_new = history.first().is_none_or(|last| last["image"] != desired["image"]);
    if let Some(last) = history
        .first_mut()
        .filter(|last| (is_new || is_complete) && last["completionTime"].is_null())
    {
        last["completionTime"] = json!(rfc3339(now));
        if !is_new {
            last["state"] = json!("Completed");
        }
    }
    if is_new {
        let mut entry = desired.clone();
        entry["state"] = json!("Partial");
        entry["startedTime"] = json!(rfc3339(now));
        history.insert(0, entry);
    }
    plane["status"]["controlPlaneVersion"] = json!({
        "desired": desired,
        "history": history,
        "observedGeneration": plane["metadata"]["generation"],
    });
}

/// The API server's certificate, valid for a year.
fn serving_certificate(cx: &HostedContext<'_>, key: &ClusterKey) -> Value {
    let is_stale = cx.state.cluster_shape(&key.name).is_some_and(|shape| shape.stale_certificate);
    let issued =
        if is_stale { cx.state.started - TimeDelta::days(1) } else { cx.now - TimeDelta::days(1) };
    let date = |at: DateTime<Utc>| {
        let small = |number: u32| u8::try_from(number).unwrap_or(1);
        rcgen::date_time_ymd(at.year(), small(at.month()), small(at.day()))
    };
    let signed = rcgen::CertificateParams::new([format!("api.{}.example.com", key.name)]).and_then(
        |mut params| {
            params.not_before = date(issued);
            params.not_after = date(issued + TimeDelta::days(365));
            params.self_signed(&rcgen::KeyPair::generate()?)
        },
    );
    let pem = match signed {
        Ok(certificate) => certificate.pem(),
        Err(error) => {
            tracing::error!(%error, "failed to make a hosted API server's certificate");
            String::new()
        }
    };
    json!({ "type": "Opaque", "data": { "tls.crt": BASE64.encode(pem) } })
}
