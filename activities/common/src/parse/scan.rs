//! Prefix scanners: each consumes what it recognizes and returns the rest.

/// Parses up to `most` leading digits; `None` if there are none or too many.
pub(super) fn digits(text: &str, most: usize) -> Option<(u32, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    (1..=most).contains(&end).then(|| Some((digits.parse().ok()?, rest)))?
}

/// The leading letters, lowercased, and the rest.
pub fn word(text: &str) -> (String, &str) {
    let (letters, rest) =
        text.split_at(text.find(|c: char| !c.is_alphabetic()).unwrap_or(text.len()));
    (letters.to_lowercase(), rest)
}

/// Strips one of these leading words.
pub fn after_word<'a>(text: &'a str, words: &[&str]) -> Option<&'a str> {
    let (first, rest) = word(text);
    words.contains(&first.as_str()).then(|| rest.trim_start())
}
