//! Keeps the alphabetical order of names, by which workflows take pools and revert changes.
//!
//! A word's place in the alphabet is a hint at its first letter. So only the words that decide
//! between two names of one kind keep their place.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::strings::strings_in;
use super::words::Splitter;

/// The fields that workflows sort by.
const SORTED: [&str; 8] = ["name", "key", "pool", "pools", "node", "nodes", "namespace", "id"];

/// The private words whose order matters, in order, each with a prefix that sorts like it.
pub(super) fn prefixes<'a>(events: &'a [Value], splitter: &Splitter) -> Vec<(&'a str, String)> {
    let deciding = deciding_words(events, splitter);
    let public: BTreeSet<&str> =
        deciding.iter().filter(|(_, is_private)| !**is_private).map(|(word, _)| *word).collect();
    let mut found = Vec::new();
    for (word, is_private) in deciding {
        if is_private {
            let before = public.iter().copied().rfind(|other| *other < word);
            let after = public.iter().copied().find(|other| *other > word);
            found.push((word, between(before.unwrap_or(""), after.unwrap_or("~"))));
        }
    }
    found
}

/// The names in each sorted field, and the keys of each object.
fn groups(events: &[Value]) -> BTreeSet<BTreeSet<&str>> {
    let mut by_field: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    for string in strings_in(events) {
        if SORTED.contains(&string.field) && !string.text.contains(' ') {
            let names = by_field.entry((string.parent, string.field)).or_default();
            names.insert(string.text);
        }
    }
    let mut groups: BTreeSet<BTreeSet<&str>> = by_field.into_values().collect();
    let mut unvisited: Vec<&Value> = events.iter().collect();
    while let Some(value) = unvisited.pop() {
        unvisited.extend(value.as_array().into_iter().flatten());
        if let Some(fields) = value.as_object() {
            groups.insert(fields.keys().map(String::as_str).collect());
            unvisited.extend(fields.values());
        }
    }
    groups
}

/// The first words in which neighbouring names differ, and whether each is private.
fn deciding_words<'a>(events: &'a [Value], splitter: &Splitter) -> BTreeMap<&'a str, bool> {
    let words_of = |name: &'a str| {
        let words = splitter.split(name).into_iter();
        words.map(move |(place, is_private)| (&name[place], is_private))
    };
    let mut deciding = BTreeMap::new();
    for names in groups(events) {
        for (&one, &next) in names.iter().zip(names.iter().skip(1)) {
            let mut pairs = words_of(one).zip(words_of(next));
            if let Some((left, right)) = pairs.find(|(left, right)| left != right)
                && (left.1 || right.1)
            {
                deciding.extend([left, right]);
            }
        }
    }
    deciding
}

/// A prefix with which `x0001` sorts between two public words. It depends only on them.
fn between(before: &str, after: &str) -> String {
    let short = std::iter::once(String::new()).chain(('a'..='z').map(String::from));
    short
        .chain([before.to_owned()])
        .find(|it| before < format!("{it}x0").as_str() && format!("{it}y").as_str() < after)
        .unwrap_or_else(|| format!("{before}0"))
}
