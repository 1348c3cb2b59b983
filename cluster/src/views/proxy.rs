use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// The proxies that the cluster itself uses.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Proxy {
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// The proxies in use.
    #[serde(deserialize_with = "super::nullable")]
    pub status: ProxyStatus,
}
view!(Proxy, Cluster, "config.openshift.io", "v1", "Proxy", "proxies");

/// The proxies in use; each empty without one.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProxyStatus {
    /// For addresses with `http`.
    #[serde(deserialize_with = "super::nullable")]
    pub http_proxy: String,
    /// For addresses with `https`.
    #[serde(deserialize_with = "super::nullable")]
    pub https_proxy: String,
    /// Hosts, domains and networks that are reached without one.
    #[serde(deserialize_with = "super::nullable")]
    pub no_proxy: String,
}
