//! The fields of a HostedCluster that are part of every node's configuration.

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use windlass_cluster::Cluster;
use windlass_cluster::views::View as _;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_engine::ActivityError;
use windlass_engine::secrets::scrub;

use crate::target::HostedRef;

const FIELDS: [&str; 7] = [
    "additionalTrustBundle",
    "imageContentSources",
    "pullSecret",
    "sshKey",
    "configuration.apiServer.tlsSecurityProfile",
    "configuration.image",
    "configuration.proxy",
];

/// An example of each of the [`FIELDS`]. The server decides which of them its release has.
fn shape() -> Value {
    let reference = json!({"name": ""});
    json!({
        "additionalTrustBundle": reference,
        "imageContentSources": [{"source": "", "mirrors": [""]}],
        "pullSecret": reference,
        "sshKey": reference,
        "configuration": {
            "apiServer": {"tlsSecurityProfile": {
                "type": "",
                "old": {},
                "intermediate": {},
                "modern": {},
                "custom": {"ciphers": [""], "groups": [""], "minTLSVersion": ""},
            }},
            "image": {
                "additionalTrustedCA": reference,
                "allowedRegistriesForImport": [{"domainName": "", "insecure": false}],
                "externalRegistryHostnames": [""],
                "imageStreamImportMode": "",
                "registrySources": {
                    "allowedRegistries": [""],
                    "blockedRegistries": [""],
                    "containerRuntimeSearchRegistries": [""],
                    "insecureRegistries": [""],
                },
            },
            "proxy": {
                "httpProxy": "",
                "httpsProxy": "",
                "noProxy": "",
                "readinessEndpoints": [""],
                "trustedCA": reference,
            },
        },
    })
}

/// A merge patch of a HostedCluster's `spec`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SpecPatch(Map<String, Value>);

impl SpecPatch {
    pub(super) fn parse(spec: &Value) -> Result<Self, String> {
        fits(spec, &shape(), "spec")?;
        for url in ["httpProxy", "httpsProxy"] {
            let given = spec["configuration"]["proxy"][url].as_str();
            if given.is_some_and(|url| url.contains('@')) {
                return Err(format!(
                    "{url} has a login, which would be stored in the journal; leave it out"
                ));
            }
        }
        let patch = Self(spec.as_object().cloned().unwrap_or_default());
        if patch.fields().is_empty() {
            return Err("the HostedCluster changes nothing; write the new fields into spec".into());
        }
        Ok(patch)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_value(&self) -> Value {
        Value::Object(self.0.clone())
    }

    /// The fields that it changes: `configuration.proxy`.
    pub fn fields(&self) -> Vec<&'static str> {
        let patch = self.to_value();
        let is_set = |field: &&str| at(&patch, field).is_some();
        FIELDS.into_iter().filter(is_set).collect()
    }

    /// The name that it gives a reference.
    pub(super) fn name_at(&self, field: &str) -> Option<String> {
        let name = at(&self.to_value(), field)?["name"].as_str()?.to_owned();
        Some(name).filter(|name| !name.is_empty())
    }

    pub(super) fn is_in(&self, spec: &Value) -> bool {
        has(spec, &self.to_value())
    }

    pub(super) fn applied_to(&self, spec: &Value) -> Value {
        merged(spec, &self.to_value())
    }

    pub(super) async fn is_in_effect(
        &self,
        cluster: &HostedRef,
        management: &Cluster,
    ) -> Result<bool, ActivityError> {
        Ok(self.is_empty() || self.is_in(&read_spec(cluster, management).await?))
    }

    pub(super) fn undone(&self, cluster: &HostedRef) -> String {
        format!(
            "hosted cluster {cluster} no longer has the new {}; find out who changed it (a GitOps \
             tool?), then end this run and plan again",
            self.fields().join(", ")
        )
    }
}

fn at<'a>(spec: &'a Value, field: &str) -> Option<&'a Value> {
    field.split('.').try_fold(spec, |value, key| value.get(key))
}

/// Finds a wrong field without a server, and without the right to write.
fn fits(value: &Value, shape: &Value, path: &str) -> Result<(), String> {
    let is_field = FIELDS.iter().any(|field| path.contains(field));
    match (value, shape) {
        (Value::Null, _) if is_field => Ok(()),
        (Value::String(_), Value::String(_)) | (Value::Bool(_), Value::Bool(_)) => Ok(()),
        (Value::Array(items), Value::Array(_)) => {
            items.iter().try_for_each(|item| fits(item, &shape[0], path))
        }
        (Value::Object(fields), Value::Object(known)) => {
            fields.iter().try_for_each(|(key, value)| {
                let shape = known.get(key).ok_or_else(|| {
                    let known: Vec<&str> = known.keys().map(String::as_str).collect();
                    format!(
                        "{path}.{key} is not part of the nodes' configuration; keep only {}",
                        known.join(", ")
                    )
                })?;
                fits(value, shape, &format!("{path}.{key}"))
            })
        }
        _ => Err(format!("{path} has the wrong form; write it like {shape}")),
    }
}

/// Without empty values, which the operator adds and removes when it writes the object.
fn pruned(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, it)| (key.clone(), pruned(it)));
            let kept: Map<String, Value> = fields.filter(|(_, it)| !it.is_null()).collect();
            json!((!kept.is_empty()).then_some(kept))
        }
        Value::Array(items) if !items.is_empty() => items.iter().map(pruned).collect(),
        Value::String(text) if !text.is_empty() => value.clone(),
        Value::Bool(true) | Value::Number(_) => value.clone(),
        Value::Array(_) | Value::String(_) | Value::Bool(false) | Value::Null => Value::Null,
    }
}

/// The result of a merge patch, where a removed field is `null`.
fn merged(value: &Value, patch: &Value) -> Value {
    let Some(changes) = patch.as_object() else {
        return patch.clone();
    };
    let mut fields = value.as_object().cloned().unwrap_or_default();
    for (key, change) in changes {
        fields.insert(key.clone(), merged(&value[key], change));
    }
    Value::Object(fields)
}

/// Whether a merge patch would change nothing.
fn has(value: &Value, patch: &Value) -> bool {
    match patch.as_object() {
        Some(fields) => fields.iter().all(|(key, it)| has(&value[key], it)),
        None => pruned(value) == pruned(patch),
    }
}

/// Eight hexadecimal digits.
pub(super) fn short_hash(text: &str) -> String {
    let hash = digest(&SHA256, text.as_bytes());
    let first = hash.as_ref().iter().take(4);
    let number = first.fold(0, |number, byte| (number << 8) | u32::from(*byte));
    format!("{number:08x}")
}

/// Changes with any of the fields. It says nothing about a proxy's password.
pub(crate) fn fingerprint(spec: &Value) -> String {
    let values = FIELDS.map(|field| at(spec, field).map_or(Value::Null, pruned));
    short_hash(&scrub(&json!(values).to_string()))
}

pub(crate) async fn read_spec(
    cluster: &HostedRef,
    management: &Cluster,
) -> Result<Value, ActivityError> {
    let name = &cluster.name;
    let hosted = management.get_value(HostedCluster::RESOURCE, Some(&name.namespace), &name.name);
    Ok(hosted.await?.unwrap_or_default()["spec"].take())
}
