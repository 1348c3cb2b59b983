//! The short-lived pods that windlass creates: to reach a disk, or to run a release's image.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{CallError, Cluster, Query};

use crate::rbac::{Permission, on, within};

/// The label, and its value, on our pods in the namespaces of others.
pub const OURS: (&str, &str) = ("app.kubernetes.io/managed-by", "windlass");
/// The annotation that names the run which created a pod.
pub const RUN: &str = "windlass.dev/run";
/// The annotation that chooses the security context constraints which admit a pod.
pub const REQUIRED_SCC: &str = "openshift.io/required-scc";
/// The label on each [`release_pod`].
const RELEASE_LABEL: &str = "windlass.dev/release-images";

/// What [`delete_release_pods`] needs.
pub const DELETE_PODS: &[Permission] = &[
    on("list", "", "pods"),
    within(NAMESPACE, "delete", "", "pods"),
];

/// A pod that runs once, and gets no token and no addresses of services.
pub fn manifest(metadata: &Value, mut spec: Value) -> Value {
    spec["restartPolicy"] = "Never".into();
    spec["automountServiceAccountToken"] = false.into();
    spec["enableServiceLinks"] = false.into();
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

/// Requests the deletion of exactly this pod. Returns `false` if it was already terminating, gone,
/// or replaced by another of its name.
pub async fn delete(cluster: &Cluster, pod: &Pod) -> Result<bool, CallError> {
    if pod.metadata.deletion_timestamp.is_some() {
        return Ok(false);
    }
    match delete_by_uid(cluster, pod).await {
        Ok(()) => Ok(true),
        Err(error) if error.is_not_found() || error.is_precondition() => Ok(false),
        Err(error) => Err(error),
    }
}

/// A pod in our own namespace that runs `command` in a release's image. The cluster has not
/// verified the image's signature yet, so the pod gets no rights.
pub fn release_pod(name: &str, image: &str, command: &[&str], lifetime: Duration) -> Value {
    let metadata = json!({
        "name": name,
        "namespace": NAMESPACE,
        "labels": {RELEASE_LABEL: ""},
        "annotations": {REQUIRED_SCC: "restricted-v2"},
    });
    let spec = json!({
        "activeDeadlineSeconds": lifetime.as_secs(),
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "containers": [{
            "name": "release",
            "image": image,
            "command": command,
            "resources": {"requests": {"cpu": "10m", "memory": "20Mi"}},
            "securityContext": {
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }],
    });
    manifest(&metadata, spec)
}

/// Reads the [`release_pod`] of this name, or creates it if there is none.
pub async fn ensure_release_pod(
    cluster: &Cluster,
    name: &str,
    manifest: &Value,
) -> Result<Pod, CallError> {
    match cluster.get(Some(NAMESPACE), name).await? {
        Some(pod) => Ok(pod),
        None => cluster.create(Some(NAMESPACE), manifest).await,
    }
}

/// Deletes every [`release_pod`], whichever run created it. Fails if one was replaced meanwhile,
/// because its successor would be left.
pub async fn delete_release_pods(cluster: &Cluster) -> Result<(), CallError> {
    let query = Query {
        namespace: Some(NAMESPACE.to_owned()),
        labels: Some(RELEASE_LABEL.to_owned()),
        fields: None,
    };
    for pod in cluster.list::<Pod>(&query).await? {
        match delete_by_uid(cluster, &pod).await {
            Err(error) if error.is_not_found() => {}
            outcome => outcome?,
        }
    }
    Ok(())
}

async fn delete_by_uid(cluster: &Cluster, pod: &Pod) -> Result<(), CallError> {
    let namespace = Some(pod.namespace_name());
    cluster
        .delete::<Pod>(namespace, pod.name(), pod.uid_text())
        .await
}
