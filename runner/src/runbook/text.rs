//! Keeps foreign text from becoming shell code or Markdown.

use std::fmt::Display;

use windlass_cluster::shell::quote;
use windlass_engine::secrets::scrub;
use windlass_history::report::printable::visible;

/// A line of the script. Each `{}` becomes one [`word`].
macro_rules! sh {
    ($line:literal) => {
        String::from($line)
    };
    ($line:literal $(, $word:expr)+ $(,)?) => {
        format!($line $(, $crate::runbook::text::word(&$word))+)
    };
}
pub(super) use sh;

/// One word for bash, on one line, so that it can't end its block either.
pub(super) fn word(text: impl Display) -> String {
    let text = text.to_string();
    if text.chars().all(|it| it == ' ' || it.is_ascii_graphic()) {
        return quote(text);
    }
    format!("$'{}'", text.as_bytes().escape_ascii())
}

/// One line for a person, without secrets or control characters.
pub(super) fn shown(text: &str) -> String {
    visible(&scrub(text).replace('\n', " "))
}

/// Markdown in which each word that could be markup, a link or a mention is code.
pub(super) fn prose(text: &str) -> String {
    let words: Vec<String> = shown(text).split_whitespace().map(inert).collect();
    words.join(" ")
}

fn inert(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-.,:;()'/?%=".contains(it);
    if word.chars().all(is_plain) && !word.contains("//") && !word.contains("www.") {
        return word.to_owned();
    }
    format!("`{}`", word.replace('`', "'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_one_word_on_one_line() {
        for name in ["", "a b", "$(echo x)", "'; echo '", "a\n```\n`echo x`\\", "\u{1b}é'\""] {
            let line = sh!("printf '<%s>' {}", name);
            assert_eq!(visible(&line), line);
            let bash = std::process::Command::new("bash").args(["-c", &line]).output();
            assert_eq!(bash.unwrap().stdout, format!("<{name}>").as_bytes());
        }
    }

    #[test]
    fn a_name_is_no_markup() {
        assert_eq!(
            prose("pool infra-1: [a](b)\n```sh\n<img> @ana https://a.example"),
            "pool infra-1: `[a](b)` `'''sh` `<img>` `@ana` `https://a.example`"
        );
    }
}
