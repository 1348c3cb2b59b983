//! Views that keep every field, for backups and comparisons.

use kube::core::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::view;

macro_rules! raw_view {
    ($name:ident, $api_version:literal, $kind:literal, $plural:literal) => {
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            pub metadata: ObjectMeta,
            #[serde(flatten)]
            pub rest: Map<String, Value>,
        }
        view! { $name: $api_version, $plural, Cluster, kind = $kind }
    };
}

raw_view!(RawClusterNetwork, "config.openshift.io/v1", "Network", "networks");
raw_view!(RawNetworkOperator, "operator.openshift.io/v1", "Network", "networks");
raw_view!(
    RawNodeNetworkPolicy,
    "nmstate.io/v1",
    "NodeNetworkConfigurationPolicy",
    "nodenetworkconfigurationpolicies"
);

impl RawNetworkOperator {
    pub fn spec(&self) -> &Value {
        self.rest.get("spec").unwrap_or(&Value::Null)
    }
}

impl RawNodeNetworkPolicy {
    /// Strips server-set fields so it can be recreated.
    pub fn to_create(&self) -> Value {
        let mut object = self.rest.clone();
        object.remove("status");
        object.insert("apiVersion".to_owned(), json!("nmstate.io/v1"));
        object.insert("kind".to_owned(), json!("NodeNetworkConfigurationPolicy"));
        let metadata = &self.metadata;
        let kept = json!({
            "name": metadata.name,
            "labels": metadata.labels,
            "annotations": metadata.annotations,
        });
        object.insert("metadata".to_owned(), kept);
        Value::Object(object)
    }
}
