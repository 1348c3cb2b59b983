//! A JSON value kept as the text it was written in: inputs, outputs and evidence.

use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// A recorded JSON value, compared by value rather than by text. Clones share the text.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Json(Arc<RawValue>);

impl Json {
    /// Serialises a value; fails only for values that JSON cannot hold (a map with keys that are
    /// not text).
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, serde_json::Error> {
        serde_json::value::to_raw_value(value).map(|text| Self(text.into()))
    }

    /// JSON's `null`.
    pub fn null() -> Self {
        Self(RawValue::NULL.to_owned().into())
    }

    /// An object with one string field.
    pub(crate) fn field(name: &str, text: &str) -> Self {
        Self::of(&serde_json::json!({name: text})).expect("a JSON tree can be written")
    }

    /// Reads the value back as a type.
    pub fn to<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_str(self.0.get())
    }

    /// The value as a tree, for display and for finding differences.
    pub fn to_value(&self) -> serde_json::Value {
        // A `RawValue` was checked to be JSON when it was made.
        serde_json::from_str(self.0.get()).unwrap_or(serde_json::Value::Null)
    }

    /// Like [`Self::to_value`], without the fields at these paths. For an input and its
    /// [`DISPLAY_FIELDS`](crate::Activity::DISPLAY_FIELDS), this is what replay compares.
    pub fn to_value_without(&self, paths: &[&str]) -> serde_json::Value {
        let mut value = self.to_value();
        for path in paths {
            remove_at(&mut value, path);
        }
        value
    }

    /// The text as recorded.
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    /// Whether another value has the same memory.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// The first place where two values differ: a path such as `pools[1].name`, and both values
    /// there.
    pub fn first_difference(&self, other: &Self) -> Option<Difference> {
        self.first_difference_except(other, &[])
    }

    /// Like [`Self::first_difference`], without the fields at these paths.
    pub(crate) fn first_difference_except(
        &self,
        other: &Self,
        paths: &[&str],
    ) -> Option<Difference> {
        if self.as_str() == other.as_str() {
            return None;
        }
        difference_at(String::new(), &self.to_value_without(paths), &other.to_value_without(paths))
    }
}

