use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::{Condition, view};

/// One of the cluster's operators, as it reports on itself.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterOperator {
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "super::nullable")]
    pub status: ClusterOperatorStatus,
}
view! { ClusterOperator: "config.openshift.io/v1", "clusteroperators", Cluster; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterOperatorStatus {
    /// Available, Progressing, Degraded, Upgradeable.
    #[serde(deserialize_with = "super::nullable")]
    pub conditions: Vec<Condition>,
    /// Rolled-out versions; `operator` changes only after all operands have.
    #[serde(deserialize_with = "super::nullable")]
    pub versions: Vec<OperandVersion>,
    /// Of the objects that it names as its own, the namespaces.
    #[serde(rename = "relatedObjects", deserialize_with = "namespaces", skip_serializing)]
    pub namespaces: Vec<String>,
}

fn namespaces<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct RelatedObject {
        resource: String,
        name: String,
    }
    let related: Vec<RelatedObject> = super::nullable(from)?;
    let namespaces = related.into_iter().filter(|it| it.resource == "namespaces");
    Ok(namespaces.map(|it| it.name).collect())
}

/// The version of something that an operator runs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OperandVersion {
    pub name: String,
    pub version: String,
}

impl ClusterOperator {
    /// Whether the cluster-version operator has marked it as its own. An operator that is older than
    /// those marks may lack them: see [`crate::Snapshot::release_operators`].
    pub fn is_of_release(&self) -> bool {
        let mut owners = self.metadata.owner_references.iter().flatten();
        let mut annotations = self.metadata.annotations.iter().flatten();
        owners.any(|owner| owner.kind == "ClusterVersion")
            || annotations.any(|(key, _)| key.starts_with("include.release.openshift.io/"))
    }

    /// The version that the operator has fully rolled out.
    pub fn rolled_out(&self) -> Option<&str> {
        self.status
            .versions
            .iter()
            .find(|operand| operand.name == "operator")
            .map(|operand| operand.version.as_str())
    }
}
