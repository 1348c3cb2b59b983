//! What the owner of an application does: deploy it, give it a new revision, and scale it.

use serde_json::{Value, json};

use super::ReconcileContext;
use super::pod_faults::FAILS;
use crate::clock::rfc3339;
use crate::scenario::{ContainerProbe, PodFailure};
use crate::store::resources::{DEPLOYMENTS, NAMESPACES, STATEFULSETS};
use crate::world::json::{annotate, put};
use crate::world::shape::PodRequests;
use crate::world::workloads::{APPLICATION_PROBE, Workload, deployment_objects};

/// Creates a workload without a PDB, and its namespace. `workload` is `NAMESPACE/NAME`.
pub(super) fn deploy(
    cx: &ReconcileContext<'_>,
    workload: &str,
    replicas: usize,
    is_stateful: bool,
    probe: ContainerProbe,
) {
    let Some((ns, name)) = workload.split_once('/') else {
        return;
    };
    let (mut object, _) = deployment_objects(&Workload {
        namespace: ns.to_owned(),
        name: name.to_owned(),
        replicas,
        role: "worker".to_owned(),
        grace: 30,
        requests: PodRequests::default(),
        budget: None,
    });
    object["status"] = json!({});
    let container = &mut object["spec"]["template"]["spec"]["containers"][0];
    let request = json!({ "path": APPLICATION_PROBE, "port": 8080 });
    if probe != ContainerProbe::None {
        container["readinessProbe"] = json!({ "httpGet": request, "periodSeconds": 10 });
    }
    if probe == ContainerProbe::Startup {
        container["startupProbe"] =
            json!({ "httpGet": request, "periodSeconds": 10, "failureThreshold": 120 });
    }
    cx.create(&NAMESPACES, json!({ "metadata": { "name": ns }, "status": { "phase": "Active" } }));
    if is_stateful {
        put(&mut object["metadata"], "annotations", Value::Null);
        object["spec"]["serviceName"] = json!(name);
        object["spec"]["podManagementPolicy"] = json!("Parallel");
        cx.create(&STATEFULSETS, object);
    } else {
        cx.create(&DEPLOYMENTS, object);
    }
}

/// Rolls out a new revision, whose pods fail if it is `broken`.
pub(super) fn redeploy(cx: &ReconcileContext<'_>, workload: &str, broken: Option<PodFailure>) {
    edit(cx, workload, |object| {
        let template = &mut object["spec"]["template"];
        annotate(template, "kubectl.kubernetes.io/restartedAt", &rfc3339(cx.now));
        put(&mut template["metadata"]["annotations"], FAILS, json!(broken));
    });
}

pub(super) fn scale(cx: &ReconcileContext<'_>, workload: &str, replicas: usize) {
    edit(cx, workload, |it| it["spec"]["replicas"] = json!(replicas));
}

fn edit(cx: &ReconcileContext<'_>, workload: &str, change: impl FnOnce(&mut Value)) {
    let (ns, name) = workload.split_once('/').unwrap_or_default();
    let mut kinds = [&DEPLOYMENTS, &STATEFULSETS].into_iter();
    if let Some(kind) = kinds.find(|kind| cx.store.get(kind, Some(ns), name).is_some()) {
        cx.modify(kind, Some(ns), name, change);
    } else {
        tracing::warn!(workload, "a fault names a workload that does not exist");
    }
}
