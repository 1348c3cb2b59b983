//! What the simulator and the real API server share of an object.

use serde_json::{Map, Value, json};
use windlass_sim::store::ResourceType;
use windlass_sim::store::resources::{BINDINGS, NAMESPACES, PDBS, PODS, POLICIES, REPLICASETS};

use crate::control_plane::collection;

/// The real controllers write the status of these.
const REAL_STATUS: [ResourceType; 3] = [NAMESPACES, PDBS, REPLICASETS];

/// Groups that stay in the simulator. A webhook or an API service would make the real server call
/// addresses that are made up.
const SIMULATED_GROUPS: [&str; 6] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "rbac.authorization.k8s.io",
];

const SHARED_METADATA: [&str; 6] =
    ["name", "namespace", "labels", "annotations", "finalizers", "ownerReferences"];

pub fn is_mirrored(resource: &ResourceType) -> bool {
    // The simulated node controller obeys the tickets itself.
    [POLICIES, BINDINGS].contains(resource)
        || (resource.plural != "events" && !SIMULATED_GROUPS.contains(&resource.group))
}

/// A CustomResourceDefinition that accepts any content.
pub fn definition(resource: &ResourceType) -> Value {
    let scale = json!({
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
    });
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": resource.qualified(),
            "annotations": {"api-approved.kubernetes.io": "unapproved, for tests"},
        },
        "spec": {
            "group": resource.group,
            "scope": if resource.namespaced { "Namespaced" } else { "Cluster" },
            "names": {
                "plural": resource.plural,
                "kind": resource.kind,
                "shortNames": resource.short_names,
            },
            "versions": [{
                "name": resource.version,
                "served": true,
                "storage": true,
                "schema": {"openAPIV3Schema": schema},
                "subresources": {
                    "status": resource.status.then(Map::new),
                    "scale": resource.scale.then_some(scale),
                },
            }],
        },
    })
}

#[derive(Clone, PartialEq, Eq)]
pub struct ObjectKey {
    pub resource: ResourceType,
    pub namespace: Option<String>,
    pub name: String,
}

impl ObjectKey {
    pub fn new(resource: &ResourceType, namespace: &str, name: &str) -> Self {
        Self {
            resource: *resource,
            namespace: resource.namespaced.then(|| namespace.to_owned()),
            name: name.to_owned(),
        }
    }

    pub fn of(resource: &ResourceType, object: &Value) -> Self {
        let text = |field| object["metadata"][field].as_str().unwrap_or_default();
        Self::new(resource, text("namespace"), text("name"))
    }

    pub fn ns(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    pub fn collection(&self) -> String {
        let version = self.resource.api_version();
        collection(&version, self.ns().unwrap_or(""), self.resource.plural)
    }

    pub fn path(&self) -> String {
        format!("{}/{}", self.collection(), self.name)
    }

    /// Each side keeps a pod to itself until it has scheduled it.
    pub fn is_unscheduled(&self, object: &Value) -> bool {
        self.resource == PODS && object["spec"]["nodeName"].as_str().is_none_or(str::is_empty)
    }

    /// The object without the fields that each side maintains for itself.
    pub fn shared(&self, object: &Value) -> Value {
        let mut shared = object.clone();
        let metadata = shared["metadata"].as_object_mut().expect("it has metadata");
        metadata.retain(|field, _| SHARED_METADATA.contains(&field.as_str()));
        // The server omits empty maps, and a patch must not clear what the other side has added.
        for field in ["labels", "annotations"] {
            metadata.entry(field).or_insert_with(|| json!({}));
        }
        if REAL_STATUS.contains(&self.resource) {
            shared["status"].take();
        }
        if self.resource == NAMESPACES {
            shared["spec"].take();
            shared["metadata"]["finalizers"].take();
        }
        if self.resource == PODS {
            let containers = shared["spec"]["containers"].as_array_mut();
            for container in containers.into_iter().flatten() {
                if container["image"].is_null() {
                    container["image"] = json!("never-pulled");
                }
            }
        }
        shared
    }
}

pub fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub fn uid(object: &Value) -> &str {
    object["metadata"]["uid"].as_str().unwrap_or_default()
}

/// Replaces each field of this name, at any depth, for which `new` has a value.
pub fn rewrite(value: &mut Value, field: &str, new: &impl Fn(&Value) -> Option<Value>) {
    if let Some(found) = value.get(field).and_then(new) {
        value[field] = found;
    }
    if let Some(fields) = value.as_object_mut() {
        fields.values_mut().for_each(|one| rewrite(one, field, new));
    } else if let Some(items) = value.as_array_mut() {
        for item in items {
            rewrite(item, field, new);
        }
    }
}

/// The merge patch from `old` to `new`, if they differ.
pub fn diff(old: &Value, new: &Value) -> Option<Value> {
    let (Some(before), Some(after)) = (old.as_object(), new.as_object()) else {
        return (old != new).then(|| new.clone());
    };
    let added = after.keys().filter(|field| !before.contains_key(*field));
    let changed = |field: &String| Some((field.clone(), diff(&old[field], &new[field])?));
    let patch: Map<_, _> = before.keys().chain(added).filter_map(changed).collect();
    (!patch.is_empty()).then_some(patch.into())
}

/// Applies a merge patch.
pub fn merge(target: &mut Value, patch: &Value) {
    let (Some(fields), Some(changes)) = (target.as_object_mut(), patch.as_object()) else {
        return target.clone_from(patch);
    };
    for (field, change) in changes {
        if change.is_null() {
            fields.remove(field);
        } else {
            merge(fields.entry(field).or_insert(Value::Null), change);
        }
    }
}
