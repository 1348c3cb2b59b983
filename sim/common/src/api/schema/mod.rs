//! Custom resource schemas: unknown fields are pruned, and known ones are type-checked.
//!
//! `fields.txt` has the names and types from the CRDs of `openshift/api`, HyperShift and Velero,
//! merged across all supported releases. Each entry starts at the beginning of a line: the resource
//! and its fields in braces. A suffix gives each field's type: none for a string, `?` boolean, `#`
//! integer, `@` time, `%` number or string, `{…}` object, `[]` a list of what follows, `<>` a map
//! to it, and `*` anything. Resources without an entry keep all fields.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use serde_json::Value;

use super::field_type::FieldType;
use crate::store::{ResourceType, StatusCause};

/// A field's type.
#[derive(Clone, Debug, PartialEq)]
enum FieldSchema {
    Any,
    Scalar(FieldType),
    Fields(BTreeMap<&'static str, FieldSchema>),
    List(Box<FieldSchema>),
    Map(Box<FieldSchema>),
}

static SCHEMAS: LazyLock<HashMap<&'static str, FieldSchema>> =
    LazyLock::new(|| read(include_str!("fields.txt")));

/// The fields of `metadata`, the same for every resource.
const METADATA: [&str; 15] = [
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// Removes undefined fields and returns their names.
///
/// Fields already in the stored object are kept: it may come from a newer release.
pub(super) fn prune(r: &ResourceType, object: &mut Value, stored: Option<&Value>) -> Vec<String> {
    let Some(FieldSchema::Fields(fields)) = SCHEMAS.get(r.qualified().as_str()) else {
        return vec![];
    };
    let mut unknown = Vec::new();
    for (key, value) in object.as_object_mut().into_iter().flatten() {
        let stored = stored.and_then(|stored| stored.get(key));
        match (key.as_str(), fields.get(key.as_str())) {
            ("apiVersion" | "kind", _) => {}
            ("metadata", _) => {
                retain(value, |key| METADATA.contains(&key), stored, "metadata", &mut unknown);
            }
            (_, Some(schema)) => schema.prune(value, stored, key, &mut unknown),
            (_, None) => {}
        }
    }
    retain(
        object,
        |key| matches!(key, "apiVersion" | "kind" | "metadata") || fields.contains_key(key),
        stored,
        "",
        &mut unknown,
    );
    unknown.sort();
    unknown
}

/// Keeps the known fields of a map and those that are stored.
fn retain(
    object: &mut Value,
    known: impl Fn(&str) -> bool,
    stored: Option<&Value>,
    at: &str,
    unknown: &mut Vec<String>,
) {
    let Some(map) = object.as_object_mut() else {
        return;
    };
    map.retain(|key, _| {
        let keep = known(key) || stored.is_some_and(|stored| stored.get(key).is_some());
        if !keep {
            unknown.push(below(at, key));
        }
        keep
    });
}

fn below(at: &str, key: &str) -> String {
    if at.is_empty() { key.to_owned() } else { format!("{at}.{key}") }
}

/// The fields whose values have the wrong type.
pub(super) fn mistyped(r: &ResourceType, object: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    if let Some(schema) = SCHEMAS.get(r.qualified().as_str()) {
        schema.check(object, "", &mut causes);
    }
    causes
}

impl FieldSchema {
    fn prune(
        &self,
        value: &mut Value,
        stored: Option<&Value>,
        at: &str,
        unknown: &mut Vec<String>,
    ) {
        match (self, value) {
            (Self::Fields(fields), value @ Value::Object(_)) => {
                retain(value, |key| fields.contains_key(key), stored, at, unknown);
                for (key, value) in value.as_object_mut().into_iter().flatten() {
                    if let Some(schema) = fields.get(key.as_str()) {
                        schema.prune(
                            value,
                            stored.and_then(|stored| stored.get(key)),
                            &below(at, key),
                            unknown,
                        );
                    }
                }
            }
            (Self::Map(schema), Value::Object(map)) => {
                for (key, value) in map {
                    schema.prune(
                        value,
                        stored.and_then(|stored| stored.get(key)),
                        &below(at, key),
                        unknown,
                    );
                }
            }
            (Self::List(schema), Value::Array(items)) => {
                for (index, value) in items.iter_mut().enumerate() {
                    schema.prune(
                        value,
                        stored.and_then(|stored| stored.get(index)),
                        &format!("{at}[{index}]"),
                        unknown,
                    );
                }
            }
            _ => {}
        }
    }

    fn check(&self, value: &Value, at: &str, causes: &mut Vec<StatusCause>) {
        if value.is_null() {
            return;
        }
        match (self, value) {
            (Self::Any, _) => {}
            (Self::Scalar(kind), _) => causes.extend(kind.refuse(at, value)),
            (Self::Fields(fields), Value::Object(map)) => {
                for (key, value) in map {
                    if let Some(schema) = fields.get(key.as_str()) {
                        schema.check(value, &below(at, key), causes);
                    }
                }
            }
            (Self::Map(schema), Value::Object(map)) => {
                map.iter().for_each(|(key, value)| schema.check(value, &below(at, key), causes));
            }
            (Self::List(schema), Value::Array(items)) => {
                items.iter().enumerate().for_each(|(index, value)| {
                    schema.check(value, &format!("{at}[{index}]"), causes);
                });
            }
            (Self::Fields(_) | Self::Map(_), _) => {
                causes.extend(FieldType::Object.refuse(at, value));
            }
            (Self::List(_), _) => causes.extend(FieldType::List.refuse(at, value)),
        }
    }
}

fn read(text: &'static str) -> HashMap<&'static str, FieldSchema> {
    let mut rest = text;
    let mut schemas = HashMap::new();
    while let Some(start) = rest.find('{') {
        let resource = rest[..start].trim();
        rest = &rest[start..];
        schemas.insert(resource, node(&mut rest));
    }
    schemas
}

/// Parses and consumes a field's type.
fn node(rest: &mut &'static str) -> FieldSchema {
    const MARKS: [(&str, FieldSchema); 5] = [
        ("*", FieldSchema::Any),
        ("?", FieldSchema::Scalar(FieldType::Bool)),
        ("#", FieldSchema::Scalar(FieldType::Integer)),
        ("@", FieldSchema::Scalar(FieldType::Time)),
        ("%", FieldSchema::Scalar(FieldType::IntOrText)),
    ];
    if let Some(after) = rest.strip_prefix('{') {
        *rest = after;
        return FieldSchema::Fields(fields(rest));
    }
    for (mark, list) in [("[]", true), ("<>", false)] {
        if let Some(after) = rest.strip_prefix(mark) {
            *rest = after;
            let item = Box::new(node(rest));
            return if list { FieldSchema::List(item) } else { FieldSchema::Map(item) };
        }
    }
    for (mark, schema) in MARKS {
        if let Some(after) = rest.strip_prefix(mark) {
            *rest = after;
            return schema;
        }
    }
    FieldSchema::Scalar(FieldType::Text)
}

fn fields(rest: &mut &'static str) -> BTreeMap<&'static str, FieldSchema> {
    let mut fields = BTreeMap::new();
    loop {
        *rest = rest.trim_start();
        if let Some(after) = rest.strip_prefix('}') {
            *rest = after;
            return fields;
        }
        let end = rest
            .find(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '-' | '_'))
            .unwrap_or(rest.len());
        let (name, after) = rest.split_at(end);
        *rest = after;
        let held = node(rest);
        // Only a corrupt table has an unnamed field, which would loop indefinitely.
        if name.is_empty() {
            return fields;
        }
        fields.insert(name, held);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::store::resources::{self, CLUSTERVERSIONS, MACHINECONFIGPOOLS};

    #[test]
    fn every_entry_is_of_a_served_resource() {
        let served = |name: &str| resources::every().any(|r| r.custom && r.qualified() == name);
        let strange: Vec<&&str> = SCHEMAS.keys().filter(|name| !served(name)).collect();
        assert!(strange.is_empty() && SCHEMAS.len() >= 20, "{strange:?}");
    }

    #[test]
    fn unknown_fields_are_pruned_and_reported() {
        let check =
            |r: &ResourceType, mut object: Value, stored: Option<&Value>, expect: &[&str]| {
                assert_eq!(prune(r, &mut object, stored), expect, "{object}");
                assert_eq!(prune(r, &mut object, stored), [""; 0], "{object}");
            };
        let version = json!({
            "metadata": { "name": "version", "color": "red" },
            "more": 1,
            "spec": {
                "channel": "stable-4.18",
                "chanel": "",
                "overrides": [{ "kind": "Deployment", "managed": true }],
            },
        });
        check(
            &CLUSTERVERSIONS,
            version.clone(),
            None,
            &["metadata.color", "more", "spec.chanel", "spec.overrides[0].managed"],
        );
        check(&CLUSTERVERSIONS, version.clone(), Some(&version), &[]);
        let pool = json!({
            "spec": {
                "nodeSelector": { "matchLabels": { "any/label": "" } },
                "maxUnavailable": "10%",
            },
        });
        check(&MACHINECONFIGPOOLS, pool, None, &[]);
    }

    #[test]
    fn values_have_the_type_of_their_field() {
        let check = |spec: Value, expect: &[&str]| {
            let causes = mistyped(&MACHINECONFIGPOOLS, &json!({ "spec": spec }));
            assert_eq!(causes.iter().map(|cause| cause.field.as_str()).collect::<Vec<_>>(), expect);
        };
        check(json!({ "paused": true, "maxUnavailable": 2, "nodeSelector": null }), &[]);
        check(
            json!({ "paused": "true", "maxUnavailable": [], "nodeSelector": 1 }),
            &["spec.maxUnavailable", "spec.nodeSelector", "spec.paused"],
        );
        check(
            json!({ "configuration": { "source": [{ "name": 5 }] } }),
            &["spec.configuration.source[0].name"],
        );
    }
}
