//! Upgrades events from earlier journal formats on read: docs/dev/journal.md, "Compatibility".

use std::borrow::Cow;

use serde_json::Value;

use super::JournalFormat;

/// Converts an event to the next format; `Err` explains why it is invalid.
///
/// Pure and one-to-one, because sequence numbers and hashes are per record.
type Upcaster = fn(&mut Value) -> Result<(), String>;

impl JournalFormat {
    /// The oldest readable format. This crate's tests use a fictional one, to write and read an old
    /// journal.
    pub(crate) const OLDEST: Self = Self(if cfg!(test) { 0 } else { 1 });
}

/// The number of older formats.
const OLDER: usize = (JournalFormat::CURRENT.0 - JournalFormat::OLDEST.0) as usize;

/// One step per older format, oldest first. A missing step fails to compile.
const STEPS: [Upcaster; OLDER] = [
    #[cfg(test)]
    tests::from_format_0,
];

/// Upgrades an event's text to the current format, if needed.
pub(super) fn upcast(text: &str, format: JournalFormat) -> Result<Cow<'_, str>, String> {
    upcast_with(&STEPS, text, format.0.saturating_sub(JournalFormat::OLDEST.0) as usize)
}

/// Applies all steps after the first `passed`.
fn upcast_with<'a>(
    steps: &[Upcaster],
    text: &'a str,
    passed: usize,
) -> Result<Cow<'a, str>, String> {
    let Some(steps @ [_, ..]) = steps.get(passed..) else {
        return Ok(Cow::Borrowed(text));
    };
    let mut event = serde_json::from_str(text).map_err(|error| error.to_string())?;
    for step in steps {
        step(&mut event)?;
    }
    Ok(Cow::Owned(event.to_string()))
}

#[cfg(test)]
mod tests;
