//! The ConfigMaps that node pools name.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ConfigMap, View as _};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityContext, ActivityError};

use super::changes::NodeConfigMap;
use crate::rbac::HOSTED;
use crate::target::HostedRef;

/// Creates a ConfigMap under the name of its content. No pool uses it yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateNodeConfigMap {
    pub cluster: HostedRef,
    pub map: NodeConfigMap,
}

pub(super) fn name_taken(name: &str) -> String {
    format!("ConfigMap {name} exists with other content; rename the manifest")
}

impl CreateNodeConfigMap {
    fn manifest(&self) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": self.map.stored_name()},
            "immutable": true,
            "data": self.map.data,
        })
    }
}

impl ClusterActivity for CreateNodeConfigMap {
    card!("create-node-config-map", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("create ConfigMap {}", self.map.stored_name())
    }

    fn requests(&self) -> Vec<String> {
        let path = ConfigMap::RESOURCE.path(Some(&self.cluster.name.namespace));
        vec![format!("POST {path} {}", self.manifest())]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        let on_maps = |verb| within(HOSTED, verb, "", "configmaps");
        vec![on_maps("get"), on_maps("create")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let namespace = Some(self.cluster.name.namespace.as_str());
        let name = self.map.stored_name();
        match management.get::<ConfigMap>(namespace, &name).await? {
            Some(found) if found.data == self.map.data => {}
            Some(_) => return Err(ActivityError::permanent("name-taken", name_taken(&name))),
            None => {
                management.create::<ConfigMap>(namespace, &self.manifest()).await?;
            }
        }
        Ok(())
    }
}
