//! Word wrapping. A command is never broken, because people paste it: the line overflows instead,
//! and the terminal folds it.

use std::ops::Range;

use crate::report::format::one_line;
use crate::report::hints::is_command;
use crate::report::printable::{GUTTER, visible};
use crate::report::printed_command::commands_in;

/// Word-wraps each line. Continuations keep its indent plus `hang` columns. Overlong words and
/// commands stay whole on their own line, so they can be copied.
pub fn wrap(text: &str, width: usize, hang: usize) -> Vec<String> {
    visible(text).lines().flat_map(|line| wrap_line(line.trim_end(), width, hang)).collect()
}

/// Wraps a paragraph after `mark`, with its continuations below its first word.
pub fn wrap_after(mark: &str, paragraph: &str, width: usize) -> Vec<String> {
    let indent = " ".repeat(console::measure_text_width(mark));
    let paragraph = visible(paragraph);
    fill(mark, &indent, paragraph.lines().flat_map(words), width)
}

/// Like `wrap`, but never exceeds `width`, as redrawing requires.
pub fn fit(text: &str, width: usize, hang: usize) -> Vec<String> {
    let broken = |line: String| {
        let mut lines = Vec::new();
        let mut part = String::new();
        let mut used = 0;
        for letter in line.chars() {
            let wide = console::measure_text_width(letter.encode_utf8(&mut [0; 4]));
            if used + wide > width.max(1) {
                lines.push(std::mem::take(&mut part));
                used = 0;
            }
            part.push(letter);
            used += wide;
        }
        lines.push(part);
        lines
    };
    wrap(text, width, hang).into_iter().flat_map(broken).collect()
}

/// The text on one line, cut so that [`wrap`] makes at most two of it.
pub fn two_lines(text: &str, width: Option<usize>) -> String {
    let width = reading_width(width);
    let mut length = 2 * width;
    let mut cut = one_line(text, length);
    while wrap_line(&cut, width, 2).len() > 2 {
        length -= 1;
        cut = one_line(&cut, length);
    }
    cut
}

/// The width by which a text is shortened, also for output that is not wrapped.
pub(crate) fn reading_width(width: Option<usize>) -> usize {
    width.unwrap_or(usize::MAX).clamp(20, 100)
}

fn wrap_line(line: &str, width: usize, hang: usize) -> Vec<String> {
    // Keep it as is, to preserve column spacing, or so that it can be pasted.
    if console::measure_text_width(line) <= width || is_command(line) {
        return vec![line.to_owned()];
    }
    let text = line.trim_start_matches(' ');
    let text = text.strip_prefix(GUTTER).unwrap_or(text).trim_start_matches(' ');
    let margin = &line[..line.len() - text.len()];
    let hang = if margin.contains(GUTTER) { 0 } else { hang };
    let indent = format!("{margin}{}", " ".repeat(hang));
    fill(margin, &indent, words(text).into_iter(), width)
}

/// Fills lines with words. The first line begins with `mark`, and the others with `indent`.
fn fill<'a>(
    mark: &str,
    indent: &str,
    mut words: impl Iterator<Item = &'a str>,
    width: usize,
) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = format!("{mark}{}", words.next().unwrap_or_default());
    let mut used = console::measure_text_width(&line);
    for word in words {
        used += 1 + console::measure_text_width(word);
        if used > width {
            lines.push(std::mem::replace(&mut line, format!("{indent}{word}")));
            used = console::measure_text_width(&line);
        } else {
            line.extend([" ", word]);
        }
    }
    lines.push(line);
    lines
}

/// Splits a line where it may break: at spaces outside commands and pairs of backticks.
fn words(line: &str) -> Vec<&str> {
    let ticks: Vec<usize> = line.match_indices('`').map(|(at, _)| at).collect();
    let quoted = ticks.as_chunks().0.iter().map(|&[open, close]| open..close);
    let whole: Vec<Range<usize>> = quoted.chain(commands_in(line)).collect();
    let mut words = Vec::new();
    let mut start = 0;
    for (at, space) in line.match_indices(char::is_whitespace) {
        if !whole.iter().any(|range| range.contains(&at)) {
            words.push(&line[start..at]);
            start = at + space.len();
        }
    }
    words.push(&line[start..]);
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words() {
        let check =
            |text: &str, width: usize, expect: &[&str]| assert_eq!(wrap(text, width, 2), expect);
        check("", 10, &[]);
        check("one two three", 20, &["one two three"]);
        check("one two three", 8, &["one two", "  three"]);
        check("  one two three", 9, &["  one two", "    three"]);
        check("  oc get nodes", 8, &["  oc get nodes"]);
        check("one\n\ntwo", 9, &["one", "  |", "  | two"]);
        check(
            "read https://example.com/a-long-address first",
            12,
            &["read", "  https://example.com/a-long-address", "  first"],
        );
    }

    /// Catches: a pasted command is cut at the end of a line.
    #[test]
    fn no_width_breaks_a_command() {
        let commands = [
            "`etcdctl alarm  disarm`",
            "oc patch mcp/a -p '{\"paused\": false}'",
            "windlass resume 1234abcd",
        ];
        let [quoted, bare, ours] = commands;
        let text = format!("first run {quoted}, or by hand: {bare}; and then: {ours}");
        for width in 1..text.len() {
            for lines in [wrap(&text, width, 2), wrap_after("next: ", &text, width)] {
                assert!(lines.len() > 1, "{lines:?}");
                for command in commands {
                    assert!(lines.iter().any(|it| it.contains(command)), "{lines:?}");
                }
            }
        }
        assert_eq!(wrap_after("- ", "a ` b c", 5), ["- a `", "  b c"]);
    }

    #[test]
    fn nothing_that_is_drawn_is_wider_than_the_terminal() {
        assert_eq!(fit("pod a-very-long-name", 10, 2), ["pod", "  a-very-l", "ong-name"]);
    }
}
