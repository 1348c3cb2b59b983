//! Parses YAML.

mod fault;

use std::borrow::Cow;

use serde::de::DeserializeOwned;
use serde_saphyr::granit_parser::{self, Event, Parser};
use serde_saphyr::{DuplicateKeyPolicy, Options};

use crate::limits::{COLLECTION, Origin};
use crate::pasted::{NO_BREAK, has_misplaced_space, no_break_space};
use crate::{InputError, Limit, refuse_fence, with_plain_spaces};

/// The text that aliases may add.
const ALIAS_BYTES: usize = 16 << 20;

impl Limit {
    /// Parses a text with one document.
    pub fn yaml<T: DeserializeOwned>(self, text: &str) -> Result<T, InputError> {
        let text = self.prepared(text)?;
        serde_saphyr::from_str_with_options(&text, self.options(&text))
            .map_err(|error| self.yaml_fault(&text, &error))
    }

    /// Parses each document that is not empty.
    pub fn yaml_documents<T: DeserializeOwned>(self, text: &str) -> Result<Vec<T>, InputError> {
        self.yaml_documents_with(text, DuplicateKeyPolicy::Error)
    }

    /// The same, where the last of two equal keys counts, as in kubectl.
    pub fn lenient_yaml_documents<T: DeserializeOwned>(
        self,
        text: &str,
    ) -> Result<Vec<T>, InputError> {
        self.yaml_documents_with(text, DuplicateKeyPolicy::LastWins)
    }

    fn yaml_documents_with<T: DeserializeOwned>(
        self,
        text: &str,
        duplicate_keys: DuplicateKeyPolicy,
    ) -> Result<Vec<T>, InputError> {
        let text = self.prepared(text)?;
        let mut options = self.options(&text);
        options.duplicate_keys = duplicate_keys;
        serde_saphyr::from_multiple_with_options(&text, options)
            .map_err(|error| self.yaml_fault(&text, &error))
    }

    /// Deals with what the parser would misread, or could not hold.
    fn prepared(self, text: &str) -> Result<Cow<'_, str>, InputError> {
        refuse_fence(text)?;
        // A last separator starts no document.
        let body = text.trim_end().strip_suffix("---");
        let mut text = Cow::from(body.filter(|it| it.ends_with('\n')).unwrap_or(text));
        if text.contains(NO_BREAK) {
            if self.origin == Origin::Typed {
                text = with_plain_spaces(&text).into();
            }
            let may_be_prose = |line: &str| self.origin != Origin::Secret && line.starts_with(' ');
            let is_wrong = |line: &str| !may_be_prose(line) && has_misplaced_space(line);
            if let Some((line, _)) = (1..).zip(text.lines()).find(|(_, it)| is_wrong(it)) {
                return Err(no_break_space().at(line));
            }
        }
        if self.may_have_too_many_values(&text) {
            self.count_yaml(&text)?;
        }
        Ok(text)
    }

    /// It stops at a fault in the syntax, which parsing reports.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events are no values")]
    fn count_yaml(self, text: &str) -> Result<(), InputError> {
        let mut options = granit_parser::Options::default();
        options.emit_comments = false;
        let mut values = 0;
        // For each open collection: whether it is a mapping, and its keys and values so far.
        let mut open: Vec<(bool, usize)> = Vec::new();
        for (event, span) in Parser::new_from_str_with_options(text, options).map_while(Result::ok)
        {
            let opens = match event {
                Event::Scalar(value, ..) => self.check_string(value.len()).map(|()| None)?,
                Event::Alias(..) => None,
                Event::MappingStart(..) => Some(true),
                Event::SequenceStart(..) => Some(false),
                Event::MappingEnd | Event::SequenceEnd => {
                    open.pop();
                    continue;
                }
                _ => continue,
            };
            values += 1;
            if let Some((is_mapping, entries)) = open.last_mut() {
                // The parser would keep all its events.
                if opens.is_some() && *is_mapping && entries.is_multiple_of(2) {
                    let fault = InputError::new("a key must be one text", "put it in quotes");
                    return Err(fault.at(span.start.line() as u64));
                }
                values += if *entries == 0 { COLLECTION - 1 } else { 0 };
                *entries += 1;
            }
            open.extend(opens.map(|is_mapping| (is_mapping, 0)));
            if values > self.values {
                return Err(self.too_many_values());
            }
        }
        Ok(())
    }

    /// What is written out has been counted, so this budget is for what aliases add.
    fn options(self, text: &str) -> Options {
        let mut options = Options::default();
        options.with_snippet = false;
        options.emit_comments = false;
        if let Some(budget) = &mut options.budget {
            budget.max_nodes = self.values;
            budget.max_documents = self.values;
            budget.max_events = 4 * self.values;
            budget.max_total_scalar_bytes = 2 * text.len() + ALIAS_BYTES;
            if self.origin == Origin::Generated {
                budget.max_aliases = 0;
                budget.max_anchors = 0;
                budget.max_merge_keys = 0;
            }
        }
        options
    }
}
