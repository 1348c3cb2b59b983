//! Reading and writing the JSON of objects.

use chrono::{DateTime, Utc};
use serde_json::{Map, Value, json};

use crate::clock::rfc3339;

/// Like `object[key]`. That compares the bytes of each key that it passes. In the small objects
/// that most are, it is faster to look at the lengths first.
pub fn field<'a>(object: &'a Value, key: &str) -> &'a Value {
    match object.as_object() {
        Some(fields) if fields.len() <= 12 => {
            let found = fields.iter().find(|(name, _)| *name == key);
            found.map_or(&Value::Null, |(_, value)| value)
        }
        _ => &object[key],
    }
}

/// A field of the object's metadata.
pub fn meta<'a>(object: &'a Value, key: &str) -> &'a Value {
    field(field(object, "metadata"), key)
}

/// The string at a pointer; empty when there is none.
pub fn text<'a>(object: &'a Value, at: &str) -> &'a str {
    // `Value::pointer` allocates twice for each step, to undo escapes that few pointers have.
    let step = |value: &'a Value, key: &str| match value.as_array() {
        Some(items) => items.get(key.parse::<usize>().ok()?),
        None => Some(field(value, key)),
    };
    let found = if at.contains('~') {
        object.pointer(at)
    } else {
        at.split('/').skip(1).try_fold(object, step)
    };
    found.and_then(Value::as_str).unwrap_or_default()
}

/// Sets a field; null removes it.
pub fn put(object: &mut Value, key: &str, value: Value) {
    if !value.is_null() {
        object[key] = value;
    } else if let Some(fields) = object.as_object_mut() {
        fields.remove(key);
    }
}

pub fn name(object: &Value) -> &str {
    meta(object, "name").as_str().unwrap_or_default()
}

pub fn namespace(object: &Value) -> &str {
    meta(object, "namespace").as_str().unwrap_or_default()
}

/// The value of an annotation; empty when there is none.
pub fn annotation<'a>(object: &'a Value, key: &str) -> &'a str {
    field(meta(object, "annotations"), key).as_str().unwrap_or_default()
}

/// Whether an annotation is present, with any value.
pub fn has_annotation(object: &Value, key: &str) -> bool {
    !field(meta(object, "annotations"), key).is_null()
}

pub fn annotate(object: &mut Value, key: &str, value: &str) {
    if !object["metadata"]["annotations"].is_object() {
        object["metadata"]["annotations"] = json!({});
    }
    object["metadata"]["annotations"][key] = json!(value);
}

/// The label's value, if present.
pub fn label<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    field(meta(object, "labels"), key).as_str()
}

/// A time written by [`rfc3339`].
pub fn time(object: &Value, at: &str) -> Option<DateTime<Utc>> {
    DateTime::parse_from_rfc3339(text(object, at)).ok().map(|t| t.to_utc())
}

/// A condition's status, reason and message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionValue {
    pub status: &'static str,
    pub reason: String,
    pub message: String,
}

impl ConditionValue {
    /// `True`, `False` or `Unknown`, with its reason and message.
    pub fn new(
        status: &'static str,
        reason: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        Self { status, reason: reason.into(), message: message.into() }
    }

    /// `True` with no reason or message.
    pub fn yes() -> Self {
        Self::new("True", "", "")
    }

    /// `False` with no reason or message.
    pub fn no() -> Self {
        Self::new("False", "", "")
    }
}

/// Sets a condition in `status.conditions`; the transition time moves only with the status.
pub fn set_condition(object: &mut Value, kind: &str, value: &ConditionValue, now: DateTime<Utc>) {
    if !object["status"]["conditions"].is_array() {
        object["status"]["conditions"] = json!([]);
    }
    let Some(list) = object["status"]["conditions"].as_array_mut() else {
        return;
    };
    let fresh = |since: &str| {
        let mut condition = Map::new();
        condition.insert("type".into(), json!(kind));
        condition.insert("status".into(), json!(value.status));
        condition.insert("lastTransitionTime".into(), json!(since));
        if !value.reason.is_empty() {
            condition.insert("reason".into(), json!(value.reason));
        }
        if !value.message.is_empty() {
            condition.insert("message".into(), json!(value.message));
        }
        Value::Object(condition)
    };
    match list.iter_mut().find(|c| field(c, "type") == kind) {
        Some(old) => {
            let same = old["status"] == value.status;
            let since =
                if same { text(old, "/lastTransitionTime").to_owned() } else { rfc3339(now) };
            *old = fresh(&since);
        }
        None => list.push(fresh(&rfc3339(now))),
    }
}

