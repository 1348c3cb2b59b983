//! Prepares recorded text for a reader. It is redacted already, and maud escapes its markup.

use maud::{Html, html};
use windlass_history::local_time;
use windlass_history::report::printable::{LONGEST, visible};

/// With local times, and of bounded length.
pub(super) fn shown(text: &str) -> String {
    verbatim(&shorten(&local_time::local_times(text), LONGEST))
}

/// The same on one line of at most `width` characters.
pub(super) fn line(text: &str, width: usize) -> String {
    shorten(&shown(text).replace('\n', " "), width)
}

/// Spells out control and direction characters, and keeps everything else.
pub(super) fn verbatim(text: &str) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\n')) {
        return text.to_owned();
    }
    let line = |line: &str| {
        let letters: Vec<char> = line.chars().collect();
        // `visible` truncates anything longer.
        let pieces = letters.chunks(LONGEST).map(String::from_iter);
        pieces.map(|piece| visible(&piece)).collect::<String>()
    };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// [`verbatim`], with each web address as a link that shows where it leads.
pub(super) fn with_links(text: &str) -> Html {
    let text = verbatim(text);
    html! {
        @for word in text.split_inclusive([' ', '\n']) {
            @match address_in(word) {
                Some((before, address, after)) => {
                    (before)
                    a href=(address) target="_blank" rel="noopener noreferrer" { (address) }
                    (after)
                }
                None => { (word) }
            }
        }
    }
}

/// Splits off the punctuation around an address. One that could be misread stays text.
fn address_in(word: &str) -> Option<(&str, &str, &str)> {
    let rest = word.trim_start_matches(['(', '<', '"', '\'', '`']);
    let address = rest.trim_end_matches(|c| " \n.,;:!?)>\"'`".contains(c));
    let place = address.strip_prefix("https://").or_else(|| address.strip_prefix("http://"))?;
    let host = place.split(['/', '?', '#']).next()?;
    let has_only = |text: &str, marks: &str| {
        text.chars().all(|c| c.is_ascii_alphanumeric() || marks.contains(c))
    };
    let is_plain =
        !host.is_empty() && has_only(host, ".-:") && has_only(place, "-._~:/?#@!$&()*+,;=%");
    is_plain.then(|| (&word[..word.len() - rest.len()], address, &rest[address.len()..]))
}

pub(super) fn shorten(text: &str, limit: usize) -> String {
    let too_long = (text.len() > limit).then(|| text.char_indices().nth(limit));
    match too_long.flatten() {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
