use chrono::{DateTime, Utc};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, View as _, view};

/// A certificate Secret's metadata; the data is never requested.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TlsSecret {
    /// The annotations hold the certificate's expiry.
    pub metadata: ObjectMeta,
}
view! { TlsSecret: "v1", "secrets", Namespaced, kind = "Secret" }

impl TlsSecret {
    pub fn not_after(&self) -> Option<DateTime<Utc>> {
        self.date("auth.openshift.io/certificate-not-after")
    }

    pub fn not_before(&self) -> Option<DateTime<Utc>> {
        self.date("auth.openshift.io/certificate-not-before")
    }

    fn date(&self, key: &str) -> Option<DateTime<Utc>> {
        Some(DateTime::parse_from_rfc3339(self.annotation(key)?).ok()?.to_utc())
    }
}

/// A certificate signing request. A pending one keeps a node from joining.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SigningRequest {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    pub spec: SigningRequestSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: SigningRequestStatus,
}
view! {
    SigningRequest: "certificates.k8s.io/v1", "certificatesigningrequests", Cluster,
    kind = "CertificateSigningRequest"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SigningRequestSpec {
    /// `kubernetes.io/kubelet-serving`.
    pub signer_name: String,
    /// Who asks: `system:node:worker-0`.
    pub username: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SigningRequestStatus {
    /// Approved, Denied, Failed; empty while pending.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
}