/// Applies one path of [`DISPLAY_FIELDS`](crate::Activity::DISPLAY_FIELDS).
fn remove_at(value: &mut serde_json::Value, path: &str) {
    use serde_json::Value;
    match value {
        Value::Array(items) => {
            for item in items {
                remove_at(item, path);
            }
        }
        Value::Object(fields) => {
            // The whole path is tried first, because the name of a field can contain a dot.
            fields.remove(path);
            if let Some(name) = path.strip_suffix('?')
                && let Some(Value::String(text)) = fields.get_mut(name)
            {
                text.clear();
            }
            if let Some((name, rest)) = path.split_once('.')
                && let Some(inner) = fields.get_mut(name)
            {
                remove_at(inner, rest);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

impl PartialEq for Json {
    fn eq(&self, other: &Self) -> bool {
        self.first_difference(other).is_none()
    }
}

impl Eq for Json {}

impl fmt::Debug for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Where two JSON values differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The path of the field; empty when the values differ as a whole.
    pub path: String,
    /// The left value at that path, or `(absent)`.
    pub left: String,
    /// The right value at that path, or `(absent)`.
    pub right: String,
}

fn difference_at(
    path: String,
    left: &serde_json::Value,
    right: &serde_json::Value,
) -> Option<Difference> {
    use serde_json::Value;
    match (left, right) {
        (Value::Object(a), Value::Object(b)) => {
            let keys: std::collections::BTreeSet<&String> = a.keys().chain(b.keys()).collect();
            keys.into_iter().find_map(|key| {
                let below = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                difference_between(below, a.get(key), b.get(key))
            })
        }
        (Value::Array(a), Value::Array(b)) => (0..a.len().max(b.len()))
            .find_map(|i| difference_between(format!("{path}[{i}]"), a.get(i), b.get(i))),
        (a, b) if a == b => None,
        (a, b) => Some(Difference { path, left: a.to_string(), right: b.to_string() }),
    }
}

fn difference_between(
    path: String,
    left: Option<&serde_json::Value>,
    right: Option<&serde_json::Value>,
) -> Option<Difference> {
    match (left, right) {
        (Some(a), Some(b)) => difference_at(path, a, b),
        (None, None) => None,
        (a, b) => {
            let show = |v: Option<&serde_json::Value>| {
                v.map_or_else(|| "(absent)".to_owned(), ToString::to_string)
            };
            Some(Difference { path, left: show(a), right: show(b) })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excepted_field_hides_no_other_difference() {
        let left = Json::of(&serde_json::json!({"a": 1, "b": {"a": 1}})).unwrap();
        let right = Json::of(&serde_json::json!({"b": {"a": 2}})).unwrap();
        let difference = left.first_difference_except(&right, &["a"]);
        assert_eq!(difference.unwrap().path, "b.a");
        assert_eq!(left.first_difference_except(&right, &["a", "b"]), None);
    }

    #[test]
    fn a_path_exempts_only_the_field_that_it_names() {
        for (path, left, right, difference) in [
            ("a.text", r#"{"a":{"text":"x","n":1}}"#, r#"{"a":{"text":"y","n":1}}"#, None),
            ("a.text", r#"{"a":{"text":"x","n":1}}"#, r#"{"a":{"n":2}}"#, Some("a.n")),
            ("a.text", r#"{"text":"x"}"#, r#"{"text":"y"}"#, Some("text")),
            ("a.text", r#"{"a":{"text":"x"}}"#, r#"{"a":null}"#, Some("a")),
            ("a.text", r#"{"a":[{"text":"x"},[{"text":"y"}]]}"#, r#"{"a":[{},[{}]]}"#, None),
            ("a.text", r#"{"a":[{"text":"x"}]}"#, r#"{"a":[]}"#, Some("a[0]")),
            ("a.text", r#"{"a.text":"x"}"#, r#"{"a.text":"y"}"#, None),
            ("a.why?", r#"{"a":{"why":"x"}}"#, r#"{"a":{"why":"y"}}"#, None),
            ("why?", r#"{"why":"x"}"#, r#"{"why":null}"#, Some("why")),
            ("why?", r#"{"why":"x"}"#, "{}", Some("why")),
        ] {
            let [left, right] = [left, right].map(|it| serde_json::from_str::<Json>(it).unwrap());
            let found = left.first_difference_except(&right, &[path]).map(|it| it.path);
            assert_eq!(found.as_deref(), difference, "{path}: {left} and {right}");
        }
    }

    #[test]
    fn the_first_difference_is_named_by_its_path() {
        let check = |a: &str, b: &str, expect: Option<(&str, &str, &str)>| {
            let a: Json = serde_json::from_str(a).unwrap();
            let b: Json = serde_json::from_str(b).unwrap();
            let found = a.first_difference(&b);
            assert_eq!(
                found.as_ref().map(|d| (d.path.as_str(), d.left.as_str(), d.right.as_str())),
                expect
            );
        };
        check(r#"{"a":1,"b":2}"#, r#"{ "b":2, "a":1 }"#, None);
        check(r#"{"a":1}"#, r#"{"a":2}"#, Some(("a", "1", "2")));
        check(
            r#"{"p":[{"n":"x"},{"n":"y"}]}"#,
            r#"{"p":[{"n":"x"},{"n":"z"}]}"#,
            Some(("p[1].n", "\"y\"", "\"z\"")),
        );
        check(r#"{"a":1}"#, r#"{"a":1,"c":true}"#, Some(("c", "(absent)", "true")));
        check("1", "2", Some(("", "1", "2")));
    }
}
