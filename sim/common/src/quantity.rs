//! Kubernetes quantities, such as `500G`, `1.5Gi` and `100m`.

use std::cell::RefCell;
use std::collections::HashMap;

use kube_quantity::ParsedQuantity;
use serde_json::Value;

/// The cache is emptied when it has this many entries.
const CACHE_ENTRIES: usize = 4096;

thread_local! {
    /// The scheduler reads the capacity of every node for each pod, and a cluster has few distinct
    /// quantities.
    static CACHE: RefCell<HashMap<String, Option<f64>>> = RefCell::default();
}

/// The value of a quantity in bytes or cores. An absent field is zero. Returns `None` if the
/// quantity is invalid or negative.
///
/// kube_quantity takes the suffixes `E` and `Ei` for a broken exponent, so those give `None` too.
pub fn quantity(field: &Value) -> Option<f64> {
    let value = match field {
        Value::Null => Some(0.0),
        Value::Number(number) => number.as_f64(),
        Value::String(text) => parse_cached(text),
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    };
    value.filter(|value| *value >= 0.0)
}

fn parse_cached(text: &str) -> Option<f64> {
    CACHE.with_borrow_mut(|cache| {
        if let Some(known) = cache.get(text) {
            return *known;
        }
        // The library's conversions to integers drop fractions before they apply the suffix.
        let value = ParsedQuantity::try_from(text).ok().and_then(|it| it.to_bytes_f64());
        if cache.len() >= CACHE_ENTRIES {
            cache.clear();
        }
        cache.insert(text.to_owned(), value);
        value
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn quantities_are_read_as_kubernetes_writes_them() {
        for (field, expected) in [
            (json!("500G"), Some(500e9)),
            (json!("1.5Gi"), Some(1_610_612_736.0)),
            (json!("64k"), Some(64e3)),
            (json!("1e3"), Some(1e3)),
            (json!("12E6"), Some(12e6)),
            (json!("250m"), Some(0.25)),
            (json!(".5"), Some(0.5)),
            (json!(2), Some(2.0)),
            (json!(null), Some(0.0)),
            (json!("7Xi"), None),
            (json!("1GB"), None),
            (json!("-1"), None),
            (json!(""), None),
            (json!(true), None),
        ] {
            // The second call reads from the cache.
            assert_eq!([quantity(&field), quantity(&field)], [expected; 2], "{field}");
        }
    }
}
