//! Suggestions for misspelled names.

/// Maximum suggestions.
const SUGGESTIONS: usize = 3;
/// Maximum edit distance for a typo.
const TYPING_ERRORS: usize = 2;

/// Names within a typo of `wanted`, closest first.
pub(crate) fn close_to<'a>(wanted: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let wanted = wanted.to_lowercase();
    let allowed = TYPING_ERRORS.min(wanted.chars().count() / 3);
    let mut close: Vec<(usize, &str)> = names
        .map(|name| (distance(&wanted, &name.to_lowercase()), name))
        .collect();
    close.retain(|(distance, _)| *distance <= allowed);
    close.sort_unstable();
    close
        .into_iter()
        .take(SUGGESTIONS)
        .map(|(_, name)| name.to_owned())
        .collect()
}

/// The Levenshtein distance.
pub(crate) fn distance(from: &str, to: &str) -> usize {
    let to: Vec<char> = to.chars().collect();
    let mut row: Vec<usize> = (0..=to.len()).collect();
    for (i, a) in from.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, b) in to.iter().enumerate() {
            let cost = (diagonal + usize::from(a != *b))
                .min(row[j] + 1)
                .min(row[j + 1] + 1);
            diagonal = std::mem::replace(&mut row[j + 1], cost);
        }
    }
    row[to.len()]
}
