//! Defaults that the API server applies before validation.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::store::{ResourceType, resources};

/// Applies server-side defaults.
pub(super) fn fill(r: &ResourceType, object: &mut Value) {
    if *r == resources::SECRETS {
        fill_secret(object);
    }
    // An empty list stays, but null brings the default back.
    if *r == resources::HYPERCONVERGEDS
        && let Some(Value::Object(strategy)) = object.pointer_mut("/spec/workloadUpdateStrategy")
        && strategy.get("workloadUpdateMethods").is_none_or(Value::is_null)
    {
        strategy.insert("workloadUpdateMethods".to_owned(), json!(["LiveMigrate"]));
    }
}

/// Encodes `stringData` into `data`.
fn fill_secret(secret: &mut Value) {
    let given = secret.as_object_mut().and_then(|secret| secret.remove("stringData"));
    // Validation rejects non-map data right after this.
    let fits = secret["data"].is_null() || secret["data"].is_object();
    for (key, text) in given.iter().filter(|_| fits).filter_map(Value::as_object).flatten() {
        secret["data"][key] =
            text.as_str().map_or_else(|| text.clone(), |text| json!(BASE64.encode(text)));
    }
    if secret["type"].as_str().unwrap_or_default().is_empty() {
        secret["type"] = json!("Opaque");
    }
}
