//! The copies of a ClusterServiceVersion that OLM puts into other namespaces.

use serde_json::Value;

use crate::world::json::label;

pub const COPIED_FROM: &str = "olm.copiedFrom";

pub fn is_copy(csv: &Value) -> bool {
    label(csv, COPIED_FROM).is_some()
}
