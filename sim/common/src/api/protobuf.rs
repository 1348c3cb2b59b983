//! Kubernetes' protobuf bodies, which kubectl from 1.32 on sends for a few built-in kinds. Replies
//! are always JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::store::ApiError;

/// The prefix of a protobuf body.
pub(super) const MAGIC: &[u8] = b"k8s\0";

/// A field of a message: number, JSON name, type. Numbers are those of the generated.proto files of
/// k8s.io/api.
struct ProtoField(u64, &'static str, ProtoType);

#[derive(Clone, Copy)]
enum ProtoType {
    Text,
    Texts,
    Int,
    Bool,
    /// A message with a number or a text; a plain value in JSON.
    IntOrText,
    /// A map of strings.
    Map,
    /// A map of bytes; base64 in JSON.
    BytesMap,
    Message(&'static [ProtoField]),
    Messages(&'static [ProtoField]),
}

const METADATA: &[ProtoField] = &[
    ProtoField(1, "name", ProtoType::Text),
    ProtoField(2, "generateName", ProtoType::Text),
    ProtoField(3, "namespace", ProtoType::Text),
    ProtoField(5, "uid", ProtoType::Text),
    ProtoField(6, "resourceVersion", ProtoType::Text),
    ProtoField(11, "labels", ProtoType::Map),
    ProtoField(12, "annotations", ProtoType::Map),
    ProtoField(14, "finalizers", ProtoType::Texts),
];
const PRECONDITIONS: &[ProtoField] =
    &[ProtoField(1, "uid", ProtoType::Text), ProtoField(2, "resourceVersion", ProtoType::Text)];
const DELETE_OPTIONS: &[ProtoField] = &[
    ProtoField(1, "gracePeriodSeconds", ProtoType::Int),
    ProtoField(2, "preconditions", ProtoType::Message(PRECONDITIONS)),
    ProtoField(4, "propagationPolicy", ProtoType::Text),
    ProtoField(5, "dryRun", ProtoType::Texts),
];
const EVICTION: &[ProtoField] = &[
    ProtoField(1, "metadata", ProtoType::Message(METADATA)),
    ProtoField(2, "deleteOptions", ProtoType::Message(DELETE_OPTIONS)),
];
const RESOURCE_ATTRIBUTES: &[ProtoField] = &[
    ProtoField(1, "namespace", ProtoType::Text),
    ProtoField(2, "verb", ProtoType::Text),
    ProtoField(3, "group", ProtoType::Text),
    ProtoField(4, "version", ProtoType::Text),
    ProtoField(5, "resource", ProtoType::Text),
    ProtoField(6, "subresource", ProtoType::Text),
    ProtoField(7, "name", ProtoType::Text),
];
const ACCESS_SPEC: &[ProtoField] =
    &[ProtoField(1, "resourceAttributes", ProtoType::Message(RESOURCE_ATTRIBUTES))];
const ACCESS_REVIEW: &[ProtoField] = &[
    ProtoField(1, "metadata", ProtoType::Message(METADATA)),
    ProtoField(2, "spec", ProtoType::Message(ACCESS_SPEC)),
];
const BARE: &[ProtoField] = &[ProtoField(1, "metadata", ProtoType::Message(METADATA))];
const CONFIG_MAP: &[ProtoField] = &[
    ProtoField(1, "metadata", ProtoType::Message(METADATA)),
    ProtoField(2, "data", ProtoType::Map),
    ProtoField(3, "binaryData", ProtoType::BytesMap),
    ProtoField(4, "immutable", ProtoType::Bool),
];
const SECRET: &[ProtoField] = &[
    ProtoField(1, "metadata", ProtoType::Message(METADATA)),
    ProtoField(2, "data", ProtoType::BytesMap),
    ProtoField(3, "type", ProtoType::Text),
    ProtoField(5, "immutable", ProtoType::Bool),
];
const INT_OR_TEXT: &[ProtoField] =
    &[ProtoField(2, "intVal", ProtoType::Int), ProtoField(3, "strVal", ProtoType::Text)];
const REQUIREMENT: &[ProtoField] = &[
    ProtoField(1, "key", ProtoType::Text),
    ProtoField(2, "operator", ProtoType::Text),
    ProtoField(3, "values", ProtoType::Texts),
];
const SELECTOR: &[ProtoField] = &[
    ProtoField(1, "matchLabels", ProtoType::Map),
    ProtoField(2, "matchExpressions", ProtoType::Messages(REQUIREMENT)),
];
const BUDGET_SPEC: &[ProtoField] = &[
    ProtoField(1, "minAvailable", ProtoType::IntOrText),
    ProtoField(2, "selector", ProtoType::Message(SELECTOR)),
    ProtoField(3, "maxUnavailable", ProtoType::IntOrText),
    ProtoField(4, "unhealthyPodEvictionPolicy", ProtoType::Text),
];
const BUDGET: &[ProtoField] = &[
    ProtoField(1, "metadata", ProtoType::Message(METADATA)),
    ProtoField(2, "spec", ProtoType::Message(BUDGET_SPEC)),
];

/// The supported kinds; the others are too large to be worth it.
const KINDS: &[(&str, &[ProtoField])] = &[
    ("ConfigMap", CONFIG_MAP),
    ("DeleteOptions", DELETE_OPTIONS),
    ("Eviction", EVICTION),
    ("Namespace", BARE),
    ("PodDisruptionBudget", BUDGET),
    ("Secret", SECRET),
    ("SelfSubjectAccessReview", ACCESS_REVIEW),
    ("SelfSubjectReview", BARE),
    ("ServiceAccount", BARE),
];

/// Decodes a protobuf body to JSON.
pub(super) fn decode(body: &[u8]) -> Result<Value, ApiError> {
    let broken = || ApiError::bad_request("the protobuf body is malformed");
    let envelope = body.strip_prefix(MAGIC).ok_or_else(broken)?;
    let mut kind = String::new();
    let mut version = String::new();
    let mut raw = &[][..];
    for (number, value) in wire(envelope).ok_or_else(broken)? {
        match (number, value) {
            (1, WireValue::Bytes(meta)) => {
                let meta = message(
                    &[
                        ProtoField(1, "apiVersion", ProtoType::Text),
                        ProtoField(2, "kind", ProtoType::Text),
                    ],
                    meta,
                )
                .ok_or_else(broken)?;
                let text = |key: &str| meta[key].as_str().unwrap_or_default().to_owned();
                (version, kind) = (text("apiVersion"), text("kind"));
            }
            (2, WireValue::Bytes(bytes)) => raw = bytes,
            _ => {}
        }
    }
    let Some((_, fields)) = KINDS.iter().find(|(name, _)| *name == kind) else {
        let message = format!(
            "the simulated server does not accept {kind} as protobuf; send JSON, e.g. with \
             kubectl apply"
        );
        return Err(ApiError::new(415, "UnsupportedMediaType", message));
    };
    let mut object = message(fields, raw).ok_or_else(broken)?;
    object["apiVersion"] = json!(version);
    object["kind"] = json!(kind);
    Ok(object)
}

/// A value on the wire.
enum WireValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// A message's fields in order; `None` if it is truncated or uses wire types that Kubernetes does
/// not.
fn wire(mut bytes: &[u8]) -> Option<Vec<(u64, WireValue<'_>)>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = varint(&mut bytes)?;
        let value = match tag & 7 {
            0 => WireValue::Number(varint(&mut bytes)?),
            2 => {
                let length = usize::try_from(varint(&mut bytes)?).ok()?;
                let (value, rest) = bytes.split_at_checked(length)?;
                bytes = rest;
                WireValue::Bytes(value)
            }
            _ => return None,
        };
        fields.push((tag >> 3, value));
    }
    Some(fields)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

fn message(fields: &[ProtoField], bytes: &[u8]) -> Option<Value> {
    let mut object = json!({});
    for (number, value) in wire(bytes)? {
        let Some(ProtoField(_, name, kind)) = fields.iter().find(|f| f.0 == number) else {
            continue;
        };
        match (kind, value) {
            // Absent text and empty text are the same on the wire.
            (ProtoType::Text, WireValue::Bytes(text)) if !text.is_empty() => {
                object[name] = json!(std::str::from_utf8(text).ok()?);
            }
            (ProtoType::Texts, WireValue::Bytes(text)) => {
                push(&mut object[name], json!(std::str::from_utf8(text).ok()?));
            }
            (ProtoType::Int, WireValue::Number(n)) => object[name] = json!(n.cast_signed()),
            (ProtoType::Bool, WireValue::Number(n)) => object[name] = json!(n != 0),
            (ProtoType::Map | ProtoType::BytesMap, WireValue::Bytes(entry)) => {
                let (key, value) = map_entry(entry)?;
                let as_text = matches!(kind, ProtoType::Map);
                object[name][key] = if as_text {
                    json!(std::str::from_utf8(value).ok()?)
                } else {
                    json!(BASE64.encode(value))
                };
            }
            (ProtoType::Message(fields), WireValue::Bytes(inner)) => {
                let inner = message(fields, inner)?;
                if inner.as_object().is_some_and(|i| !i.is_empty()) {
                    object[name] = inner;
                }
            }
            (ProtoType::Messages(fields), WireValue::Bytes(inner)) => {
                push(&mut object[name], message(fields, inner)?);
            }
            (ProtoType::IntOrText, WireValue::Bytes(inner)) => {
                let both = message(INT_OR_TEXT, inner)?;
                object[name] = both.get("strVal").or(both.get("intVal"))?.clone();
            }
            (ProtoType::Text, WireValue::Bytes(_)) => {}
            (
                ProtoType::Text
                | ProtoType::Texts
                | ProtoType::Map
                | ProtoType::BytesMap
                | ProtoType::IntOrText
                | ProtoType::Message(_)
                | ProtoType::Messages(_),
                WireValue::Number(_),
            )
            | (ProtoType::Int | ProtoType::Bool, WireValue::Bytes(_)) => return None,
        }
    }
    Some(object)
}

fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(items) => items.push(item),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {
            *list = json!([item]);
        }
    }
}

fn map_entry(entry: &[u8]) -> Option<(&str, &[u8])> {
    let mut key = "";
    let mut value = &[][..];
    for (number, part) in wire(entry)? {
        match (number, part) {
            (1, WireValue::Bytes(text)) => key = std::str::from_utf8(text).ok()?,
            (2, WireValue::Bytes(bytes)) => value = bytes,
            _ => {}
        }
    }
    Some((key, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
        [&[number << 3 | 2, u8::try_from(bytes.len()).unwrap_or_default()], bytes].concat()
    }

    fn body(kind: &str, raw: &[u8]) -> Vec<u8> {
        let meta = [field(1, b"v1"), field(2, kind.as_bytes())].concat();
        [MAGIC, &field(1, &meta), &field(2, raw), &field(3, b""), &field(4, b"")].concat()
    }

    fn check(kind: &str, raw: &[u8], expect: &Result<Value, u16>) {
        let mut expect = expect.clone();
        if let Ok(object) = &mut expect {
            object["apiVersion"] = json!("v1");
            object["kind"] = json!(kind);
        }
        assert_eq!(decode(&body(kind, raw)).map_err(|e| e.code), expect, "{kind}");
    }

    #[test]
    fn a_budget_has_numbers_or_percentages_and_a_selector() {
        let half = [vec![8, 1, 16, 0], field(3, b"50%")].concat();
        let none = [vec![8, 0, 16, 0], field(3, b"")].concat();
        let among = [field(1, b"app"), field(2, b"In"), field(3, b"a")].concat();
        let spec = [field(1, &half), field(2, &field(2, &among)), field(3, &none)].concat();
        let among = json!({ "key": "app", "operator": "In", "values": ["a"] });
        let decoded = json!({
            "minAvailable": "50%",
            "selector": { "matchExpressions": [among] },
            "maxUnavailable": 0,
        });
        check("PodDisruptionBudget", &field(2, &spec), &Ok(json!({ "spec": decoded })));
    }

    #[test]
    fn bodies_become_json() {
        let entry = |key: &[u8], value: &[u8]| [field(1, key), field(2, value)].concat();
        let metadata = [
            field(1, b"m"),
            field(3, b""),
            field(11, &entry(b"a", b"")),
            field(14, b"x"),
            field(14, b"y"),
        ]
        .concat();
        let map = [field(1, &metadata), field(2, &entry(b"k", b"v")), field(2, &entry(b"l", b"w"))]
            .concat();
        let meta = json!({ "name": "m", "labels": { "a": "" }, "finalizers": ["x", "y"] });
        check("ConfigMap", &map, &Ok(json!({ "metadata": meta, "data": { "k": "v", "l": "w" } })));
        check("Secret", &field(2, &entry(b"k", &[0xff])), &Ok(json!({ "data": { "k": "/w==" } })));
        let options = [vec![8, 0x90, 0x03], field(2, &field(1, b"u")), field(5, b"All")].concat();
        let decoded = json!({
            "gracePeriodSeconds": 400,
            "preconditions": { "uid": "u" },
            "dryRun": ["All"],
        });
        check("DeleteOptions", &options, &Ok(decoded.clone()));
        check("Eviction", &field(2, &options), &Ok(json!({ "deleteOptions": decoded })));
        check("Deployment", &[], &Err(415));
        check("ConfigMap", &[0x0a, 9, 1], &Err(400));
        check("ConfigMap", &[0x80; 12], &Err(400));
        assert_eq!(decode(b"k8s\0\x0a").map_err(|e| e.code), Err(400));
    }
}
