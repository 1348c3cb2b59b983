//! The size and colours of a frame.

use console::Style;
use windlass_history::report::printable::visible;
use windlass_history::report::wrap::fit;

use crate::output::ui::Ui;

/// Longer lines are hard to read, and put durations far from their steps.
const READABLE: usize = 110;

pub(crate) struct Canvas {
    pub(crate) width: usize,
    pub(crate) height: usize,
    pub(super) head: Style,
    pub(super) good: Style,
    pub(super) bad: Style,
    pub(super) now: Style,
    pub(super) dim: Style,
}

impl Canvas {
    /// A canvas of the given size, in the colours stderr supports.
    pub(crate) fn new(ui: &Ui, width: usize, height: usize) -> Self {
        let on = |style: Style| ui.on_err(style);
        Self {
            width: width.min(READABLE),
            height,
            head: on(Style::new().bold()),
            good: on(Style::new().green()),
            bad: on(Style::new().red()),
            now: on(Style::new().cyan().bold()),
            dim: on(Style::new().dim()),
        }
    }

    /// `left … right` on one line, truncating `left`.
    pub(super) fn row(&self, left: &str, right: &str, style: &Style) -> String {
        let left = visible(&left.replace('\n', " "));
        let left = console::truncate_str(&left, self.room(right), "…");
        self.spread(&left, right, style)
    }

    /// `left … right`, wrapping `left`.
    pub(super) fn rows(&self, left: &str, right: &str, style: &Style) -> Vec<String> {
        let mut lines = fit(left, self.room(right), 2).into_iter();
        let first = self.spread(&lines.next().unwrap_or_default(), right, style);
        std::iter::once(first).chain(lines.map(|line| style.apply_to(line).to_string())).collect()
    }

    /// Wraps text to the canvas.
    pub(super) fn text(&self, text: &str, style: &Style) -> Vec<String> {
        fit(text, self.width, 3).into_iter().map(|line| style.apply_to(line).to_string()).collect()
    }

    fn room(&self, right: &str) -> usize {
        let right = console::measure_text_width(right);
        self.width.saturating_sub(if right == 0 { 0 } else { right + 2 }).max(8)
    }

    fn spread(&self, left: &str, right: &str, style: &Style) -> String {
        if right.is_empty() {
            return style.apply_to(left).to_string();
        }
        let gap = self
            .width
            .saturating_sub(console::measure_text_width(left) + console::measure_text_width(right));
        format!("{}{}{}", style.apply_to(left), " ".repeat(gap), self.dim.apply_to(right))
    }
}
