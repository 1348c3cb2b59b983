//! Parses JSON.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::quoted;
use crate::limits::{COLLECTION, Origin};
use crate::pasted::{NO_BREAK, fence, no_break_space, tab};
use crate::{InputError, Limit};

impl Limit {
    pub fn json<'a, T: Deserialize<'a>>(self, text: &'a str) -> Result<T, InputError> {
        self.count_json(text)?;
        serde_json::from_str(text).map_err(|error| self.json_fault(text, &error))
    }

    /// Parses documents that follow each other.
    pub fn json_documents<T: DeserializeOwned>(self, text: &str) -> Result<Vec<T>, InputError> {
        self.count_json(text)?;
        let documents = serde_json::Deserializer::from_str(text).into_iter();
        let documents: Result<_, _> = documents.collect();
        documents.map_err(|error| self.json_fault(text, &error))
    }

    fn count_json(self, text: &str) -> Result<(), InputError> {
        if !self.may_have_too_many_values(text) {
            return Ok(());
        }
        let mut scanner = JsonScanner::default();
        for mut piece in text.as_bytes().chunks(1 << 16) {
            while let Some(end) = scanner.scan(piece) {
                piece = &piece[end..];
            }
            self.check_string(scanner.longest.max(scanner.length))?;
            if scanner.values > self.values {
                return Err(self.too_many_values());
            }
        }
        Ok(())
    }

    fn json_fault(self, text: &str, error: &serde_json::Error) -> InputError {
        if text.trim().is_empty() {
            return InputError::empty();
        }
        let number = error.line().max(1);
        let line = text.lines().nth(number - 1).unwrap_or_default();
        // The parser tells its errors apart only in their text.
        let said = error.to_string();
        let fault = if error.is_eof() {
            InputError::new("it is cut off", "copy or write it again")
        } else if error.is_data() {
            self.data_fault(&said)
        } else {
            let rest = line.get(error.column().saturating_sub(1)..);
            syntax_fault(&said, line, rest.unwrap_or_default())
        };
        fault.at(number as u64)
    }

    fn data_fault(self, said: &str) -> InputError {
        let names: Vec<&str> = said.split('`').skip(1).step_by(2).take(100).collect();
        let may_quote = self.origin != Origin::Secret;
        match (said.split(" `").next().unwrap_or_default(), &names[..]) {
            ("missing field", [field]) => InputError::missing(field),
            ("duplicate field", [field]) => InputError::twice(&format!("`{}`", quoted(field))),
            ("unknown field", [field, known @ ..]) if may_quote => {
                InputError::unknown_field(field, known)
            }
            ("unknown variant", [value, known @ ..]) if may_quote => {
                InputError::unknown_value(value, known)
            }
            _ => InputError::new("a value is not of the kind that belongs here", "correct it"),
        }
    }
}

/// `rest` is the line from the fault on.
fn syntax_fault(said: &str, line: &str, rest: &str) -> InputError {
    let is_trailing = said.starts_with("trailing characters");
    if said.starts_with("recursion limit") {
        InputError::too_deep()
    } else if rest.starts_with("```") {
        fence()
    } else if rest.starts_with(NO_BREAK) {
        no_break_space()
    } else if rest.starts_with('\t') {
        tab(line.trim_start())
    } else if is_trailing && ["{", "[", "---", "HTTP/"].iter().any(|it| rest.starts_with(it)) {
        InputError::second_document()
    } else {
        InputError::new("this is not JSON", "check the quotes, the commas and the brackets")
    }
}

/// Counts values and finds the ends of documents, without checking the syntax.
#[derive(Default)]
pub(crate) struct JsonScanner {
    values: usize,
    depth: usize,
    /// Bytes of the current string, and of the longest.
    length: usize,
    longest: usize,
    after: JsonPlace,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum JsonPlace {
    #[default]
    Value,
    OpeningBracket,
    OpeningQuote,
    Backslash,
}

impl JsonScanner {
    /// Continues the text. If a document ends in these bytes, it stops and returns where.
    pub(crate) fn scan(&mut self, bytes: &[u8]) -> Option<usize> {
        for (index, &byte) in bytes.iter().enumerate() {
            self.after = match (self.after, byte) {
                (JsonPlace::OpeningQuote, b'"') => {
                    self.longest = self.longest.max(std::mem::take(&mut self.length));
                    JsonPlace::Value
                }
                (JsonPlace::OpeningQuote, b'\\') => JsonPlace::Backslash,
                (JsonPlace::OpeningQuote | JsonPlace::Backslash, _) => {
                    self.length += 1;
                    JsonPlace::OpeningQuote
                }
                (same, b' ' | b'\n' | b'\r' | b'\t') => same,
                (_, b'}' | b']') => {
                    self.depth = self.depth.saturating_sub(1);
                    if self.depth == 0 {
                        self.after = JsonPlace::Value;
                        return Some(index + 1);
                    }
                    JsonPlace::Value
                }
                (_, _) => self.count(byte),
            };
        }
        None
    }

    /// A value follows an opening bracket, a comma or a colon, or is a document.
    fn count(&mut self, byte: u8) -> JsonPlace {
        if self.after == JsonPlace::OpeningBracket {
            self.values += COLLECTION;
        } else if self.depth == 0 || matches!(byte, b',' | b':') {
            self.values += 1;
        }
        match byte {
            b'{' | b'[' => {
                self.depth += 1;
                JsonPlace::OpeningBracket
            }
            b'"' => JsonPlace::OpeningQuote,
            _ => JsonPlace::Value,
        }
    }
}
