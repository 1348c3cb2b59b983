//! Lists that show the first few items only.

use std::fmt::Display;

/// `a, b and 3 more`.
pub fn and_more(items: &[impl Display], limit: usize) -> String {
    let (shown, more) = truncate(items, limit);
    let more = more.map_or_default(|more| format!(" {more}"));
    shown.join(", ") + &more
}

/// `a, b, …`.
pub fn with_ellipsis(items: &[impl Display], limit: usize) -> String {
    let (mut shown, more) = truncate(items, limit);
    shown.extend(more.map(|_| "…".to_owned()));
    shown.join(", ")
}

/// `["a", "b", "and 3 more"]`.
pub fn entries(items: &[impl Display], limit: usize) -> Vec<String> {
    let (mut shown, more) = truncate(items, limit);
    shown.extend(more);
    shown
}

fn truncate(items: &[impl Display], limit: usize) -> (Vec<String>, Option<String>) {
    let shown = items.iter().take(limit).map(ToString::to_string).collect();
    let more = (items.len() > limit).then(|| format!("and {} more", items.len() - limit));
    (shown, more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lists_over_the_limit_are_truncated() {
        let items = ["a", "b", "c"];
        assert_eq!(and_more(&items, 3), "a, b, c");
        assert_eq!(and_more(&items, 2), "a, b and 1 more");
        assert_eq!(with_ellipsis(&items, 3), "a, b, c");
        assert_eq!(with_ellipsis(&items, 2), "a, b, …");
        assert_eq!(entries(&items, 1), ["a", "and 2 more"]);
    }
}
