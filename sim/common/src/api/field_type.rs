//! The types that a field of an object can have.

use chrono::DateTime;
use serde_json::Value;

use crate::store::StatusCause;

/// A field's expected type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldType {
    Bool,
    Count,
    Integer,
    Time,
    /// A time with exactly six digits for fractions of a second.
    MicroTime,
    Text,
    IntOrText,
    Object,
    List,
}

impl FieldType {
    /// Why the value is invalid for this type, if it is.
    pub(super) fn refuse(self, field: &str, value: &Value) -> Option<StatusCause> {
        let (good, want) = match self {
            Self::MicroTime => return value.as_str().and_then(imprecise),
            Self::Bool => (value.is_boolean(), "boolean"),
            Self::Count => (value.is_u64(), "integer"),
            Self::Integer => (value.is_i64(), "integer"),
            Self::Time => (
                value.as_str().is_some_and(|time| DateTime::parse_from_rfc3339(time).is_ok()),
                "date-time",
            ),
            Self::Text => (value.is_string(), "string"),
            Self::IntOrText => {
                (value.is_string() || value.is_i64() || value.is_u64(), "integer,string")
            }
            Self::Object => (value.is_object(), "object"),
            Self::List => (value.is_array(), "array"),
        };
        let have = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let message =
            format!("Invalid value: {have:?}: {field} in body must be of type {want}: {have:?}");
        (!good).then(|| StatusCause::new("FieldValueTypeInvalid", field, message))
    }
}

/// The decoder's error for a time without exactly six fractional digits.
fn imprecise(time: &str) -> Option<StatusCause> {
    const LAYOUT: &str = "2006-01-02T15:04:05.000000Z07:00";
    let rest = time.get("2006-01-02T15:04:05".len()..).unwrap_or_default();
    let digits = rest
        .strip_prefix('.')
        .map_or(0, |rest| rest.bytes().take_while(u8::is_ascii_digit).count());
    let message =
        format!("parsing time {time:?} as {LAYOUT:?}: cannot parse {rest:?} as \".000000\"");
    (digits != 6 || DateTime::parse_from_rfc3339(time).is_err())
        .then(|| StatusCause::new("FieldValueInvalid", "", message))
}
