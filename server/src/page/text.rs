//! Prepares recorded text for a reader. It is redacted already, and maud escapes its markup.

use windlass_runner::local_time;
use windlass_runner::report::printable::{LONGEST, visible};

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

pub(super) fn shorten(text: &str, limit: usize) -> String {
    let too_long = (text.len() > limit).then(|| text.char_indices().nth(limit));
    match too_long.flatten() {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
