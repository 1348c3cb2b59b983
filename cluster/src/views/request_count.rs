use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// How often one API was used in the last day, and by whom.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApiRequestCount {
    /// The name is `<resource>.<version>.<group>`.
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ApiRequestCountStatus,
}
view! {
    ApiRequestCount: "apiserver.openshift.io/v1", "apirequestcounts", Cluster,
    kind = "APIRequestCount"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiRequestCountStatus {
    /// The Kubernetes release that removes it: `1.29`. Empty if unknown.
    #[serde(deserialize_with = "super::nullable")]
    pub removed_in_release: String,
    /// Requests in the last day.
    pub request_count: i64,
    /// Requests by hour.
    #[serde(rename = "last24h", deserialize_with = "super::nullable")]
    pub last24h: Vec<HourlyRequests>,
}

/// Requests in one hour.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HourlyRequests {
    #[serde(deserialize_with = "super::nullable")]
    pub by_node: Vec<NodeRequests>,
}

/// Requests that one control-plane node served.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeRequests {
    #[serde(deserialize_with = "super::nullable")]
    pub by_user: Vec<UserRequests>,
}

/// Requests of one user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserRequests {
    #[serde(rename = "username")]
    pub user_name: String,
    pub request_count: i64,
}

impl ApiRequestCount {
    /// Everyone who used it in the last day.
    pub fn users(&self) -> BTreeSet<&str> {
        let nodes = self.status.last24h.iter().flat_map(|hour| &hour.by_node);
        nodes.flat_map(|node| &node.by_user).map(|user| user.user_name.as_str()).collect()
    }

    /// The Kubernetes minor that removes it: 29 for `1.29`.
    pub fn removed_in_minor(&self) -> Option<u64> {
        self.status.removed_in_release.split('.').nth(1)?.parse().ok()
    }
}
