//! Views for the tests of decisions.

use chrono::{DateTime, TimeDelta, Utc};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use windlass_cluster::HostedName;
use windlass_engine::Timestamp;

use super::HostedRef;

pub(crate) fn shop() -> HostedRef {
    HostedName::new("clusters", "shop").into()
}

fn noon() -> DateTime<Utc> {
    "2026-01-05T12:00:00Z".parse().unwrap()
}

pub(crate) fn now() -> Timestamp {
    noon().into()
}

/// A time as an object has it.
pub(crate) fn ago(minutes: u64) -> Value {
    json!(noon() - TimeDelta::minutes(minutes.try_into().unwrap()))
}

pub(crate) fn view<K: DeserializeOwned>(object: Value) -> K {
    serde_json::from_value(object).unwrap()
}

/// A condition that has had its status for some minutes.
pub(crate) fn condition(kind: &str, status: &str, reason: &str, minutes: u64) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "lastTransitionTime": ago(minutes)})
}
