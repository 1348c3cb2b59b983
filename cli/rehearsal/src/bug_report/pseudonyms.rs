//! Gives each private word a pseudonym of the same form.
//!
//! Pseudonyms are counted, not computed from the words, so a guess can't be checked against them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use windlass_activities::windows::Zone;
use windlass_engine::RunId;

use super::order::prefixes;
use super::phrases::{personal_fields, phrases};
use super::strings::FieldText;
use super::words::{Splitter, pattern, trimmed};

/// A UUID, a digest or a long number. A digest of a name would confirm a guess.
static ID: LazyLock<Regex> =
    LazyLock::new(|| pattern("^[0-9a-fA-F]{8}(?:[0-9a-fA-F]*|-[0-9a-fA-F-]{27})$"));

/// Digits of an id as workflows shorten it, and the least of one that they shorten.
const SHORT_ID: usize = 8;
const FULL_ID: usize = 32;

/// As long as a short id.
const FIRST_ID: usize = 90_000_000;
/// Above the numbers that stay, and valid as a port.
const FIRST_NUMBER: usize = 10_000;

/// These may hold a plain number of bytes, which a rehearsal needs to place pods.
const SIZES: [&str; 2] = ["memory", "ephemeral-storage"];

#[derive(Default)]
pub(super) struct Pseudonyms {
    splitter: Splitter,
    by_word: BTreeMap<String, String>,
    numbered: usize,
}

impl Pseudonyms {
    /// `strings` are those of the whole report; `named` are private whatever their words.
    pub(super) fn of<'a>(events: &'a [Value], strings: &[FieldText<'a>], named: &[String]) -> Self {
        let mut all = Self::default();
        for phrase in phrases(events, strings) {
            all.splitter.add_phrase(phrase);
        }
        all.keep_time_zones(strings);
        for text in named {
            all.splitter.add_phrase(text);
            all.splitter.add_phrase(&text.to_lowercase());
            all.by_word.remove(text);
        }
        let mut private = Vec::new();
        for string in strings {
            for (place, is_private) in all.splitter.split(string.text) {
                if is_private {
                    private.push(&string.text[place]);
                }
            }
        }
        all.add_ids(&private.iter().copied().collect());
        all.add_addresses(&private);
        for (word, prefix) in prefixes(events, &all.splitter) {
            all.add_word(word, &prefix);
        }
        let personal = events.iter().flat_map(personal_fields);
        for word in personal.map(|(_, text)| trimmed(text)).chain(private) {
            all.add_word(word, "");
        }
        all
    }

    /// A replay computes the windows from the zone.
    fn keep_time_zones(&mut self, strings: &[FieldText<'_>]) {
        for &FieldText { field, text, .. } in strings {
            if field == "zone" && Zone::named(text).is_some() {
                self.splitter.add_phrase(text);
                self.by_word.insert(text.to_owned(), text.to_owned());
            }
        }
    }

    /// Ids keep their order and length, and a short one remains the start or end of the full one.
    fn add_ids(&mut self, sorted: &BTreeSet<&str>) {
        let mut id = FIRST_ID;
        let mut number = FIRST_NUMBER;
        let mut previous: Option<&str> = None;
        for &word in sorted {
            let pseudonym = if ID.is_match(word) {
                if previous.replace(word).is_none_or(|it| !word.starts_with(it)) {
                    id += 1;
                }
                if word.contains('-') {
                    format!("{id}-0000-4000-8000-0000{id}")
                } else if word.len() >= FULL_ID {
                    format!("{id:0<width$}{id}", width = word.len() - SHORT_ID)
                } else {
                    format!("{id:0<width$}", width = word.len())
                }
            } else if is_number(word) {
                number += 1;
                number.to_string()
            } else {
                continue;
            };
            if word.len() >= FULL_ID && sorted.contains(&word[word.len() - SHORT_ID..]) {
                let end = word[word.len() - SHORT_ID..].to_owned();
                self.by_word.insert(end, id.to_string());
            }
            self.by_word.entry(word.to_owned()).or_insert(pseudonym);
        }
    }

    /// Addresses keep their order, in ranges that no real host has.
    fn add_addresses(&mut self, words: &[&str]) {
        let sorted: BTreeSet<(IpAddr, &str)> =
            words.iter().filter_map(|word| Some((word.parse().ok()?, *word))).collect();
        for (rank, (address, word)) in (1_u32..).zip(sorted) {
            let pseudonym = match address {
                IpAddr::V4(_) => IpAddr::V4(((240_u32 << 24) + rank).into()),
                IpAddr::V6(_) => IpAddr::V6(((0x2001_0db8_u128 << 96) + u128::from(rank)).into()),
            };
            self.by_word.insert(word.to_owned(), pseudonym.to_string());
        }
    }

    fn add_word(&mut self, word: &str, prefix: &str) {
        if word.is_empty() || self.by_word.contains_key(word) {
            return;
        }
        self.numbered += 1;
        // A registry's host must have a dot.
        let is_domain = word.contains('.') && !word.contains([' ', '/', '@']);
        let suffix = if is_domain { ".example" } else { "" };
        let pseudonym = format!("{prefix}x{:04}{suffix}", self.numbered);
        self.by_word.insert(word.to_owned(), pseudonym);
    }

    /// Sets the pseudonym of a run, also in its short form. Returns whether the report has the run.
    pub(super) fn set_run(&mut self, run: RunId, pseudonym: RunId) -> bool {
        let Some(known) = self.by_word.get_mut(&run.to_string()) else {
            return false;
        };
        *known = pseudonym.to_string();
        self.by_word.insert(format!("{run:#}"), format!("{pseudonym:#}"));
        true
    }

    pub(super) fn text(&self, text: &str) -> String {
        let mut replaced = String::new();
        let mut done = 0;
        for (place, is_private) in self.splitter.split(text) {
            if is_private {
                replaced.push_str(&text[done..place.start]);
                done = place.end;
                replaced.push_str(self.word(&text[place]));
            }
        }
        replaced + &text[done..]
    }

    /// A private word without a pseudonym is left out.
    fn word(&self, word: &str) -> &str {
        self.by_word.get(word).map_or("", String::as_str)
    }

    pub(super) fn value(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.text(text).into(),
            Value::Array(items) => items.iter().map(|item| self.value(item)).collect(),
            Value::Object(fields) => {
                fields.iter().map(|(key, inner)| (self.text(key), self.field(key, inner))).collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
        }
    }

    fn field(&self, key: &str, value: &Value) -> Value {
        if SIZES.contains(&key) && value.as_str().is_some_and(is_number) {
            return value.clone();
        }
        self.value(value)
    }

    /// Like `value`, but a personal field is replaced as a whole, even if it is one public word.
    pub(super) fn event(&self, event: &Value) -> Value {
        let mut replaced = self.value(event);
        for (pointer, text) in personal_fields(event) {
            let words = trimmed(text);
            if let Some(field) = replaced.pointer_mut(&pointer) {
                *field = text.replacen(words, self.word(words), 1).into();
            }
        }
        replaced
    }

    /// What each pseudonym stands for.
    pub(super) fn into_legend(self) -> BTreeMap<String, String> {
        let pairs = self.by_word.into_iter();
        pairs.map(|(word, pseudonym)| (pseudonym, word)).collect()
    }
}

fn is_number(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_digit())
}
