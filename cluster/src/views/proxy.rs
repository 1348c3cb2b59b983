use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// The proxies that the cluster itself uses.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Proxy {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ProxyStatus,
}
view! { Proxy: "config.openshift.io/v1", "proxies", Cluster }

/// The proxies in use; fields are empty if unset.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProxyStatus {
    #[serde(deserialize_with = "super::nullable")]
    pub http_proxy: String,
    #[serde(deserialize_with = "super::nullable")]
    pub https_proxy: String,
    /// Hosts, domains and networks that bypass the proxy.
    #[serde(deserialize_with = "super::nullable")]
    pub no_proxy: String,
}
