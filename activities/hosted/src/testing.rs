//! Views for the tests of decisions.

use serde_json::{Value, json};
use windlass_cluster::HostedName;
use windlass_common::testing::ago;

use crate::HostedRef;

pub(crate) fn shop() -> HostedRef {
    HostedName::new("clusters", "shop").into()
}

/// A condition that has had its status for some minutes.
pub(crate) fn condition(kind: &str, status: &str, reason: &str, minutes: u64) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "lastTransitionTime": ago(minutes)})
}
