//! The secrets that this process has read, which are found by their value.

use std::collections::VecDeque;
use std::ops::Range;

use parking_lot::RwLock;

use super::patterns;

/// A shorter value is a word of too many texts.
const SHORTEST: usize = 4;

/// From this length, a value that no name could be is a secret wherever it occurs.
const SHORTEST_DISTINCT: usize = 8;

/// From this length, any value is.
const ALWAYS_DISTINCT: usize = 20;

/// Tokens are rotated, and a server runs for months. The one that was read longest ago goes first.
const MOST: usize = 4096;

/// What joins the words of a name, a version or a path.
const JOINERS: [char; 4] = ['-', '_', '.', '/'];

static KNOWN: RwLock<VecDeque<KnownSecret>> = RwLock::new(VecDeque::new());

struct KnownSecret {
    value: String,
    /// Whether it can't occur in a text by chance.
    is_distinct: bool,
}

/// Has a password or token removed by its value, for as long as this process runs.
///
/// A password such as `openshift` also occurs in names that a workflow acts on. So
/// [`scrub`](super::scrub) removes only a value of 20 bytes or more, or one of 8 or more that is
/// neither a word nor a lower-case name. [`scrub_output`](super::scrub_output) also removes the
/// others, from 4 bytes, where they stand alone.
pub fn remember(value: &str) {
    let value = value.trim();
    add(value, is_distinct(value));
}

/// Like [`remember`], for a value that may be no secret, but a name that a workflow acts on. Only
/// [`scrub_output`](super::scrub_output) removes it.
pub fn remember_for_output(value: &str) {
    add(value.trim(), false);
}

/// Like [`remember`], for an address that is a secret. Its parts may name a cluster or a node, so
/// only [`scrub_output`](super::scrub_output) removes it, and the long parts of its path and query.
pub fn remember_address(url: &str) {
    let url = url.trim();
    add(url, false);
    let path = url.splitn(4, '/').nth(3).unwrap_or_default();
    for part in path.split(['/', '?', '&', '=']) {
        if part.len() >= SHORTEST_DISTINCT && is_distinct(part) {
            add(part, false);
        }
    }
}

fn add(value: &str, is_distinct: bool) {
    let is_whole = |span: &Range<usize>| span.len() == value.len();
    if value.len() < SHORTEST || patterns::by_shape(value).iter().any(is_whole) {
        return;
    }
    let mut known = KNOWN.write();
    let earlier = known.iter().position(|secret| secret.value == value);
    let earlier = earlier.and_then(|at| known.remove(at));
    if known.len() >= MOST {
        known.pop_front();
    }
    known.push_back(KnownSecret {
        value: value.to_owned(),
        is_distinct: is_distinct || earlier.is_some_and(|secret| secret.is_distinct),
    });
}

fn is_distinct(value: &str) -> bool {
    let is_in_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || JOINERS.contains(&c);
    let is_word = value.chars().all(|c| c.is_ascii_alphabetic() || c == ' ');
    let is_ordinary = is_word || value.chars().all(is_in_name);
    value.len() >= ALWAYS_DISTINCT || (value.len() >= SHORTEST_DISTINCT && !is_ordinary)
}

/// The spans of the values that can't occur by chance.
pub(super) fn distinct(text: &str) -> Vec<Range<usize>> {
    spans(text, true)
}

/// The spans of the other values, where they are not part of a longer name.
pub(super) fn ordinary(text: &str) -> Vec<Range<usize>> {
    let mut found = spans(text, false);
    found.retain(|span| {
        span.len() >= ALWAYS_DISTINCT
            || !(goes_on(text[..span.start].chars().rev()) || goes_on(text[span.end..].chars()))
    });
    found
}

fn spans(text: &str, is_distinct: bool) -> Vec<Range<usize>> {
    let known = KNOWN.read();
    let mut found = Vec::new();
    for secret in known.iter() {
        if secret.is_distinct == is_distinct && text.contains(&secret.value) {
            let matches = text.match_indices(&secret.value);
            found.extend(matches.map(|(at, value)| at..at + value.len()));
        }
    }
    found
}

/// Whether the characters beside a match continue a name.
fn goes_on(mut beside: impl Iterator<Item = char>) -> bool {
    match beside.next() {
        Some(next) if JOINERS.contains(&next) => beside.next().is_some_and(char::is_alphanumeric),
        Some(next) => next.is_alphanumeric(),
        None => false,
    }
}
