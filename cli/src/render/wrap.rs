//! Text on lines of a width, broken between words.

/// Breaks each line of a text between words. Later parts are indented like the first one and `hang` columns more. A word that is wider than
/// the line keeps one of its own, so that an address can be copied.
pub(crate) fn wrap(text: &str, width: usize, hang: usize) -> Vec<String> {
    text.lines().flat_map(|line| wrap_line(line.trim_end(), width, hang)).collect()
}

/// As [`wrap`], for a terminal that is drawn on: there nothing may be wider than the line.
pub(crate) fn fit(text: &str, width: usize, hang: usize) -> Vec<String> {
    let broken = |line: String| {
        let mut lines = Vec::new();
        let (mut part, mut used) = (String::new(), 0);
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

fn wrap_line(line: &str, width: usize, hang: usize) -> Vec<String> {
    // As it is, with the gaps between its columns.
    if console::measure_text_width(line) <= width {
        return vec![line.to_owned()];
    }
    let indent = line.len() - line.trim_start().len();
    let mut lines = Vec::new();
    let mut current = line[..indent].to_owned();
    for word in line.split_whitespace() {
        let is_first = current.trim_start().is_empty();
        let gap = usize::from(!is_first);
        if !is_first && console::measure_text_width(&current) + gap + console::measure_text_width(word) > width {
            lines.push(std::mem::replace(&mut current, format!("{}{word}", " ".repeat(indent + hang))));
        } else {
            current.push_str(&" ".repeat(gap));
            current.push_str(word);
        }
    }
    lines.push(current);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words() {
        let check = |text: &str, width: usize, expect: &[&str]| assert_eq!(wrap(text, width, 2), expect);
        check("", 10, &[]);
        check("one two three", 20, &["one two three"]);
        check("one two three", 8, &["one two", "  three"]);
        check("  one two three", 9, &["  one two", "    three"]);
        check("one\n\ntwo", 9, &["one", "", "two"]);
        check("read https://example.com/a-long-address first", 12, &["read", "  https://example.com/a-long-address", "  first"]);
    }

    #[test]
    fn nothing_that_is_drawn_is_wider_than_the_terminal() {
        assert_eq!(fit("pod a-very-long-name", 10, 2), ["pod", "  a-very-l", "ong-name"]);
    }
}
