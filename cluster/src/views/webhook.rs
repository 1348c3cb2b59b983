use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{LabelSelector, ObjectName, ObjectReference, view};
use crate::shell::quote;

/// A validating admission webhook configuration.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ValidatingWebhooks {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub webhooks: Vec<Webhook>,
}
view! {
    ValidatingWebhooks: "admissionregistration.k8s.io/v1", "validatingwebhookconfigurations",
    Cluster, kind = "ValidatingWebhookConfiguration"
}

/// A mutating admission webhook configuration.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MutatingWebhooks {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub webhooks: Vec<Webhook>,
}
view! {
    MutatingWebhooks: "admissionregistration.k8s.io/v1", "mutatingwebhookconfigurations", Cluster,
    kind = "MutatingWebhookConfiguration"
}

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
    /// Does not apply to cluster-scoped objects.
    #[serde(deserialize_with = "super::nullable")]
    pub namespace_selector: LabelSelector,
    #[serde(deserialize_with = "super::nullable")]
    pub object_selector: LabelSelector,
    /// CEL expressions that narrow it further.
    #[serde(deserialize_with = "super::nullable")]
    pub match_conditions: Vec<ObjectName>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WebhookClient {
    /// Absent for an external URL.
    pub service: Option<ObjectReference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WebhookRule {
    /// `CREATE`, `UPDATE`, `DELETE`, `CONNECT`, `*`.
    #[serde(deserialize_with = "super::nullable")]
    pub operations: Vec<String>,
    #[serde(deserialize_with = "super::nullable")]
    pub api_groups: Vec<String>,
    /// `Cluster`, `Namespaced`, or `*`, which is the default.
    #[serde(deserialize_with = "super::nullable")]
    pub scope: String,
    /// Resources, plural: `pods`, `pods/eviction`, `*`.
    #[serde(deserialize_with = "super::nullable")]
    pub resources: Vec<String>,
}

impl Webhook {
    /// Whether matching requests are rejected while it is unreachable.
    pub fn fails_closed(&self) -> bool {
        self.failure_policy != "Ignore"
    }

    /// Whether a rule matches the request. The selectors may still exempt it.
    pub fn intercepts(&self, request: AdmissionRequest) -> bool {
        self.rules.iter().any(|rule| rule.matches(request))
    }
}

/// The command that makes one webhook of a configuration fail open. No webhook can refuse it.
/// `configuration` is `KIND/NAME`. upstream: webhook-fails-open
pub fn fail_open_command(configuration: &str, webhook: &str) -> String {
    let patch = serde_json::json!({"webhooks": [{"name": webhook, "failurePolicy": "Ignore"}]});
    let patch = patch.to_string();
    format!("oc patch {} -p {}", quote(configuration), quote(&patch))
}

/// The webhook that the API server could not call, if a message quotes that refusal. The server's
/// answer is a plain 500, and has the name only in its words. upstream: dry-run-side-effects
pub fn unreachable_webhook(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("failed calling webhook \"")?;
    rest.split_once('"').map(|(name, _)| name)
}

/// A kind of request that passes admission.
#[derive(Clone, Copy, Debug)]
pub struct AdmissionRequest {
    operation: &'static str,
    group: &'static str,
    /// With its subresource, if any: `pods/eviction`.
    resource: &'static str,
    scope: &'static str,
}

impl AdmissionRequest {
    pub const fn namespaced(
        operation: &'static str,
        group: &'static str,
        resource: &'static str,
    ) -> Self {
        Self { operation, group, resource, scope: "Namespaced" }
    }

    pub const fn cluster_scoped(
        operation: &'static str,
        group: &'static str,
        resource: &'static str,
    ) -> Self {
        Self { scope: "Cluster", ..Self::namespaced(operation, group, resource) }
    }
}

impl WebhookRule {
    fn matches(&self, request: AdmissionRequest) -> bool {
        let fits = |pattern: &str, value: &str| pattern == "*" || pattern == value;
        let any_fits = |patterns: &[String], value| patterns.iter().any(|one| fits(one, value));
        let whole = request.resource;
        let (resource, part) = whole.split_once('/').unwrap_or((whole, ""));
        (self.scope.is_empty() || fits(&self.scope, request.scope))
            && any_fits(&self.operations, request.operation)
            && any_fits(&self.api_groups, request.group)
            && self.resources.iter().any(|pattern| {
                let (first, second) = pattern.split_once('/').unwrap_or((pattern, ""));
                fits(first, resource) && fits(second, part)
            })
    }
}

/// A validating admission policy.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdmissionPolicy {
    pub metadata: ObjectMeta,
    pub spec: AdmissionPolicySpec,
}
view! {
    AdmissionPolicy: "admissionregistration.k8s.io/v1", "validatingadmissionpolicies", Cluster,
    kind = "ValidatingAdmissionPolicy"
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdmissionPolicySpec {
    #[serde(deserialize_with = "super::nullable")]
    pub variables: Vec<PolicyVariable>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyVariable {
    pub name: String,
    /// In CEL.
    pub expression: String,
}

/// The binding that puts a policy into effect. Only its metadata is read.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdmissionPolicyBinding {
    pub metadata: ObjectMeta,
}
view! {
    AdmissionPolicyBinding: "admissionregistration.k8s.io/v1", "validatingadmissionpolicybindings",
    Cluster, kind = "ValidatingAdmissionPolicyBinding"
}
