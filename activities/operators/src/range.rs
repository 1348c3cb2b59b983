//! Version ranges, as in a `skipRange`, an extension or a rule: `>=1.2.0 <2.0.0 || 3.1.x`.

use std::cmp::Ordering;

use semver::Version;

/// The comparisons, longest first.
const SIGNS: [&str; 10] = [">=", "<=", "!=", "==", ">", "<", "=", "!", "~", "^"];

/// Whether the range holds the version; `None` if it is not a range. Unlike Cargo's ranges, these
/// treat `4.17.3-rhodf` like any other version.
pub(crate) fn holds(range: &str, version: &Version) -> Option<bool> {
    let mut any = false;
    for alternative in range.split("||") {
        let words = alternative.split([' ', ',']);
        let mut words = words.filter(|word| !word.is_empty()).peekable();
        words.peek()?;
        let mut all = true;
        while let Some(word) = words.next() {
            let sign = SIGNS.into_iter().find(|sign| word.starts_with(sign));
            let sign = sign.unwrap_or_default();
            let bound = match &word[sign.len()..] {
                "" => words.next()?,
                bound => bound,
            };
            all &= compare(version, sign, bound.trim_start_matches('v'))?;
        }
        any |= all;
    }
    Some(any)
}

/// Like [`holds`]. OLM ignores a range that it can't read.
pub(crate) fn is_in(range: &str, version: &Version) -> bool {
    holds(range, version) == Some(true)
}

/// A bound such as `4.17` or `4.17.x` stands for all versions that start like it.
fn compare(version: &Version, sign: &str, bound: &str) -> Option<bool> {
    let own = [version.major, version.minor, version.patch];
    let (given, order): (Vec<u64>, Ordering) = if let Ok(full) = bound.parse::<Version>() {
        let given = vec![full.major, full.minor, full.patch];
        (given, version.cmp_precedence(&full))
    } else {
        let parts = bound.split('.');
        let parts = parts.take_while(|part| !["x", "X", "*"].contains(part));
        let given: Vec<u64> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
        let order = own.get(..given.len())?.cmp(&given);
        (given, order)
    };
    let shares = |count: usize| own.starts_with(&given[..count.min(given.len())]);
    Some(match sign {
        ">=" => order.is_ge(),
        "<=" => order.is_le(),
        ">" => order.is_gt(),
        "<" => order.is_lt(),
        "!=" | "!" => order.is_ne(),
        "~" => order.is_ge() && shares(2),
        "^" => order.is_ge() && shares(1 + given.iter().take_while(|part| **part == 0).count()),
        _ => order.is_eq(),
    })
}
