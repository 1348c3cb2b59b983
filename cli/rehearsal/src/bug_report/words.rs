//! Splits text into words, and knows which of them are public.
//!
//! Workflows join names with punctuation, as in `release-pool-NAME`. If each word is replaced on
//! its own, the joined name matches its replaced parts, and so the history still replays.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;
use windlass_workflows::PUBLIC_WORDS;

static PUBLIC: LazyLock<HashSet<&str>> = LazyLock::new(|| PUBLIC_WORDS.lines().collect());

/// Everything outside ASCII counts as a letter, except the signs that windlass writes.
static WORD: LazyLock<Regex> = LazyLock::new(|| {
    let parts = r"(?x)
        ~[01]                                         # an escape in a JSON pointer
        | (?: HEX{8} (?:-HEX{4}){3} -HEX{12}
            | DIGIT{4}-DIGIT{2}-DIGIT{2} [T\x20] DIGIT{2}:DIGIT{2} (?: :DIGIT{2} (?:\.DIGIT+)? )?
            | (?:HEX{1,4}:){5,} HEX{1,4} (?: ::HEX{0,4} )?  # IPv6 or MAC
            | GROUPS? :: GROUPS (?:\.DIGIT{1,3})*
            | GROUPS ::
            | [A-Za-z]* DIGIT{1,3} (?: (?:\.DIGIT{1,3}){3} | (?:[-_]DIGIT{1,3}){3} )
            | (?:DIGIT{2,4}[-\x20]){2,} DIGIT{4}      # a long number in groups
            | LETTER
        ) LETTER*";
    pattern(
        &parts
            .replace("GROUPS", "(?:HEX{1,4}(?::HEX{1,4})*)")
            .replace("HEX", "[0-9a-fA-F]")
            .replace("DIGIT", "[0-9]")
            .replace("LETTER", r"[A-Za-z0-9[^\x00-\x7f→…×–]]"),
    )
});

/// Single letters, small numbers, times, durations, sizes and the addresses of no host.
static HARMLESS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)^(?: ~[01] | [A-Za-z] | [0-9]{1,4} | [0-9-]{10}[T\x20][0-9:.]+Z?
            | (?:[0-9]{1,6}(?:ms|min|[smhdwkMG])){1,3} | [0-9]{1,12}[KMGT]i
            | 0\.0\.0\.0 | 127\.0\.0\.1 )$",
    )
});

pub(super) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

pub(super) fn is_public(word: &str) -> bool {
    PUBLIC.contains(word.to_ascii_lowercase().as_str()) || HARMLESS.is_match(word)
}

/// Whether windlass has this in a name of its own, like `control-plane` in `await-control-plane`.
pub(super) fn is_in_public_name(part: &str) -> bool {
    PUBLIC_WORDS.contains(part)
}

pub(super) fn plain_words(text: &str) -> impl Iterator<Item = &str> {
    WORD.find_iter(text).map(|word| word.as_str())
}

/// From the first word to the last.
pub(super) fn trimmed(text: &str) -> &str {
    match (WORD.find(text), WORD.find_iter(text).last()) {
        (Some(first), Some(last)) => &text[first.start()..last.end()],
        _ => "",
    }
}

/// Splits the texts of one report. A phrase counts as one private word.
#[derive(Default)]
pub(super) struct Splitter {
    /// By their first word.
    phrases: HashMap<String, BTreeSet<String>>,
}

impl Splitter {
    pub(super) fn add_phrase(&mut self, text: &str) {
        if let Some(first) = plain_words(text).next() {
            let alike = self.phrases.entry(first.to_owned()).or_default();
            alike.insert(trimmed(text).to_owned());
        }
    }

    /// Each word's place, and whether it is private.
    pub(super) fn split(&self, text: &str) -> Vec<(Range<usize>, bool)> {
        let plain: Vec<Range<usize>> = WORD.find_iter(text).map(|word| word.range()).collect();
        let mut words = Vec::new();
        let mut done = 0;
        for word in &plain {
            if word.start < done {
                continue;
            }
            let first = &text[word.clone()];
            let phrases = self.phrases.get(first).into_iter().flatten();
            let phrase_end = phrases
                .filter(|phrase| text[word.start..].starts_with(phrase.as_str()))
                .map(|phrase| word.start + phrase.len())
                .filter(|end| plain.binary_search_by_key(end, |it| it.end).is_ok())
                .max();
            done = phrase_end.unwrap_or(word.end);
            words.push((word.start..done, phrase_end.is_some() || !is_public(first)));
        }
        words
    }
}
