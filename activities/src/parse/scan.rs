//! Reading a text from its beginning on: each function takes what it knows and gives back the rest.

/// The digits at the beginning, at most so many, and the rest; none if there is no digit, or one more.
pub(super) fn digits(text: &str, most: usize) -> Option<(u32, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    (1..=most).contains(&end).then(|| Some((digits.parse().ok()?, rest)))?
}

/// The letters at the beginning, in small ones, and the rest.
pub(crate) fn word(text: &str) -> (String, &str) {
    let (letters, rest) = text.split_at(text.find(|c: char| !c.is_alphabetic()).unwrap_or(text.len()));
    (letters.to_lowercase(), rest)
}

/// The rest of a text that begins with one of these words.
pub(crate) fn after_word<'a>(text: &'a str, words: &[&str]) -> Option<&'a str> {
    let (first, rest) = word(text);
    words.contains(&first.as_str()).then(|| rest.trim_start())
}
