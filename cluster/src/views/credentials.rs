use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::view;

/// How the cluster's operators get their cloud credentials.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CloudCredential {
    /// An annotation names the release that credentials are prepared for.
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: CloudCredentialSpec,
}
view! { CloudCredential: "operator.openshift.io/v1", "cloudcredentials", Cluster }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CloudCredentialSpec {
    /// `Mint`, `Passthrough`, `Manual`; empty lets the operator choose.
    #[serde(deserialize_with = "super::nullable")]
    pub credentials_mode: String,
}

/// One operator's request for cloud credentials.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CredentialsRequest {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: CredentialsRequestSpec,
}
view! { CredentialsRequest: "cloudcredential.openshift.io/v1", "credentialsrequests", Namespaced }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CredentialsRequestSpec {
    /// The Secret that receives the credentials.
    pub secret_ref: SecretRef,
    /// The permissions, in the cloud's own terms.
    pub provider_spec: Value,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SecretRef {
    pub namespace: String,
    pub name: String,
}

impl std::fmt::Display for SecretRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl CredentialsRequest {
    /// Whether the request is for a platform: the cluster holds those of all clouds.
    pub fn is_for(&self, platform: &str) -> bool {
        let kind = self.spec.provider_spec["kind"].as_str().unwrap_or_default().to_lowercase();
        // The only kind not named after its platform.
        let cloud = if platform == "PowerVS" {
            "ibmcloudpowervs".to_owned()
        } else {
            platform.to_lowercase()
        };
        kind.strip_suffix("providerspec") == Some(cloud.as_str())
    }
}

/// The cluster's platform.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Infrastructure {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: InfrastructureStatus,
}
view! { Infrastructure: "config.openshift.io/v1", "infrastructures", Cluster }

impl Infrastructure {
    pub fn platform(&self) -> Option<&str> {
        Some(self.status.platform_status.kind.as_str()).filter(|kind| !kind.is_empty())
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct InfrastructureStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub platform_status: PlatformStatus,
    /// `HighlyAvailable`, `SingleReplica`, `External`.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "String::is_empty")]
    pub control_plane_topology: String,
    /// The prefix of the cluster's cloud resources: `ocp-7xk2p`.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "String::is_empty")]
    pub infrastructure_name: String,
    /// `https://api.NAME.DOMAIN:6443`.
    #[serde(rename = "apiServerURL", deserialize_with = "super::nullable", skip_serializing)]
    pub api_server_url: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PlatformStatus {
    /// `AWS`, `BareMetal`, `None`.
    #[serde(rename = "type", deserialize_with = "super::nullable")]
    pub kind: String,
}

/// How the cluster authenticates.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Authentication {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub spec: AuthenticationSpec,
}
view! { Authentication: "config.openshift.io/v1", "authentications", Cluster }

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AuthenticationSpec {
    /// Set if the cloud trusts service account tokens instead of stored keys.
    #[serde(deserialize_with = "super::nullable")]
    pub service_account_issuer: String,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: powervs-credentials
    #[test]
    fn a_request_is_for_the_platform_that_its_kind_names() {
        let check = |kind: &str, platform: &str, expect: bool| {
            let request: CredentialsRequest = serde_json::from_value(
                json!({"metadata": {}, "spec": {"providerSpec": {"kind": kind}}}),
            )
            .unwrap();
            assert_eq!(request.is_for(platform), expect, "{kind} for {platform}");
        };
        check("IBMCloudPowerVSProviderSpec", "PowerVS", true);
        check("IBMCloudPowerVSProviderSpec", "IBMCloud", false);
        check("IBMCloudProviderSpec", "IBMCloud", true);
        check("AWSProviderSpec", "AWS", true);
        check("AWSProviderSpec", "PowerVS", false);
    }
}
