//! Replaces secrets in text that is about to be stored: what looks like one, and the values that
//! this process has [read](remember).
//!
//! ```
//! let text = windlass_engine::secrets::scrub("GET https://ana:hunter2@example.com/ failed");
//! assert_eq!(text, "GET https://ana:REDACTED@example.com/ failed");
//! ```

pub(crate) mod find;
mod known;
pub(crate) mod patterns;

use std::borrow::Cow;
use std::ops::Range;

use serde_json::Value;

use crate::activity::{ActivityError, OutcomeCheck};
use crate::json::Json;

pub use known::{remember, remember_address, remember_for_output};

/// The placeholder for a secret.
pub const REDACTED: &str = "REDACTED";

/// Redacts anything that looks like a secret, and the values that were [remembered](remember).
pub fn scrub(text: &str) -> Cow<'_, str> {
    redact(text, find::spans(text))
}

/// Like [`scrub`], for what another program has printed and only people read. It also redacts the
/// remembered values that could be ordinary words.
pub fn scrub_output(text: &str) -> Cow<'_, str> {
    let mut spans = find::spans(text);
    spans.extend(known::ordinary(text));
    redact(text, spans)
}

fn redact(text: &str, spans: Vec<Range<usize>>) -> Cow<'_, str> {
    if spans.is_empty() {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(replace(text, spans, |_| REDACTED.to_owned()))
    }
}

/// Scrubs every string in a value, and returns whether any changed. Keys, numbers and shape are
/// kept, so it deserializes as the same type.
pub fn scrub_value(value: &mut Value) -> bool {
    match value {
        Value::String(text) => {
            let Cow::Owned(clean) = scrub(text) else {
                return false;
            };
            *text = clean;
            true
        }
        Value::Array(items) => {
            items.iter_mut().fold(false, |changed, item| scrub_value(item) | changed)
        }
        Value::Object(fields) => {
            fields.values_mut().fold(false, |changed, field| scrub_value(field) | changed)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Like [`scrub_value`]; a value without secrets keeps its exact text.
pub fn scrub_json(json: Json) -> Json {
    json.scrubbed()
}

/// Activity output that can be scrubbed.
pub(crate) trait Scrub {
    fn scrubbed(self) -> Self;
}

impl Scrub for String {
    fn scrubbed(self) -> Self {
        scrub(&self).into_owned()
    }
}

impl Scrub for Json {
    fn scrubbed(self) -> Self {
        // Without escapes, its strings appear verbatim in the text.
        if !self.as_str().contains('\\') && find::spans(self.as_str()).is_empty() {
            return self;
        }
        let mut value = self.to_value();
        if scrub_value(&mut value) {
            Self::of(&value).expect("a tree of JSON is JSON")
        } else {
            self
        }
    }
}

impl Scrub for OutcomeCheck<Json> {
    fn scrubbed(self) -> Self {
        match self {
            Self::Happened { output, evidence } => {
                Self::Happened { output: output.scrubbed(), evidence: evidence.scrubbed() }
            }
            Self::DidNotHappen(evidence) => Self::DidNotHappen(evidence.scrubbed()),
            Self::CannotTell(evidence) => Self::CannotTell(evidence.scrubbed()),
        }
    }
}

impl<T: Scrub> Scrub for Result<T, ActivityError> {
    fn scrubbed(self) -> Self {
        self.map(T::scrubbed)
            .map_err(|error| ActivityError { message: error.message.scrubbed(), ..error })
    }
}

/// The text with a placeholder for each span.
pub(crate) fn replace(
    text: &str,
    spans: Vec<Range<usize>>,
    mut placeholder: impl FnMut(&str) -> String,
) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut end = 0;
    for span in merged(spans) {
        masked.push_str(&text[end..span.start]);
        end = span.end;
        masked.push_str(&placeholder(&text[span]));
    }
    masked + &text[end..]
}

/// Sorts spans and merges overlapping ones.
fn merged(mut spans: Vec<Range<usize>>) -> Vec<Range<usize>> {
    spans.sort_unstable_by_key(|span| (span.start, span.end));
    let mut merged: Vec<Range<usize>> = Vec::with_capacity(spans.len());
    for span in spans {
        match merged.last_mut() {
            Some(last) if span.start < last.end => last.end = last.end.max(span.end),
            Some(_) | None => merged.push(span),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_keeps_its_shape_and_its_names() {
        let scrubbed =
            |text: &str| serde_json::from_str::<Json>(text).unwrap().scrubbed().to_string();
        let names = r#"{"without_secret":["ingress/cloud"],"secret":"pull-secret","note":"a\nb"}"#;
        assert_eq!(scrubbed(names), names);
        assert_eq!(scrubbed(r#"["a\nBearer 0123456789abcdef",1]"#), r#"["a\nBearer REDACTED",1]"#);
        assert_eq!(
            scrubbed(r#"{"a":["token=1","token=2"]}"#),
            r#"{"a":["token=REDACTED","token=REDACTED"]}"#
        );
    }

    #[test]
    fn the_evidence_of_an_outcome_check_is_scrubbed() {
        let each = |text: &str| {
            let happened = OutcomeCheck::Happened {
                output: Json::of(text).unwrap(),
                evidence: text.to_owned(),
            };
            let not = OutcomeCheck::DidNotHappen(text.to_owned());
            let unknown = OutcomeCheck::CannotTell(text.to_owned());
            [Ok(happened), Ok(not), Ok(unknown), Err(ActivityError::transient("away", text))]
        };
        assert_eq!(each("password=hunter2").map(Scrub::scrubbed), each("password=REDACTED"));
    }
}
