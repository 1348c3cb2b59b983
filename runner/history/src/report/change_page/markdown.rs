//! Writes Markdown in which foreign text stays text.
//!
//! Any text on the page may come from a cluster, a file or another person. A page that is all code
//! does not read well, so only the words that could become markup, a link or a mention are code.

use windlass_engine::secrets::scrub;

use super::clock::PageClock;
use crate::local_time::rewrite_times;
use crate::report::format::one_line;

/// A longer paragraph is cut.
const LONGEST: usize = 4000;

/// Labels and headings are our own words. All other text is made safe.
pub(super) struct PageWriter<'a> {
    pub(super) clock: PageClock<'a>,
    text: String,
}

impl<'a> PageWriter<'a> {
    pub(super) const fn new(clock: PageClock<'a>) -> Self {
        Self { clock, text: String::new() }
    }

    pub(super) fn finish(self) -> String {
        self.text.trim_start().to_owned()
    }

    pub(super) fn title(&mut self, title: &str) {
        self.block(&format!("## {}\n", self.safe(title)));
    }

    pub(super) fn heading(&mut self, heading: &'static str) {
        self.block(&format!("### {heading}\n"));
    }

    pub(super) fn paragraph(&mut self, text: &str) {
        self.block(&(self.safe(text) + "\n"));
    }

    pub(super) fn bold(&mut self, text: &str) {
        self.block(&format!("**{}**\n", self.safe(text)));
    }

    /// Leaves out those without a value.
    pub(super) fn fields(&mut self, fields: &[(&'static str, String)]) {
        let filled = fields.iter().filter(|(_, value)| !value.is_empty());
        let lines = filled.map(|(label, value)| format!("- {label}: {}\n", self.safe(value)));
        self.block(&lines.collect::<Vec<_>>().concat());
    }

    pub(super) fn list(&mut self, items: &[String]) {
        let lines = items.iter().map(|item| format!("- {}\n", self.safe(item)));
        self.block(&lines.collect::<Vec<_>>().concat());
    }

    /// Writes nothing if there are no items.
    pub(super) fn section(&mut self, heading: &'static str, items: &[String]) {
        if !items.is_empty() {
            self.heading(heading);
            self.list(items);
        }
    }

    /// Writes nothing if there are no rows.
    pub(super) fn table(&mut self, head: &[&'static str], rows: &[Vec<String>]) {
        if rows.is_empty() {
            return;
        }
        let mut table = format!("| {} |\n{}|\n", head.join(" | "), "|---".repeat(head.len()));
        for row in rows {
            let cells = row.iter().map(|cell| self.safe(cell).replace('|', "¦"));
            table.extend(["| ", &cells.collect::<Vec<_>>().join(" | "), " |\n"]);
        }
        self.block(&table);
    }

    fn block(&mut self, lines: &str) {
        if !lines.is_empty() {
            self.text.extend(["\n", lines]);
        }
    }

    fn safe(&self, text: &str) -> String {
        let text = scrub(text);
        let text = rewrite_times(&text, |at, _| self.clock.dated(at));
        inline(&one_line(&text, LONGEST))
    }
}

/// Marks a text as code, whatever it holds.
pub(super) fn code(text: &str) -> String {
    format!("`{}`", text.replace('`', "'"))
}

/// `text` has one line. What it has between backticks stays code.
fn inline(text: &str) -> String {
    let mut text = text.to_owned();
    if !text.matches('`').count().is_multiple_of(2) {
        text = text.replace('`', "'");
    }
    let mut line = String::new();
    let mut add = |piece: &str| {
        let closes = line.ends_with('`') && piece.chars().all(is_closing);
        let is_opened = line.ends_with('(') && piece.starts_with('`');
        if !line.is_empty() && !closes && !is_opened {
            line.push(' ');
        }
        line.push_str(piece);
    };
    for (index, part) in text.split('`').enumerate() {
        if index.is_multiple_of(2) {
            part.split_whitespace().for_each(|it| add(&word(it)));
        } else if !part.trim().is_empty() {
            add(&code(part.trim()));
        }
    }
    // Such a start would open a list or draw a rule.
    let first = line.split(' ').next().unwrap_or_default();
    let unnumbered = first.trim_start_matches(|it: char| it.is_ascii_digit());
    if [".", ")", "+"].contains(&unnumbered) {
        line.insert(first.len() - 1, '\\');
    }
    line
}

const fn is_closing(letter: char) -> bool {
    matches!(letter, ',' | '.' | ';' | ':' | ')')
}

fn word(word: &str) -> String {
    let rest = word.trim_start_matches('(');
    let core = rest.trim_end_matches(is_closing);
    let is_clock =
        !core.starts_with(':') && core.chars().all(|it| it.is_ascii_digit() || it == ':');
    let is_harmless = |it: char| it.is_alphanumeric() || ",.;()'\"-+/=%?!…".contains(it);
    let is_plain = core.chars().all(is_harmless)
        && !core.starts_with('-')
        && !core.to_lowercase().contains("www.");
    if is_plain || is_clock {
        return word.to_owned();
    }
    let opening = &word[..word.len() - rest.len()];
    format!("{opening}{}{}", code(core), &rest[core.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_could_become_markup_is_code() {
        for (text, expected) in [
            ("CHG-1, at 22:00 (pool a/b).", "CHG-1, at 22:00 (pool a/b)."),
            ("ask @all: #12 (ana@pc)", "ask `@all`: `#12` (`ana@pc`)"),
            ("run `oc get x`, or (`y`)", "run `oc get x`, or (`y`)"),
            ("<b>x</b> **y** &amp; :ok:", "`<b>x</b>` `**y**` `&amp`; `:ok`:"),
            ("![a](http://b) WWW.c.de", "`![a](http://b`) `WWW.c.de`"),
            ("a ` @b", "a ' `@b`"),
            ("`a`@b ``` ` \\", "`a` `@b` `\\`"),
            ("--- --force", "`---` `--force`"),
            ("1. one", "1\\. one"),
            ("+ one", "\\+ one"),
        ] {
            assert_eq!(inline(text), expected, "{text}");
        }
    }

    #[test]
    fn foreign_text_ends_no_cell_and_no_line_and_shows_no_raw_time() {
        let mut page = PageWriter::new(PageClock(None));
        let text = "a|b\n# c\r```\u{1b}[2J until 2027-01-21T23:33:38.000Z";
        page.table(&["One"], &[vec![text.to_owned()]]);
        let page = page.finish();
        let row = page.lines().nth(2).unwrap();
        assert_eq!((page.lines().count(), row.matches('|').count()), (3, 2));
        assert!(row.contains(" Jan 2027 "), "{row}");
        assert!(!row.contains(['\u{1b}', '\r']) && !row.contains("```"));
    }
}
