use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{ObjectReference, view};

/// A validating admission webhook configuration.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ValidatingWebhooks {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub webhooks: Vec<Webhook>,
}
view!(
    ValidatingWebhooks,
    Cluster,
    "admissionregistration.k8s.io",
    "v1",
    "ValidatingWebhookConfiguration",
    "validatingwebhookconfigurations"
);

/// A mutating admission webhook configuration.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MutatingWebhooks {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub webhooks: Vec<Webhook>,
}
view!(
    MutatingWebhooks,
    Cluster,
    "admissionregistration.k8s.io",
    "v1",
    "MutatingWebhookConfiguration",
    "mutatingwebhookconfigurations"
);

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Webhook {
    #[serde(deserialize_with = "super::nullable")]
    pub name: String,
    /// `Fail`, which is the default, or `Ignore`.
    #[serde(deserialize_with = "super::nullable")]
    pub failure_policy: String,
    /// How long the API server waits for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_seconds: Option<u32>,
    #[serde(deserialize_with = "super::nullable")]
    pub client_config: WebhookClient,
    #[serde(deserialize_with = "super::nullable")]
    pub rules: Vec<WebhookRule>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WebhookClient {
    /// Absent for an external URL.
    pub service: Option<ObjectReference>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WebhookRule {
    /// Resources, plural: `pods`, `pods/eviction`, `*`.
    #[serde(deserialize_with = "super::nullable")]
    pub resources: Vec<String>,
}

impl Webhook {
    /// Whether matching requests are rejected while it is unreachable.
    pub fn fails_closed(&self) -> bool {
        self.failure_policy != "Ignore"
    }

    /// Whether it intercepts requests needed to drain a node or bring it back.
    pub fn guards_drains(&self) -> bool {
        let needed = |resource: &String| {
            matches!(
                resource.as_str(),
                "*" | "*/*" | "pods" | "pods/*" | "pods/eviction" | "nodes" | "nodes/status"
            )
        };
        self.rules
            .iter()
            .flat_map(|rule| &rule.resources)
            .any(needed)
    }
}

/// A validating admission policy. Only its metadata is read.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdmissionPolicy {
    pub metadata: ObjectMeta,
}
view!(
    AdmissionPolicy,
    Cluster,
    "admissionregistration.k8s.io",
    "v1",
    "ValidatingAdmissionPolicy",
    "validatingadmissionpolicies"
);

/// The binding that puts a policy into effect. Only its metadata is read.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdmissionPolicyBinding {
    pub metadata: ObjectMeta,
}
view!(
    AdmissionPolicyBinding,
    Cluster,
    "admissionregistration.k8s.io",
    "v1",
    "ValidatingAdmissionPolicyBinding",
    "validatingadmissionpolicybindings"
);
