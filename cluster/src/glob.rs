//! Patterns for names, in which `*` stands for any text.

use wildmatch::WildMatchPattern;

/// Whether the whole name matches the pattern. Only `*` is special.
pub fn matches(pattern: &str, name: &str) -> bool {
    // The wildcard for one character is set to a Unicode noncharacter, so that `?` is literal.
    WildMatchPattern::<'*', { char::MAX }>::new(pattern).matches(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_characters() {
        for (pattern, name, expected) in [
            ("shop", "shop", true),
            ("shop", "shop-0", false),
            ("shop-*", "shop-0", true),
            ("shop-*", "workshop-0", false),
            ("*-prod", "shop-prod", true),
            ("*-prod", "shop-prod-2", false),
            ("a*b*b", "ab", false),
            ("a*b*b", "a-b-b", true),
            ("*", "default", true),
            ("*", "", true),
            ("", "shop", false),
            ("sho?", "shop", false),
            ("sho?", "sho?", true),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
