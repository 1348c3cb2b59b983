//! Suggestions for misspelled names.

pub use strsim::levenshtein as distance;

/// Maximum suggestions.
const SUGGESTIONS: usize = 3;
/// Maximum edit distance for a typo.
const TYPING_ERRORS: usize = 2;

/// Names within a typo of `wanted`, closest first.
pub fn close_to<'a>(wanted: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let wanted = wanted.to_lowercase();
    let allowed = TYPING_ERRORS.min(wanted.chars().count() / 3);
    let mut close: Vec<(usize, &str)> =
        names.map(|name| (distance(&wanted, &name.to_lowercase()), name)).collect();
    close.retain(|(distance, _)| *distance <= allowed);
    close.sort_unstable();
    close.into_iter().take(SUGGESTIONS).map(|(_, name)| name.to_owned()).collect()
}
