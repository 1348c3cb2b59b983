//! What a HostedCluster's own fields add to the configuration of every pool.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{CONFIGMAPS, SECRETS};
use windlass_sim_common::world::json::{namespace, text};

use crate::context::HostedContext;

pub(crate) const MIRRORS: &str = "ignition-config-40-image-content-source";
pub(crate) const SSH_KEY: &str = "ignition-config-worker-ssh";
const CORE: &str = "hypershift.openshift.io/core-ignition-config";

/// The control-plane operator's part, through which mirrors and the SSH key reach the pools.
pub(crate) fn reconcile(cx: &HostedContext<'_>, plane: &Value) {
    let ns = namespace(plane);
    let sources = plane["spec"]["imageContentSources"].as_array();
    let mirrors = sources.filter(|all| !all.is_empty()).map(|sources| {
        json!({
            "apiVersion": "config.openshift.io/v1",
            "kind": "ImageDigestMirrorSet",
            "metadata": { "name": "cluster" },
            "spec": { "imageDigestMirrors": sources },
        })
    });
    publish(cx, ns, MIRRORS, CORE, mirrors);
    let secret = cx.get(&SECRETS, ns, text(plane, "/spec/sshKey/name"));
    let key = secret.map(|secret| {
        let user = json!({ "name": "core", "sshAuthorizedKeys": [secret["data"]["id_rsa.pub"]] });
        let config = json!({ "ignition": { "version": "3.2.0" }, "passwd": { "users": [user] } });
        json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "MachineConfig",
            "metadata": { "name": "99-worker-ssh" },
            "spec": { "config": config },
        })
    });
    publish(cx, ns, SSH_KEY, CORE, key);
}

/// Makes a labelled ConfigMap hold a manifest, or deletes it.
pub(crate) fn publish(
    cx: &HostedContext<'_>,
    ns: &str,
    map: &str,
    label: &str,
    manifest: Option<Value>,
) {
    if let Some(manifest) = manifest {
        let data = json!({ "config": manifest.to_string() });
        let fields = || json!({ "metadata": { "labels": { label: "true" } }, "data": data });
        cx.ensure(&CONFIGMAPS, ns, map, fields);
        cx.modify(&CONFIGMAPS, ns, map, |map| map["data"] = data);
    } else if cx.get(&CONFIGMAPS, ns, map).is_some() {
        cx.delete(&CONFIGMAPS, ns, map);
    }
}

/// Why the trust bundle can't be read. That stops the controllers of the cluster and of its pools.
pub(crate) fn trust_bundle_error(cx: &HostedContext<'_>, cluster: &Value) -> Option<String> {
    let map = cluster["spec"]["additionalTrustBundle"]["name"].as_str()?;
    match cx.get(&CONFIGMAPS, namespace(cluster), map) {
        None => Some(format!(
            "failed to get hostedcluster AdditionalTrustBundle ConfigMap {map}: not found"
        )),
        Some(found) => found["data"]["ca-bundle.crt"].is_null().then(|| {
            format!("AdditionalTrustBundle configmap \"{map}\" must have a ca-bundle.crt key")
        }),
    }
}
