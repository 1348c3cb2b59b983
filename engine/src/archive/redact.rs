//! Redacts secrets in events. Each value gets the same placeholder everywhere, so that replay still
//! matches.

use serde_json::Value;

use super::error::ExportError;
use crate::event::Event;
use crate::secrets::{self, REDACTED, find, patterns};

/// A detected secret is also replaced elsewhere, unless it is short enough to match by accident.
const SHORTEST_LEARNED: usize = 6;

/// Why an event can't be redacted.
const STUCK: &str = "replacing the value would make the event invalid";

/// Replaces the given values and anything that looks like a secret.
#[derive(Clone, Debug, Default)]
pub struct Redactor {
    /// The given values, both raw and JSON-escaped.
    named: Vec<String>,
    /// All redacted values in placeholder order, the given ones first.
    known: Vec<String>,
}

/// An event without its secrets.
pub(super) struct Redaction {
    pub(super) shown: String,
    /// The paths of replaced values.
    pub(super) paths: Vec<String>,
}

impl Redactor {
    /// Redacts these values, and everything that looks like a secret.
    pub fn new(named: &[String]) -> Result<Self, ExportError> {
        if named.iter().any(String::is_empty) {
            return Err(ExportError::Redaction("an empty value".to_owned()));
        }
        let mut all: Vec<String> = Vec::new();
        for value in named.iter().flat_map(|value| [value.clone(), as_json(value)]) {
            if !all.contains(&value) {
                all.push(value);
            }
        }
        Ok(Self { named: all.clone(), known: all })
    }

    /// Collects an event's secrets, so that they are also found in other text.
    pub fn learn_from(&mut self, event: &Event) {
        if let Ok(payload) = serde_json::to_vec(event) {
            self.learn(&payload);
        }
    }

    /// The text without secrets; `None` if it has none.
    pub fn redact_text(&mut self, text: &str) -> Option<String> {
        self.mask(text, false)
    }

    /// Redacts the strings of a value, and remembers their secrets. Returns whether any changed.
    pub fn redact(&mut self, value: &mut Value) -> bool {
        let mut pass = RedactionPass { redactor: self, everywhere: false, paths: Vec::new() };
        pass.visit(value, "", false);
        !pass.paths.is_empty()
    }

    pub(super) fn learn(&mut self, payload: &[u8]) {
        if let Ok(mut value) = serde_json::from_slice(payload) {
            RedactionPass { redactor: self, everywhere: true, paths: Vec::new() }
                .visit(&mut value, "", false);
        }
    }

    /// The redacted event; `None` if it has no secrets. The error explains why redaction is
    /// impossible.
    pub(super) fn apply(&mut self, payload: &[u8]) -> Result<Option<Redaction>, String> {
        let mut redaction = self.attempt(payload, true)?;
        if redaction.paths.is_empty() {
            return if self.names_in(&redaction.shown) { Err(STUCK.to_owned()) } else { Ok(None) };
        }
        if !is_event(&redaction.shown) {
            // Replacing field names and numbers may make the event invalid.
            redaction = self.attempt(payload, false)?;
        }
        if self.names_in(&redaction.shown) || !is_event(&redaction.shown) {
            return Err(STUCK.to_owned());
        }
        Ok(Some(redaction))
    }

    fn attempt(&mut self, payload: &[u8], everywhere: bool) -> Result<Redaction, String> {
        let mut value: Value = serde_json::from_slice(payload).map_err(|e| e.to_string())?;
        let mut walk = RedactionPass { redactor: self, everywhere, paths: Vec::new() };
        walk.visit(&mut value, "", false);
        Ok(Redaction { paths: walk.paths, shown: value.to_string() })
    }

    fn names_in(&self, text: &str) -> bool {
        self.named.iter().any(|named| text.contains(named.as_str()))
    }

    /// The text without secrets; `None` if it has none.
    fn mask(&mut self, text: &str, whole: bool) -> Option<String> {
        let mut spans = find::spans(text);
        spans.extend((whole && !text.is_empty()).then_some(0..text.len()));
        for (number, value) in self.known.iter().enumerate() {
            if number < self.named.len() || value.len() >= SHORTEST_LEARNED {
                spans.extend(
                    text.match_indices(value.as_str()).map(|(at, found)| at..at + found.len()),
                );
            }
        }
        (!spans.is_empty()).then(|| secrets::replace(text, spans, |value| self.placeholder(value)))
    }

    fn placeholder(&mut self, value: &str) -> String {
        let number = self.known.iter().position(|known| known == value).unwrap_or_else(|| {
            self.known.push(value.to_owned());
            self.known.len() - 1
        });
        // Valid in an address, a name and base64, so the value still parses.
        format!("{REDACTED}-{}", number + 1)
    }
}

/// One walk over an event.
struct RedactionPass<'a> {
    redactor: &'a mut Redactor,
    /// Also redact field names and numbers.
    everywhere: bool,
    paths: Vec<String>,
}

impl RedactionPass<'_> {
    fn visit(&mut self, value: &mut Value, path: &str, secret: bool) {
        match value {
            Value::String(text) => {
                if let Some(masked) = self.redactor.mask(text, secret) {
                    *text = masked;
                    self.paths.push(path.to_owned());
                }
            }
            Value::Number(number) if self.everywhere => {
                if let Some(masked) = self.redactor.mask(&number.to_string(), secret) {
                    *value = Value::String(masked);
                    self.paths.push(path.to_owned());
                }
            }
            Value::Array(items) => {
                let mut before = String::new();
                for (i, item) in items.iter_mut().enumerate() {
                    let word = item.as_str().unwrap_or_default().to_owned();
                    self.visit(
                        item,
                        &format!("{path}[{i}]"),
                        secret || find::is_secret_argument(&before, &word),
                    );
                    before = word;
                }
            }
            Value::Object(fields) => {
                for (name, mut field) in std::mem::take(fields) {
                    let masked =
                        if self.everywhere { self.redactor.mask(&name, false) } else { None };
                    let shown = masked.as_ref().unwrap_or(&name);
                    let below =
                        if path.is_empty() { shown.clone() } else { format!("{path}.{shown}") };
                    self.visit(&mut field, &below, patterns::is_secret_field(&name));
                    if masked.is_some() {
                        self.paths.push(below);
                    }
                    fields.insert(masked.unwrap_or(name), field);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

fn is_event(text: &str) -> bool {
    serde_json::from_str::<Event>(text).is_ok()
}

/// JSON-escapes text, without the quotes.
fn as_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}
