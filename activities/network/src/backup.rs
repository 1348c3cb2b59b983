//! Backs up both network objects and the old plugin's objects before any change. Stored locally
//! next to the journal.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ApiResource, RawClusterNetwork, RawNetworkOperator};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError};

use crate::egress::EgressObjects;
use crate::rbac::{LIST_EGRESS, READ_CONFIG, READ_OPERATOR};
use crate::{CLUSTER, NetworkPlugin};

/// Backs up the cluster's network config and the network operator's.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackUpNetwork {
    /// The run's directory under [`Cluster::files`]; created with mode 0700 if missing.
    pub folder: String,
    /// Also backs up this plugin's egress IPs and firewalls, which are deleted when the migration
    /// ends. During a migration the other plugin's are included, because the operator may have
    /// moved some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress_of: Option<NetworkPlugin>,
}

/// A copy of the network's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NetworkCopy {
    /// The file has mode 0600.
    pub path: String,
    /// Hex-encoded.
    pub sha256: String,
    /// How the backup can be used.
    pub evidence: String,
}

impl ClusterActivity for BackUpNetwork {
    card!("back-up-network", Observe, KeyRead);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = NetworkCopy;

    fn summary(&self) -> String {
        "back up the network configuration".to_owned()
    }

    fn assumed(&self) -> Option<NetworkCopy> {
        Some(NetworkCopy {
            path: self.folder.clone(),
            sha256: String::new(),
            evidence: ASSUMED.to_owned(),
        })
    }

    fn permissions() -> Vec<Permission> {
        [LIST_EGRESS, &[READ_CONFIG, READ_OPERATOR]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<NetworkCopy, ActivityError> {
        let config: RawClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
        let operator: RawNetworkOperator = cx.world().must_get(None, CLUSTER).await?;
        let is_migrating =
            operator.rest.get("spec").is_some_and(|spec| spec["migration"].is_object());
        let plugins = NetworkPlugin::ALL
            .into_iter()
            .filter(|plugin| self.egress_of.is_some_and(|old| old == *plugin || is_migrating));
        let kinds: Vec<_> = plugins.flat_map(EgressObjects::kinds).collect();
        let mut items = vec![
            object("config.openshift.io/v1", &config.metadata, config.rest),
            object("operator.openshift.io/v1", &operator.metadata, operator.rest),
        ];
        for (api_version, plural, kind) in kinds {
            let take = |mut object: Value| {
                object["apiVersion"] = json!(api_version);
                object["kind"] = json!(kind);
                items.push(object);
            };
            cx.world().each_object(ApiResource { api_version, plural }, None, take).await?;
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        let text = format!("{list:#}\n");
        let kept = cx.world().keep_copy(&self.folder, "network", &text).await?;
        let evidence = format!(
            "both network objects are in {}; compare with `oc get network.config,network.operator \
             cluster -o json`",
            kept.path
        );
        Ok(NetworkCopy { path: kept.path, sha256: kept.sha256, evidence })
    }
}

fn object(version: &str, metadata: &ObjectMeta, mut rest: Map<String, Value>) -> Value {
    rest.insert("apiVersion".to_owned(), json!(version));
    rest.insert("kind".to_owned(), json!("Network"));
    rest.insert("metadata".to_owned(), json!(metadata));
    Value::Object(rest)
}
