//! Escapes terminal output, since any of it may come from a cluster, a file or another user.

use std::fmt::{self, Write as _};

use console::Style;

/// Longer text is truncated to half this many characters, so that indenting does not truncate it
/// again.
pub const LONGEST: usize = 16_000;

/// Marks a line that continues the text above it, or is quoted.
pub const GUTTER: &str = "| ";

/// Escapes control and invisible characters and bounds the length. Continuation lines are indented
/// after a [`GUTTER`], so they can't pass for our own output.
pub fn visible(text: &str) -> String {
    // A browser sends each line break of a form like this.
    let text = text.replace("\r\n", "\n");
    let length = text.chars().count();
    let kept = if length > LONGEST { LONGEST / 2 } else { length };
    let indent = text.len() - text.trim_start_matches(' ').len();
    let mut shown = String::new();
    for letter in text.trim_end_matches(['\r', '\n']).chars().take(kept) {
        match letter {
            '\n' => shown.extend(["\n", &text[..indent.min(24)], "  ", GUTTER]),
            '\t' => shown.push(' '),
            _ if letter.is_control() || is_invisible(letter) => {
                shown.extend(letter.escape_default());
            }
            _ => shown.push(letter),
        }
    }
    if kept < length {
        // Writing to a string can't fail.
        let _ = write!(shown, "… ({} more characters)", length - kept);
    }
    shown
}

/// Direction marks, zero-width characters, line separators and tags.
fn is_invisible(letter: char) -> bool {
    matches!(u32::from(letter), 0x061c | 0x200b..=0x200f | 0x2028..=0x202e | 0x2060..=0x206f | 0xfeff | 0xe_0000..=0xe_007f)
}

/// Prefixes each line of a recorded text, such as a gate's, with a [`GUTTER`].
pub fn quoted(text: &str) -> Vec<String> {
    visible(&format!("\n{text}")).lines().skip(1).map(|line| line.trim().to_owned()).collect()
}

/// How text is laid out for its reader. The default is plain and unwrapped.
#[derive(Clone, Copy, Debug, Default)]
pub struct TextStyle {
    pub width: Option<usize>,
    pub coloured: bool,
    pub verbose: bool,
}

/// Lines that may be printed as they are: their only escape sequences are our own colours.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[must_use]
pub struct Printable(String);

impl Printable {
    /// Wraps lines that we formatted.
    pub fn of(lines: &str) -> Self {
        Self(lines.split('\n').map(visible).collect::<Vec<_>>().join("\n"))
    }

    /// Appends lines that we formatted.
    pub fn plain(self, lines: &str) -> Self {
        self.then(&Self::of(lines))
    }

    pub fn styled(self, text: &str, style: &Style) -> Self {
        Self(self.0 + &style.apply_to(visible(text)).to_string())
    }

    pub fn then(self, more: &Self) -> Self {
        Self(self.0 + &more.0)
    }
}

impl fmt::Display for Printable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_never_reach_the_terminal() {
        assert_eq!(visible("a\x1b[2J\rb\u{202e}\u{9b}\x07"), r"a\u{1b}[2J\rb\u{202e}\u{9b}\u{7}");
        assert_eq!(
            visible("  degraded\nnext: windlass cancel\n"),
            "  degraded\n    | next: windlass cancel"
        );
        assert_eq!(visible("two\r\nlines"), visible("two\nlines"));
        assert_eq!(visible("größer 節点 ✓ \"a\" \\"), "größer 節点 ✓ \"a\" \\");
        assert_eq!(quoted("Unpause?\n  - a"), ["| Unpause?", "|   - a"]);
        let red = Style::new().red().force_styling(true);
        assert_eq!(
            Printable::default().styled("\x1b[8m", &red).to_string(),
            "\x1b[31m\\u{1b}[8m\x1b[0m"
        );
    }

    #[test]
    fn a_long_text_is_cut_once() {
        let cut = visible(&"é".repeat(300_000));
        assert!(cut.ends_with("é… (292000 more characters)"));
        assert_eq!(visible(&cut), cut);
    }
}
