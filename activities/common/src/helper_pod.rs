//! The short-lived pods that windlass creates: to reach a disk, or to run a release's image.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::views::{Pod, View as _};
use windlass_cluster::{CallError, Cluster, Query};
use windlass_engine::ActivityError;

use crate::condition::find_silence;
use crate::rbac::{Permission, on, within};
use crate::silent::SilentNode;

/// The label, and its value, on our pods in the namespaces of others.
pub const OURS: (&str, &str) = ("app.kubernetes.io/managed-by", "windlass");
/// The annotation that names the run which created a pod.
pub const RUN: &str = "windlass.dev/run";
/// The annotation that chooses the security context constraints which admit a pod.
pub const REQUIRED_SCC: &str = "openshift.io/required-scc";
/// The label on each [`release_pod`].
const RELEASE_LABEL: &str = "windlass.dev/release-images";

/// What [`delete_release_pods`] needs.
pub const DELETE_PODS: &[Permission] =
    &[on("list", "", "pods"), within(NAMESPACE, "delete", "", "pods")];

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

/// Reads the [`release_pod`] of this name, or creates it if there is none. Fails if the pod can't end
/// because its node is silent, which takes the right `list nodes`.
pub async fn ensure_release_pod(
    cluster: &Cluster,
    name: &str,
    manifest: &Value,
) -> Result<Pod, ActivityError> {
    let Some(pod) = cluster.get::<Pod>(Some(NAMESPACE), name).await? else {
        return Ok(cluster.create(Some(NAMESPACE), manifest).await?);
    };
    let Some(node) = pod.spec.node_name.as_ref().filter(|_| !pod.has_ended()) else {
        return Ok(pod);
    };
    let Some(silent) = find_silence(cluster, node).await? else {
        return Ok(pod);
    };
    let remedy = silent.force_deletion("oc", NAMESPACE, &[name]);
    let message = format!("pod {name} can't finish: {silent}; {remedy}");
    Err(ActivityError::permanent(SilentNode::CODE, message))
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
    cluster.delete::<Pod>(namespace, pod.name(), pod.uid_text()).await
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::FakeApiServer;

    use super::*;
    use crate::testing::{silence, view};

    #[tokio::test(start_paused = true)]
    async fn a_pod_on_a_silent_node_is_not_awaited() {
        let server = FakeApiServer::healthy();
        let cluster = server.cluster().await;
        let mut manifest = release_pod("pull", "image", &["true"], Duration::ZERO);
        manifest["spec"]["nodeName"] = json!("worker-0");
        server.put::<Pod>(&view(manifest.clone()));
        let ensure = || ensure_release_pod(&cluster, "pull", &manifest);
        assert_eq!(ensure().await.unwrap().name(), "pull");
        server.edit("/api/v1/nodes", "worker-0", silence);
        let error = ensure().await.unwrap_err();
        assert_eq!(error.code, SilentNode::CODE);
        assert!(error.message.contains("`oc -n windlass delete pod pull --force"));
        assert_eq!(server.writes(), [""; 0]);
    }
}
