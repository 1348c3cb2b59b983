//! A region at the bottom of the terminal that is redrawn in place, in one write, so that nothing
//! flickers.

use std::io::Write;

use console::Term;

use crate::live::canvas::Canvas;
use crate::output::ui::Ui;

/// The region and its current lines.
pub(crate) struct Screen {
    term: Term,
    drawn: Vec<String>,
    columns: usize,
}

impl Screen {
    /// An empty region on stderr.
    pub(crate) fn new() -> Self {
        Self { term: Term::stderr(), drawn: Vec::new(), columns: 0 }
    }

    /// The current width; the window may have been resized.
    pub(crate) fn columns(&self) -> usize {
        usize::from(self.term.size().1).max(20)
    }

    /// A canvas of the current size.
    pub(crate) fn canvas(&self, ui: &Ui) -> Canvas {
        Canvas::new(ui, self.columns() - 1, usize::from(self.term.size().0).max(6))
    }

    /// Replaces what is drawn.
    pub(crate) fn draw(&mut self, lines: Vec<String>) {
        let columns = self.columns();
        if lines == self.drawn && columns == self.columns {
            return;
        }
        // Hide the cursor only within this write, so a stopped or killed process leaves it visible.
        let mut text = format!("\x1b[?25l{}", self.top(columns));
        for line in &lines {
            text.push_str(line);
            text.push_str("\x1b[K\n");
        }
        text.push_str("\x1b[J\x1b[?25h");
        self.write(&text);
        (self.drawn, self.columns) = (lines, columns);
    }

    /// Erases the region to make way for permanent output.
    pub(crate) fn clear(&mut self) {
        let text = format!("{}\x1b[J", self.top(self.columns()));
        self.write(&text);
        self.drawn.clear();
    }

    /// Leaves the region on screen; the next one starts below it.
    pub(crate) fn leave(&mut self) {
        self.drawn.clear();
    }

    /// Moves to the top of the region, allowing for lines wrapped by a narrowed window.
    fn top(&self, columns: usize) -> String {
        let rows: usize = self.drawn.iter().map(|line| rows(line, columns)).sum();
        if rows == 0 { String::new() } else { format!("\x1b[{rows}A\r") }
    }

    fn write(&mut self, text: &str) {
        // The run continues if the terminal is gone.
        let _ = self.term.write_all(text.as_bytes());
        let _ = self.term.flush();
    }
}

/// How many rows of the terminal a line takes.
fn rows(line: &str, columns: usize) -> usize {
    console::measure_text_width(line).max(1).div_ceil(columns.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrower_window_breaks_lines() {
        let check = |line: &str, columns: usize, expect: usize| {
            assert_eq!(rows(line, columns), expect, "{line:?}");
        };
        check("", 80, 1);
        check(&"x".repeat(79), 80, 1);
        check(&"x".repeat(79), 40, 2);
        check(&format!("\x1b[31m{}\x1b[0m", "x".repeat(40)), 40, 1);
    }
}
