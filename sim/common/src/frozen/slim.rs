//! Removes secrets and bulk from an object of a dump, as soon as it is read.

use serde_json::Value;

use crate::store::ResourceType;
use crate::world::json::text;

/// It repeats the whole object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
const PULL_SECRET: &str = "/var/lib/kubelet/config.json";

pub(super) fn slim(resource: &ResourceType, object: &mut Value) {
    match resource.kind {
        "Secret" => {
            remove(object, "", &["data", "stringData"]);
            if let Some(Value::Object(all)) = object.pointer_mut("/metadata/annotations") {
                all.retain(|key, _| {
                    key.starts_with("auth.openshift.io/certificate-not-")
                        || key == "cloudcredential.openshift.io/mode"
                });
            }
        }
        "MachineConfig" => {
            if let Some(Value::Array(files)) = object.pointer_mut("/spec/config/storage/files") {
                files.retain(|file| text(file, "/path") != PULL_SECRET);
            }
        }
        "ControllerConfig" => remove(object, "/spec", &["internalRegistryPullSecret"]),
        "Route" => remove(object, "/spec/tls", &["key"]),
        "ConfigMap" => remove(object, "/data", &["ca-bundle.crt"]),
        "ClusterServiceVersion" => remove(object, "/spec", &["description", "icon"]),
        "CustomResourceDefinition" => {
            if let Some(Value::Array(versions)) = object.pointer_mut("/spec/versions") {
                for version in versions {
                    remove(version, "", &["schema"]);
                }
            }
        }
        "Pod" | "ReplicaSet" => {}
        _ => return,
    }
    remove(object, "/metadata", &["managedFields"]);
    remove(object, "/metadata/annotations", &[LAST_APPLIED]);
}

fn remove(object: &mut Value, at: &str, keys: &[&str]) {
    if let Some(Value::Object(fields)) = object.pointer_mut(at) {
        fields.retain(|key, _| !keys.contains(&key.as_str()));
    }
}

/// Roughly the memory that a value takes.
pub(super) fn weight_bytes(value: &Value) -> usize {
    let inside = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(weight_bytes).sum(),
        Value::Object(fields) => {
            let entries = fields.iter().map(|(key, it)| key.len() + weight_bytes(it));
            512 + entries.sum::<usize>()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    };
    64 + inside
}
