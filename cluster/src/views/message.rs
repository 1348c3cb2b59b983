//! Shortens the messages that other programs write into an object's status.
//!
//! Such a message can have a megabyte, and most of them end up in a finding, and so in the journal,
//! a gate and `status`. The views therefore cut a message as they read it, and no user of a view has
//! to remember that. A condition also keeps the original, for code that parses it.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};

const MOST_LINES: usize = 6;
const MOST_BYTES: usize = 1000;

/// The first lines of a message. It says so if there were more.
pub fn excerpt(message: &str) -> Cow<'_, str> {
    let mut end = message.len().min(MOST_BYTES);
    while !message.is_char_boundary(end) {
        end -= 1;
    }
    if let Some((at, _)) = message[..end].match_indices('\n').nth(MOST_LINES - 1) {
        end = at;
    }
    let (kept, rest) = message.split_at(end);
    if rest.trim().is_empty() && message.len() <= MOST_BYTES {
        return Cow::Borrowed(message);
    }
    Cow::Owned(format!("{} [and {} more bytes]", kept.trim_end(), rest.len()))
}

/// Reads a message's excerpt, and `null` as no message.
pub(crate) fn short_message<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<String, D::Error> {
    optional_short_message(deserializer).map(Option::unwrap_or_default)
}

pub(crate) fn optional_short_message<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let message = Option::<String>::deserialize(deserializer)?;
    Ok(message.map(|it| excerpt(&it).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_message_is_cut_and_says_so() {
        let six = "a\nb\nc\nd\ne\nf";
        for (message, expected) in [
            (format!("{six}\n"), format!("{six}\n")),
            (format!("{six}\ng"), format!("{six} [and 2 more bytes]")),
            ("€".repeat(400), "€".repeat(333) + " [and 201 more bytes]"),
        ] {
            assert_eq!(excerpt(&message), expected);
        }
    }
}
