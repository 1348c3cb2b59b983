//! Deduplicates progress reports.

use std::time::Duration;

use crate::json::Json;
use crate::time::Timestamp;

/// Minimum interval between notes for a wait whose numbers keep changing.
const RENOTE_INTERVAL: Duration = Duration::from_secs(60);

/// An attempt's latest progress report.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct LastProgress {
    pub(super) text: String,
    /// The machine-readable form.
    pub(super) details: Option<Json>,
    /// When this text was first reported, ignoring changes in its numbers.
    pub(super) since: Timestamp,
    /// When a note was last written.
    pub(super) noted: Timestamp,
}

impl LastProgress {
    /// A first report, which is always noted.
    pub(super) fn new(text: String, details: Option<Json>, at: Timestamp) -> Self {
        Self { text, details, since: at, noted: at }
    }

    /// The updated state and whether to write a note; `None` for an identical report.
    pub(super) fn update(
        known: Option<&Self>,
        text: &str,
        details: Option<&Json>,
        at: Timestamp,
    ) -> Option<(Self, bool)> {
        let new = Self::new(text.to_owned(), details.cloned(), at);
        let Some(known) = known.filter(|known| is_alike(&known.text, text)) else {
            return Some((new, true));
        };
        if known.text == text && known.details == new.details {
            return None;
        }
        // Notes hold only text, so changed details don't trigger one.
        let is_due = known.text != text && at.since(known.noted) >= RENOTE_INTERVAL;
        let noted = if is_due { at } else { known.noted };
        Some((Self { since: known.since, noted, ..new }, is_due))
    }
}

/// Whether two texts are equal apart from numbers. Names and addresses with digits count as words.
fn is_alike(one: &str, other: &str) -> bool {
    words(one).eq(words(other))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace().map(|word| if is_number(word) { "" } else { word })
}

fn is_number(word: &str) -> bool {
    let bare = word.trim_matches(|c: char| matches!(c, '(' | ')' | ',' | ';' | ':' | '.'));
    !bare.is_empty() && bare.chars().all(|c| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_may_differ() {
        let check = |one: &str, other: &str, expect: bool| {
            assert_eq!(is_alike(one, other), expect, "{one:?} and {other:?}");
        };
        check("12 of 40 pods are new", "13 of 40 pods are new", true);
        check(
            "last heard 12000 ms ago (term 4), 3 entries",
            "last heard 14000 ms ago (term 11), 20 entries",
            true,
        );
        check("node worker-0 does not drain", "node worker-1 does not drain", false);
        check("172.18.0.3 seeks a leader", "172.18.0.4 seeks a leader", false);
        check("1 pod", "1 pod is new", false);
        check("0 pods", "none pods", false);
    }

    /// Catches: changed numbers reset the start time.
    #[test]
    fn changing_numbers_are_noted_once_a_minute_and_keep_the_start() {
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let mut known: Option<LastProgress> = None;
        let mut noted = Vec::new();
        for second in (0..=130).step_by(2) {
            let (reported, is_noted) = LastProgress::update(
                known.as_ref(),
                &format!("waited {second} s"),
                None,
                at(second),
            )
            .unwrap();
            assert_eq!(reported.since, at(0));
            noted.extend(is_noted.then_some(second));
            known = Some(reported);
        }
        assert_eq!(noted, [0, 60, 120]);
        assert_eq!(LastProgress::update(known.as_ref(), "waited 130 s", None, at(132)), None);
        let done = LastProgress::new("done".to_owned(), None, at(132));
        assert_eq!(LastProgress::update(known.as_ref(), "done", None, at(132)), Some((done, true)));
    }

    #[test]
    fn new_details_are_reported_but_not_noted() {
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let details = |node: &str| Json::of(node).unwrap();
        let known = LastProgress::new("rolling".to_owned(), Some(details("a")), at(0));
        let update = |node: &str| {
            LastProgress::update(Some(&known), "rolling", Some(&details(node)), at(300))
        };
        assert_eq!(update("a"), None);
        let (reported, is_noted) = update("b").unwrap();
        assert_eq!(
            (reported.since, reported.details, is_noted),
            (at(0), Some(details("b")), false)
        );
    }
}
