//! The gateway's JSON (`api/etcdserverpb/rpc.proto`). 64-bit numbers are strings, keys and values
//! are base64, and fields that are 0 or false are missing. Unknown fields in requests are ignored,
//! which is why each worker tests the comparisons at its start.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use crate::api::{KvCondition, KvEntry, KvOperation, KvRange, KvTransaction};

// Requests are formatted directly: they hold only numbers and base64, which need no escaping.

pub(super) fn transaction(change: &KvTransaction) -> String {
    let when: Vec<String> = change.when.iter().map(condition).collect();
    let then: Vec<String> = change.then.iter().map(operation).collect();
    format!(r#"{{"compare":[{}],"success":[{}]}}"#, when.join(","), then.join(","))
}

fn condition(condition: &KvCondition) -> String {
    let (key, target, result, field, operand) = match condition {
        KvCondition::CreatedAt(key, at) => {
            (key, "CREATE", "EQUAL", "create_revision", at.to_string())
        }
        KvCondition::ModifiedAt(key, at) => (key, "MOD", "EQUAL", "mod_revision", at.to_string()),
        KvCondition::ModifiedAfter(key, at) => {
            (key, "MOD", "GREATER", "mod_revision", at.to_string())
        }
        KvCondition::Exists(key) => (key, "CREATE", "GREATER", "create_revision", "0".to_owned()),
        KvCondition::HasValue(key, value) => {
            (key, "VALUE", "EQUAL", "value", STANDARD.encode(value))
        }
    };
    let key = STANDARD.encode(key);
    format!(r#"{{"key":"{key}","target":"{target}","result":"{result}","{field}":"{operand}"}}"#)
}

fn operation(operation: &KvOperation) -> String {
    match operation {
        KvOperation::Put(key, value) => put(key, value, 0),
        KvOperation::PutLeased(key, value, lease) => put(key, value, *lease),
        KvOperation::Delete(keys) => format!(r#"{{"request_delete_range":{{{}}}}}"#, bounds(keys)),
        KvOperation::Read(keys) => format!(r#"{{"request_range":{}}}"#, range(keys)),
    }
}

fn put(key: &str, value: &[u8], lease: i64) -> String {
    let key = STANDARD.encode(key);
    let value = STANDARD.encode(value);
    format!(r#"{{"request_put":{{"key":"{key}","value":"{value}","lease":"{lease}"}}}}"#)
}

pub(super) fn range(range: &KvRange) -> String {
    format!(
        r#"{{{},"limit":"{}","revision":"{}","keys_only":{},"min_create_revision":"{}"}}"#,
        bounds(range),
        range.limit,
        range.revision,
        range.keys_only,
        range.created_from
    )
}

pub(super) fn watch(range: &KvRange, from: i64) -> String {
    let bounds = bounds(range);
    format!(r#"{{"create_request":{{{bounds},"start_revision":"{from}","fragment":true}}}}"#)
}

fn bounds(range: &KvRange) -> String {
    let key = STANDARD.encode(&range.start);
    if range.end.is_empty() {
        return format!(r#""key":"{key}""#);
    }
    let end = STANDARD.encode(&range.end);
    format!(r#""key":"{key}","range_end":"{end}""#)
}

/// The fields of all replies; each call reads its own.
#[derive(Deserialize, Default)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "etcd defines the fields")]
pub(super) struct GatewayReply {
    pub(super) header: Option<GatewayHeader>,
    pub(super) succeeded: bool,
    pub(super) responses: Vec<GatewayReply>,
    pub(super) response_range: Option<Box<GatewayReply>>,
    pub(super) kvs: Vec<GatewayEntry>,
    pub(super) more: bool,
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(super) lease: i64,
    #[serde(rename = "TTL", deserialize_with = "number")]
    pub(super) ttl: i64,
    pub(super) token: String,
    pub(super) version: String,
    #[serde(rename = "dbSize", deserialize_with = "number")]
    pub(super) database_bytes: i64,
    #[serde(rename = "dbSizeQuota", deserialize_with = "number")]
    pub(super) quota_bytes: i64,
    pub(super) events: Vec<GatewayEvent>,
    pub(super) fragment: bool,
    pub(super) canceled: bool,
    pub(super) cancel_reason: String,
    #[serde(deserialize_with = "number")]
    pub(super) compact_revision: i64,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(super) struct GatewayHeader {
    pub(super) cluster_id: String,
    #[serde(deserialize_with = "number")]
    pub(super) revision: i64,
    #[serde(deserialize_with = "number")]
    pub(super) raft_term: i64,
}

/// One line of a stream. Its errors come with HTTP 200.
#[derive(Deserialize)]
pub(super) struct GatewayLine {
    pub(super) result: Option<GatewayReply>,
    pub(super) error: Option<GatewayFault>,
}

#[derive(Deserialize)]
pub(super) struct GatewayFault {
    /// The gRPC status.
    #[serde(alias = "grpc_code")]
    pub(super) code: u32,
    #[serde(default)]
    pub(super) message: String,
}

#[derive(Deserialize)]
pub(super) struct GatewayEvent {
    #[serde(rename = "type", default)]
    pub(super) kind: String,
    pub(super) kv: GatewayEntry,
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(super) struct GatewayEntry {
    #[serde(deserialize_with = "bytes")]
    key: Vec<u8>,
    #[serde(deserialize_with = "bytes")]
    value: Vec<u8>,
    #[serde(deserialize_with = "number")]
    create_revision: i64,
    #[serde(deserialize_with = "number")]
    mod_revision: i64,
    #[serde(deserialize_with = "number")]
    lease: i64,
}

impl From<GatewayEntry> for KvEntry {
    fn from(entry: GatewayEntry) -> Self {
        Self {
            key: String::from_utf8_lossy(&entry.key).into_owned(),
            value: entry.value,
            created: entry.create_revision,
            modified: entry.mod_revision,
            lease: entry.lease,
        }
    }
}

fn number<'de, D: Deserializer<'de>>(input: D) -> Result<i64, D::Error> {
    <&str>::deserialize(input)?.parse().map_err(D::Error::custom)
}

fn bytes<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<u8>, D::Error> {
    STANDARD.decode(String::deserialize(input)?).map_err(D::Error::custom)
}
