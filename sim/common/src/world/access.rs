//! External access: cloud credentials, service-account issuer, image mirrors.

use serde_json::json;

use super::shape::CredentialsMode;
use super::{BuildContext, ObjectDraft};
use crate::releases::objects::initial_objects;
use crate::store::resources::{AUTHENTICATIONS, CLOUDCREDENTIALS, CREDENTIALSREQUESTS, SECRETS};

/// The namespace of CredentialsRequests.
const REQUESTS: &str = "openshift-cloud-credential-operator";

/// Components that need credentials: request, namespace and name of the Secret, service account.
const COMPONENTS: [(&str, &str, &str, &str); 5] = [
    (
        "openshift-image-registry",
        "openshift-image-registry",
        "installer-cloud-credentials",
        "registry",
    ),
    ("openshift-ingress", "openshift-ingress-operator", "cloud-credentials", "ingress-operator"),
    (
        "openshift-machine-api",
        "openshift-machine-api",
        "cloud-credentials",
        "machine-api-controllers",
    ),
    (
        "openshift-cluster-csi-drivers",
        "openshift-cluster-csi-drivers",
        "csi-cloud-credentials",
        "csi-driver-operator",
    ),
    (
        "openshift-cloud-network-config-controller",
        "openshift-network-operator",
        "cloud-credentials",
        "cloud-network-config-controller",
    ),
];

pub(super) fn drafts(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all = vec![credentials(plan), authentication(plan)];
    all.extend(root_secret(plan));
    all.extend(requests(plan));
    for (resource, object) in initial_objects(plan.shape) {
        all.push(ObjectDraft::new(resource, object));
    }
    all
}

fn credentials(plan: &BuildContext<'_>) -> ObjectDraft {
    let shape = &plan.shape.credentials;
    let spec = json!({
        "credentialsMode": shape.mode.text(),
        "logLevel": "Normal",
        "managementState": "Managed",
    });
    let mut object = json!({ "metadata": { "name": "cluster" }, "spec": spec, "status": {} });
    if !shape.upgradeable_to.is_empty() {
        object["metadata"]["annotations"] =
            json!({ "cloudcredential.openshift.io/upgradeable-to": shape.upgradeable_to });
    }
    ObjectDraft::new(CLOUDCREDENTIALS, object)
}

fn authentication(plan: &BuildContext<'_>) -> ObjectDraft {
    let spec = json!({
        "type": "",
        "oauthMetadata": { "name": "" },
        "serviceAccountIssuer": plan.shape.credentials.issuer,
    });
    ObjectDraft::new(
        AUTHENTICATIONS,
        json!({ "metadata": { "name": "cluster" }, "spec": spec, "status": {} }),
    )
}

/// The cloud's root credentials, which an administrator may have removed or never provided.
fn root_secret(plan: &BuildContext<'_>) -> Option<ObjectDraft> {
    let shape = &plan.shape.credentials;
    let kept = shape.root_secret && shape.mode != CredentialsMode::Manual;
    let name = plan.shape.platform.root_secret().filter(|_| kept)?;
    Some(ObjectDraft::new(
        SECRETS,
        json!({
            "metadata": { "name": name, "namespace": "kube-system" },
            "type": "Opaque",
            "data": {},
        }),
    ))
}

fn requests(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let Some(kind) = plan.shape.platform.provider_spec() else {
        return vec![];
    };
    let request = |(name, namespace, secret, account): (&str, &str, &str, &str)| {
        let provider = json!({ "apiVersion": "cloudcredential.openshift.io/v1", "kind": kind });
        let spec = json!({
            "secretRef": { "namespace": namespace, "name": secret },
            "serviceAccountNames": [account],
            "providerSpec": provider,
        });
        let object = json!({ "metadata": { "name": name, "namespace": REQUESTS }, "spec": spec,
            "status": { "provisioned": true, "lastSyncGeneration": 1 } });
        let secret = json!({
            "metadata": { "name": secret, "namespace": namespace },
            "type": "Opaque",
            "data": {},
        });
        [ObjectDraft::new(CREDENTIALSREQUESTS, object), ObjectDraft::new(SECRETS, secret)]
    };
    COMPONENTS.into_iter().flat_map(request).collect()
}
