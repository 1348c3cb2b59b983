//! Finds secrets both by their shape and by their value.

use std::ops::Range;

use super::known;
use super::patterns::by_shape;

/// The spans of secrets in a text; they may overlap.
pub(crate) fn spans(text: &str) -> Vec<Range<usize>> {
    let mut spans = by_shape(text);
    spans.extend(known::distinct(text));
    spans
}

/// Whether an argument of a command is a secret because of the option before it, or is
/// `-pPASSWORD`.
pub(crate) fn is_secret_argument(before: &str, argument: &str) -> bool {
    let is_value = || {
        spans(&format!(" {before} {argument}")).iter().any(|place| place.start > before.len() + 1)
    };
    (before.starts_with('-') && is_value()) || (argument.starts_with("-p") && argument.len() >= 8)
}
