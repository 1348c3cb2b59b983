//! Finds the strings of a JSON value, with the fields that they are in.

use std::collections::HashSet;

use serde_json::Value;

/// Stands for the field of a string that is itself a key.
const KEY: &str = "*";

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct FieldText<'a> {
    /// The field that holds its object.
    pub(super) parent: &'a str,
    pub(super) field: &'a str,
    pub(super) text: &'a str,
}

/// Each key and string once, in the order of their first appearance.
pub(super) fn strings_in<'a>(values: impl IntoIterator<Item = &'a Value>) -> Vec<FieldText<'a>> {
    let mut seen = HashSet::new();
    let mut found = Vec::new();
    for value in values {
        visit(value, "", "", &mut |string| {
            if seen.insert(string) {
                found.push(string);
            }
        });
    }
    found
}

fn visit<'a>(
    value: &'a Value,
    parent: &'a str,
    field: &'a str,
    each: &mut dyn FnMut(FieldText<'a>),
) {
    match value {
        Value::String(text) => each(FieldText { parent, field, text }),
        Value::Array(items) => {
            for item in items {
                visit(item, parent, field, each);
            }
        }
        Value::Object(fields) => {
            for (key, inner) in fields {
                each(FieldText { parent: field, field: KEY, text: key });
                // The name of a user's object then has the parent `Node`, for example.
                let key = match value["kind"].as_str() {
                    Some(kind) if key == "metadata" && !is_of_platform(inner) => kind,
                    Some(_) | None => key.as_str(),
                };
                visit(inner, field, key, each);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn is_of_platform(metadata: &Value) -> bool {
    let namespace = metadata["namespace"].as_str();
    namespace.is_some_and(|name| name.starts_with("openshift-"))
}
