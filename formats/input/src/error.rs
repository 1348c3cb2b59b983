//! Why an input is refused.

use std::path::Path;
use std::{fmt, io};

use crate::spelling::close_to;

/// Characters of the input that a message quotes at most.
const QUOTED: usize = 60;

/// A fault and its remedy. It displays as `line 3: FAULT`, and converts to a `String` that ends in
/// `; ADVICE`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InputError {
    pub line: Option<u64>,
    pub fault: String,
    pub advice: String,
}

impl InputError {
    pub fn new(fault: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { line: None, fault: fault.into(), advice: advice.into() }
    }

    #[must_use]
    pub fn at(self, line: u64) -> Self {
        Self { line: Some(line), ..self }
    }

    /// For a text that follows so many lines of its file.
    #[must_use]
    pub fn below(self, lines: u64) -> Self {
        let line = lines + self.line.unwrap_or(1);
        self.at(line)
    }

    /// `FILE line 3: FAULT`, or `FILE: FAULT`.
    pub fn of_file(&self, path: &Path) -> String {
        let colon = if self.line.is_some() { "" } else { ":" };
        format!("{}{colon} {self}", path.display())
    }

    /// The refusal in a failed read, unless the system caused the failure.
    pub fn inside(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    pub(crate) fn empty() -> Self {
        Self::new("it is empty", "write something into it, or leave it out")
    }

    pub(crate) fn too_deep() -> Self {
        Self::new("it is nested too deeply", "check that this is the file you meant")
    }

    pub(crate) fn second_document() -> Self {
        Self::new("a second document begins here", "keep one, or make two files")
    }

    pub(crate) fn missing(field: &str) -> Self {
        Self::new(format!("`{field}` is missing"), "add it")
    }

    pub(crate) fn twice(field: &str) -> Self {
        Self::new(format!("{field} is there twice"), "keep one of them")
    }

    pub(crate) fn unknown_field(field: &str, known: &[&str]) -> Self {
        let field = quoted(field);
        Self::new(format!("there is no field `{field}` here"), instead(&field, known))
    }

    pub(crate) fn unknown_value(value: &str, known: &[&str]) -> Self {
        let value = quoted(value);
        Self::new(format!("\"{value}\" is not known here"), instead(&value, known))
    }
}

/// Suggests the closest known name, or all if none is close.
fn instead(name: &str, known: &[&str]) -> String {
    match close_to(name, known.iter().copied()).first() {
        Some(close) => format!("did you mean `{close}`?"),
        None => format!("known are {}", known.join(", ")),
    }
}

/// A piece of the input for a message: short, and without control characters.
pub(crate) fn quoted(text: &str) -> String {
    let mut letters = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let shown: String = letters.by_ref().take(QUOTED).collect();
    shown + letters.next().map_or("", |_| "…")
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.fault),
            None => f.write_str(&self.fault),
        }
    }
}

impl std::error::Error for InputError {}

impl From<InputError> for String {
    fn from(error: InputError) -> Self {
        format!("{error}; {}", error.advice)
    }
}

impl From<InputError> for io::Error {
    fn from(error: InputError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

impl From<io::Error> for InputError {
    fn from(error: io::Error) -> Self {
        Self::inside(&error)
            .cloned()
            .unwrap_or_else(|| Self::new(error.to_string(), "check the path"))
    }
}
