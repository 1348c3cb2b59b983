//! Commands that people copy into a shell.

use std::fmt::Display;

/// Quotes a word for a POSIX shell, only if needed.
pub fn quote(word: impl Display) -> String {
    let word = word.to_string();
    let is_plain = !word.is_empty()
        && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_=./:,@%+".contains(c));
    if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Joins words into a quoted command line.
pub fn join(words: impl IntoIterator<Item = impl Display>) -> String {
    words.into_iter().map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_words_round_trip_through_a_shell() {
        let words =
            ["plain.json", "a b", "it's", "$(id)", "`id`", "a;id", "*", "~", "", "a\nb", "\\", "#"];
        let script = format!("printf '%s|' {}", join(words));
        let printed =
            std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), words.join("|") + "|");
        assert_eq!(join(["--canary", "canary=10%"]), "--canary canary=10%");
    }
}
