//! Names that are close to one that does not exist.

/// How many similar names are worth reading.
const SUGGESTIONS: usize = 3;
/// More wrong letters than this is another name.
const TYPING_ERRORS: usize = 2;

/// The names that differ from the wanted one by a typing error, the closest first.
pub(crate) fn close_to<'a>(wanted: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let wanted = wanted.to_lowercase();
    let allowed = TYPING_ERRORS.min(wanted.chars().count() / 3);
    let mut close: Vec<(usize, &str)> = names.map(|name| (distance(&wanted, &name.to_lowercase()), name)).collect();
    close.retain(|(distance, _)| *distance <= allowed);
    close.sort_unstable();
    close.into_iter().take(SUGGESTIONS).map(|(_, name)| name.to_owned()).collect()
}

/// How many letters must be put in, left out or changed to come from one text to the other.
pub(crate) fn distance(from: &str, to: &str) -> usize {
    let to: Vec<char> = to.chars().collect();
    let mut row: Vec<usize> = (0..=to.len()).collect();
    for (i, a) in from.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, b) in to.iter().enumerate() {
            let cost = (diagonal + usize::from(a != *b)).min(row[j] + 1).min(row[j + 1] + 1);
            diagonal = std::mem::replace(&mut row[j + 1], cost);
        }
    }
    row[to.len()]
}
