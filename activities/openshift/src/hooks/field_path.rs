//! The path of a field in an object, as people write it for `oc -o jsonpath`.
//!
//! jsonpath-rust implements RFC 9535, which differs from `oc` outside of brackets: it requires a
//! leading `$`, and a name after a dot can't contain `-`, `/` or `\.`. Hooks in stored runs have no
//! `$`, and can have such names. So this module reads the names between the dots, and the library
//! parses everything in brackets and evaluates the path.

use std::str::FromStr;

use jsonpath_rust::parser::model::{JpQuery, Segment, Selector};
use jsonpath_rust::parser::parse_json_path;
use jsonpath_rust::query::js_path_process;
use serde_json::Value;

/// In a name, these are signs of a template or of another query language.
const NOT_IN_NAMES: [char; 6] = ['{', '}', ']', '|', '"', '\''];

const KEY_WITH_DOTS: &str = "Write a key that contains dots as in \
                             metadata.annotations['example.com/key']";

#[derive(Debug)]
pub(super) struct FieldPath(JpQuery);

impl FieldPath {
    /// The field's value: null if the path matches nothing, and a list if it matches several fields.
    pub(super) fn read(&self, object: &Value) -> Result<Value, String> {
        let matches = js_path_process(&self.0, object).map_err(|error| error.to_string())?;
        Ok(match &matches[..] {
            [] => Value::Null,
            [only] => only.val.clone(),
            several => several.iter().map(|one| one.val.clone()).collect(),
        })
    }
}

impl FromStr for FieldPath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().strip_circumfix('{', '}').map_or(text, str::trim);
        if text.starts_with("range ") {
            return Err("a template can't be used. Write a single path, as in items[*].name".into());
        }
        let below_root = text.strip_prefix(['$', '@']).filter(|it| it.starts_with(['.', '[']));
        let mut rest = below_root.unwrap_or(text);
        let mut segments = Vec::new();
        while segments.is_empty() || !rest.is_empty() {
            let after_dot = rest.strip_prefix('.');
            let next = after_dot.unwrap_or(rest);
            rest = if next.starts_with('[') {
                read_brackets(next, &mut segments)?
            } else if after_dot.is_some() || segments.is_empty() {
                read_name(next, &mut segments)?
            } else {
                return Err(format!("`{rest}` can't follow a closing bracket"));
            };
        }
        // `oc` reads `['metadata.name']` as two names. No object has such a key at its top level.
        if let Some(Segment::Selector(Selector::Name(key))) = segments.first()
            && key.contains('.')
        {
            return Err(format!("an object has no field named `{key}`. Write it without brackets"));
        }
        // Labels and annotations are strings, so a path that continues below one never matches.
        let has_split_key = segments.array_windows().any(|[parent, map, _key, _below]| {
            *parent == Segment::name("metadata")
                && ["annotations", "labels"].map(Segment::name).contains(map)
        });
        if has_split_key {
            return Err(format!("labels and annotations have no nested fields. {KEY_WITH_DOTS}"));
        }
        Ok(Self(JpQuery::new(segments)))
    }
}

/// Adds the name that `text` begins with to `segments`, and returns the rest of `text`.
fn read_name<'a>(text: &'a str, segments: &mut Vec<Segment>) -> Result<&'a str, String> {
    let mut name = String::new();
    let mut letters = text.chars();
    while !letters.as_str().starts_with(['.', '['])
        && let Some(letter) = letters.next()
    {
        if NOT_IN_NAMES.contains(&letter) {
            return Err(format!(
                "a name can't contain `{letter}`. Write a single path, such as \
                 status.conditions[0].status"
            ));
        }
        name.push(if letter == '\\' { letters.next().unwrap_or(letter) } else { letter });
    }
    segments.push(match name.as_str() {
        "" => return Err("a name is missing. Write it as in status.reconciledAt".to_owned()),
        "*" => Segment::Selector(Selector::Wildcard),
        name => Segment::name(name),
    });
    Ok(letters.as_str())
}

