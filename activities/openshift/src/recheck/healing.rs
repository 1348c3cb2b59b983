//! Ends an acceptance once its finding has healed.
//!
//! A person who accepts a finding at a gate has seen one fault. If the acceptance outlived that
//! fault, it would excuse a later one with the same key, which no one has seen. So each recheck
//! notes which accepted findings it no longer sees, and since when. The run keeps those times, and
//! hands them to the next recheck. A finding that stays away for [`HEALED_AFTER`] has healed, and
//! is a new question if it returns. A check that could not be read proves no absence, and nor does
//! one that the next steps don't need. What `--accept-check` has accepted lasts for the whole run.
//!
//! Without a runner, as on a laptop by day, no recheck sees the absence. The finding's own
//! transition time then shows that it has ended and started again.

use std::time::Duration;

use windlass_common::card::minutes;
use windlass_common::check::FindingKey;
use windlass_engine::Timestamp;

use super::report::{Healing, RecheckFindings};

/// A flapping finding is one fault, and needs one acceptance.
pub(super) const HEALED_AFTER: Duration = minutes(20);

/// On the last day before a window, a runner rechecks more often than this.
const UNWATCHED: Duration = minutes(5 * 60);

/// Takes out the findings that have healed. `found` must still have what is accepted.
pub(super) fn take_healed(
    healing: &mut Vec<Healing>,
    found: &RecheckFindings,
    now: Timestamp,
) -> Vec<FindingKey> {
    let mut healed = Vec::new();
    healing.retain_mut(|it| {
        let last = std::mem::replace(&mut it.checked_at, now);
        let has_healed = if found.shows_absence_of(&it.key) {
            now.since(*it.absent_since.get_or_insert(now)) >= HEALED_AFTER
        } else {
            it.absent_since = None;
            let same = found.obstacles.iter().find(|one| one.key == it.key);
            let began = same.and_then(|one| one.since);
            now.since(last) > UNWATCHED && began.is_some_and(|at| at > last.plus(HEALED_AFTER))
        };
        if has_healed {
            healed.push(it.key.clone());
        }
        !has_healed
    });
    healed
}

impl RecheckFindings {
    fn shows_absence_of(&self, key: &FindingKey) -> bool {
        // A gate of 0.6 has accepted the plain key, for all lines of its check.
        let is_meant = |seen: &FindingKey| seen == key || seen.as_accepted_check() == *key;
        !self.unread.contains(&key.check)
            && !self.unjudged.contains(&FindingKey::plain(&key.check))
            && !self.unjudged.iter().any(is_meant)
            && !self.obstacles.iter().any(|it| is_meant(&it.key))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn a_finding_that_has_started_again_while_no_runner_watched_is_a_new_one() {
        for (began, now, is_new) in [(-60, 900, false), (600, 900, true), (230, 240, false)] {
            let seen = json!({"obstacles": [{"step": "pool-a", "check": "operators", "object": "dns",
                "symptom": "degraded", "text": "", "since": at(began)}]});
            let found: RecheckFindings = serde_json::from_value(seen).unwrap();
            let mut healing = vec![Healing {
                key: found.obstacles[0].key.clone(),
                checked_at: at(0),
                absent_since: None,
            }];
            let healed = take_healed(&mut healing, &found, at(now));
            assert_eq!(healed.len(), usize::from(is_new), "{began} {now}");
        }
    }

    /// Each letter is one recheck, ten minutes after the last.
    #[test]
    fn a_finding_heals_after_twenty_minutes_of_proven_absence() {
        let key = FindingKey::new("budgets", "PDB a", "full");
        let seen = json!({"obstacles": [{"step": "pool-a", "check": "budgets", "object": "PDB a",
            "symptom": "full", "text": ""}]});
        for (rechecks, heals_at) in [
            ("sssss", None),
            ("s---s", Some(3)),
            ("--s--", None),
            ("--u--", None),
            ("eeeee", None),
            ("ccccc", None),
        ] {
            let mut healing =
                vec![Healing { key: key.clone(), checked_at: at(0), absent_since: None }];
            let healed = (0_i64..).zip(rechecks.chars()).find(|(turn, letter)| {
                let mut found = RecheckFindings::default();
                match letter {
                    's' => found = serde_json::from_value(seen.clone()).unwrap(),
                    'u' => found.unread = ["budgets".to_owned()].into(),
                    'e' => found.unjudged = [key.clone()].into(),
                    'c' => found.unjudged = [FindingKey::plain("budgets")].into(),
                    _ => {}
                }
                !take_healed(&mut healing, &found, at(turn * 10)).is_empty()
            });
            assert_eq!(healed.map(|(turn, _)| turn), heals_at, "{rechecks}");
            assert_eq!(healing.is_empty(), heals_at.is_some());
        }
    }
}