/// Whether the object has this condition already, so that a controller need not copy it.
pub fn has_condition(object: &Value, kind: &str, value: &ConditionValue) -> bool {
    condition(object, kind).is_some_and(|it| {
        field(it, "status") == value.status
            && field(it, "reason").as_str().unwrap_or_default() == value.reason
            && field(it, "message").as_str().unwrap_or_default() == value.message
    })
}

/// Removes a condition from `status.conditions`.
pub fn drop_condition(object: &mut Value, kind: &str) {
    if let Some(list) = object["status"]["conditions"].as_array_mut() {
        list.retain(|c| c["type"] != kind);
    }
}

pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    field(field(object, "status"), "conditions")
        .as_array()?
        .iter()
        .find(|c| field(c, "type") == kind)
}

/// Whether the condition of this type has this status.
pub fn condition_is(object: &Value, kind: &str, status: &str) -> bool {
    condition(object, kind).is_some_and(|c| field(c, "status") == status)
}

/// Whether a node's kubelet reports ready.
pub fn node_ready(node: &Value) -> bool {
    condition_is(node, "Ready", "True")
}

/// Whether a node is unschedulable.
pub fn cordoned(node: &Value) -> bool {
    node["spec"]["unschedulable"] == true
}

/// Whether a label selector (`matchLabels` and `matchExpressions`) selects these labels.
pub fn selects(selector: &Value, labels: &Value) -> bool {
    let equal = field(selector, "matchLabels")
        .as_object()
        .is_none_or(|m| m.iter().all(|(k, v)| labels.get(k) == Some(v)));
    let expressions = field(selector, "matchExpressions")
        .as_array()
        .is_none_or(|all| all.iter().all(|e| expression_holds(e, labels)));
    equal && expressions
}

pub(super) fn expression_holds(expression: &Value, labels: &Value) -> bool {
    let value = labels.get(text(expression, "/key"));
    let listed = || {
        expression["values"].as_array().is_some_and(|all| value.is_some_and(|v| all.contains(v)))
    };
    match text(expression, "/operator") {
        "In" => listed(),
        "NotIn" => !listed(),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_what_the_index_gives() {
        for size in [0, 3, 40] {
            let object: Value = (0..size).map(|n| (format!("k{n}"), n)).collect();
            for key in ["k0", "k2", "k39", "k", ""] {
                assert_eq!(field(&object, key), &object[key]);
            }
        }
        assert!(field(&json!(["k0"]), "k0").is_null());
    }

    #[test]
    fn a_transition_time_moves_only_with_the_status() {
        let at = |s| DateTime::from_timestamp(s, 0).expect("a valid time");
        let mut object = json!({});
        set_condition(&mut object, "Ready", &ConditionValue::yes(), at(0));
        set_condition(
            &mut object,
            "Ready",
            &ConditionValue::new("True", "KubeletReady", "posting"),
            at(60),
        );
        assert_eq!(
            condition(&object, "Ready").map(|c| text(c, "/lastTransitionTime")),
            Some("1970-01-01T00:00:00Z")
        );
        set_condition(&mut object, "Ready", &ConditionValue::no(), at(60));
        assert_eq!(
            condition(&object, "Ready").map(|c| text(c, "/lastTransitionTime")),
            Some("1970-01-01T00:01:00Z")
        );
        drop_condition(&mut object, "Ready");
        assert!(condition(&object, "Ready").is_none());
    }

    #[test]
    fn label_selectors_match_labels() {
        let labels = json!({ "app": "shop", "tier": "web" });
        for (selector, expected) in [
            (json!({}), true),
            (json!({ "matchLabels": { "app": "shop" } }), true),
            (json!({ "matchLabels": { "app": "bank" } }), false),
            (
                json!({
                    "matchExpressions": [{
                        "key": "tier",
                        "operator": "In",
                        "values": ["web", "db"],
                    }],
                }),
                true,
            ),
            (
                json!({
                    "matchExpressions": [{ "key": "tier", "operator": "NotIn", "values": ["web"] }],
                }),
                false,
            ),
            (json!({ "matchExpressions": [{ "key": "zone", "operator": "DoesNotExist" }] }), true),
            (
                json!({
                    "matchLabels": { "app": "shop" },
                    "matchExpressions": [{ "key": "zone", "operator": "Exists" }],
                }),
                false,
            ),
        ] {
            assert_eq!(selects(&selector, &labels), expected, "{selector}");
        }
    }
}