/// Adds the brackets that `text` begins with to `segments`, and returns the rest of `text`.
fn read_brackets<'a>(text: &'a str, segments: &mut Vec<Segment>) -> Result<&'a str, String> {
    let is_key = text.starts_with("['") || text.starts_with("[\"");
    // A quoted string or a filter can contain `]`, so the first `]` is not always the end.
    let parsed = text.match_indices(']').find_map(|(at, _)| {
        let (brackets, rest) = text.split_at(at + 1);
        // `oc` requires a backslash before a dot in a quoted key too, and RFC 9535 forbids it.
        let brackets = if is_key { brackets.replace(r"\.", ".") } else { brackets.to_owned() };
        Some((parse_json_path(&format!("${brackets}")).ok()?, rest))
    });
    let (query, rest) = parsed.ok_or_else(|| {
        format!(
            "`{text}` does not begin with an index such as [0], a quoted key such as \
             ['example.com/key'], or a filter such as [?(@.type==\"Ready\")]"
        )
    })?;
    segments.extend(query.segments);
    Ok(rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths_select_the_fields_that_they_name() {
        let object = json!({
            "metadata": {"annotations": {"example.com/synced-at": "noon"}},
            "data": {"last-sync": "a", "0": "b", "$ref": "c", "two words": "d", "a]b": "e"},
            "status": {"conditions": [{"type": "Ready", "at": 1}, {"type": "Synced", "at": 2}]},
        });
        for (path, expected) in [
            // Release 0.8 could read these, so stored runs can have them.
            ("data.last-sync", json!("a")),
            ("data.0", json!("b")),
            ("data.$ref", json!("c")),
            ("data.two words", json!("d")),
            ("metadata.annotations", json!({"example.com/synced-at": "noon"})),
            ("status.absent.below", json!(null)),
            // These are written as for `oc`.
            (".data.last-sync", json!("a")),
            ("$.data.last-sync", json!("a")),
            ("{ .data.last-sync }", json!("a")),
            ("status.conditions[0].at", json!(1)),
            ("status.conditions[-1:].at", json!(2)),
            ("status.conditions[2].at", json!(null)),
            ("status.conditions[*].at", json!([1, 2])),
            (r#"{.status.conditions[?(@.type=="Synced")].at}"#, json!(2)),
            ("metadata.annotations.*", json!("noon")),
            (r"metadata.annotations.example\.com/synced-at", json!("noon")),
            (r"metadata.annotations['example\.com/synced-at']", json!("noon")),
            ("metadata.annotations['example.com/synced-at']", json!("noon")),
            (r#"$['data']["a]b"]"#, json!("e")),
        ] {
            let read = path.parse().and_then(|path: FieldPath| path.read(&object));
            assert_eq!(read, Ok(expected), "{path}");
        }
    }

    #[test]
    fn an_invalid_path_is_refused_with_the_cause() {
        for (path, cause) in [
            ("", "a name is missing"),
            ("{}", "a name is missing"),
            ("status.", "a name is missing"),
            ("status..phase", "a name is missing"),
            ("items[0", "`[0` does not begin with an index"),
            ("items[first].name", "`[first].name` does not begin with an index"),
            ("items[?(@.type=Ready)]", "does not begin with an index"),
            ("{['metadata.name']}", "Write it without brackets"),
            ("items[0]name", "`name` can't follow a closing bracket"),
            (r#"{.status.phase}{"\n"}"#, "can't contain `}`"),
            ("{range .items[*]}", "a template can't be used"),
            ("{range .items[*]}{.name}{end}", "a template can't be used"),
            ("jsonpath={.status.phase}", "can't contain `{`"),
            (".items | length", "can't contain `|`"),
            ("metadata.annotations.example.com/key", "Write a key that contains dots as in"),
        ] {
            let refusal = path.parse::<FieldPath>().unwrap_err();
            assert!(refusal.contains(cause), "{path}: {refusal}");
        }
    }
}
