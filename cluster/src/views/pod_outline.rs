//! The part of a pod that decides how its node drains. A large cluster has tens of thousands.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, OwnerReference, Time};
use kube::core::ObjectMeta;
use serde::{Deserialize, Deserializer};

use super::pod::MIRROR;
use super::{
    Affinity, Condition, Container, Pod, PodSpec, PodStatus, Resources, Status, Toleration, Volume,
    nullable, view,
};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodOutline {
    #[serde(with = "OutlineMetadata")]
    metadata: ObjectMeta,
    #[serde(deserialize_with = "nullable")]
    spec: Placement,
    #[serde(deserialize_with = "nullable")]
    status: PodHealth,
}
view! { PodOutline: "v1", "pods", Namespaced, kind = "Pod"; numerous }

#[derive(Deserialize)]
#[serde(remote = "ObjectMeta", rename_all = "camelCase")]
struct OutlineMetadata {
    #[serde(default, deserialize_with = "only_mirror")]
    annotations: Option<BTreeMap<String, String>>,
    creation_timestamp: Option<Time>,
    deletion_grace_period_seconds: Option<i64>,
    deletion_timestamp: Option<Time>,
    finalizers: Option<Vec<String>>,
    #[serde(skip)]
    generate_name: Option<String>,
    generation: Option<i64>,
    labels: Option<BTreeMap<String, String>>,
    #[serde(skip)]
    managed_fields: Option<Vec<ManagedFieldsEntry>>,
    name: Option<String>,
    namespace: Option<String>,
    owner_references: Option<Vec<OwnerReference>>,
    #[serde(skip)]
    resource_version: Option<String>,
    #[serde(skip)]
    self_link: Option<String>,
    uid: Option<String>,
}

/// Skips a pod's other annotations. Those of its networks hold escaped JSON.
fn only_mirror<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<BTreeMap<String, String>>, D::Error> {
    #[derive(Default, Deserialize)]
    struct PodAnnotations {
        #[serde(rename = "kubernetes.io/config.mirror")]
        mirror: Option<String>,
    }
    let PodAnnotations { mirror } = nullable(from)?;
    Ok(mirror.map(|hash| [(MIRROR.to_owned(), hash)].into()))
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Placement {
    node_name: Option<String>,
    #[serde(deserialize_with = "nullable")]
    node_selector: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    affinity: Affinity,
    #[serde(deserialize_with = "nullable")]
    tolerations: Vec<Toleration>,
    #[serde(deserialize_with = "nullable")]
    containers: Vec<ContainerSize>,
    #[serde(deserialize_with = "nullable")]
    volumes: Vec<Volume>,
    termination_grace_period_seconds: Option<u64>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerSize {
    #[serde(deserialize_with = "nullable")]
    resources: Resources,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct PodHealth {
    phase: Option<String>,
    #[serde(deserialize_with = "nullable")]
    conditions: Vec<BareCondition>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct BareCondition {
    #[serde(rename = "type")]
    kind: ConditionKind,
    status: Status,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
enum ConditionKind {
    Ready,
    #[default]
    #[serde(other)]
    Other,
}

impl From<PodOutline> for Pod {
    fn from(outline: PodOutline) -> Self {
        let PodOutline { mut metadata, spec, status } = outline;
        metadata.owner_references = metadata.owner_references.map(tight);
        let containers = spec
            .containers
            .into_iter()
            .map(|one| Container { resources: one.resources, ..Container::default() });
        let volumes = spec.volumes.into_iter().filter(|one| *one != Volume::default());
        let ready = status.conditions.into_iter().find(|one| one.kind == ConditionKind::Ready);
        let ready = ready.map(|one| Condition {
            kind: "Ready".to_owned(),
            status: one.status,
            ..Condition::default()
        });
        Self {
            metadata,
            spec: PodSpec {
                node_name: spec.node_name,
                node_selector: spec.node_selector,
                affinity: spec.affinity,
                tolerations: tight(spec.tolerations),
                containers: tight(containers),
                volumes: tight(volumes),
                termination_grace_period_seconds: spec.termination_grace_period_seconds,
                ..PodSpec::default()
            },
            status: PodStatus {
                phase: status.phase,
                conditions: tight(ready),
                ..PodStatus::default()
            },
        }
    }
}

/// A list without spare room. One that has grown has room for at least four items.
fn tight<T>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    if items.len() == items.capacity() {
        return items;
    }
    let mut exact = Vec::with_capacity(items.len());
    exact.append(&mut items);
    exact
}
