//! Counts the time that a step spends behind PDBs that can yield, since its estimate has none of
//! that. The count is in the run's memory, because one step may wait several times.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_engine::{CommandId, Observer, Timestamp};

use crate::condition::{BudgetDelay, Reason};

/// Takes in the `reasons` that a wait of this step has `now`. That wait `began` then.
pub(super) fn count_delay(
    step: CommandId,
    reasons: &[Reason],
    began: Timestamp,
    now: Timestamp,
) -> BudgetDelay {
    let Some(observer) = Observer::current() else {
        return BudgetDelay::default();
    };
    observer.with_memory(|all: &mut BTreeMap<CommandId, DelayCount>| {
        if reasons.iter().any(|it| it.may_yield) {
            all.entry(step).or_default();
        }
        let count = all.get_mut(&step);
        count.map_or_default(|count| count.note(reasons, began, now))
    })
}

#[derive(Default)]
struct DelayCount {
    total: Duration,
    counted_until: Timestamp,
    /// The subjects of the drains that are held.
    held: BTreeSet<String>,
    /// Those that have gone on. Each counts once, since a PDB may flap.
    released: BTreeSet<String>,
    /// It stays the same during a delay, so that the wait's report does too.
    reported: BudgetDelay,
}

impl DelayCount {
    fn note(&mut self, reasons: &[Reason], began: Timestamp, now: Timestamp) -> BudgetDelay {
        let held = || reasons.iter().filter(|it| it.may_yield);
        let since = if self.held.is_empty() {
            held().map(|it| it.since.unwrap_or(now).max(began)).min()
        } else {
            Some(self.counted_until)
        };
        if let Some(since) = since {
            self.total += now.since(since.max(self.counted_until));
            self.counted_until = now;
        }
        let held: BTreeSet<String> = held().map(|it| it.subject.clone()).collect();
        for subject in self.held.difference(&held) {
            if self.released.insert(subject.clone()) {
                self.reported.yielded_at = Some(now);
            }
        }
        self.held = held;
        if self.held.is_empty() {
            self.reported.seconds = self.total.as_secs();
        }
        self.reported
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn delays_side_by_side_count_once_and_a_flapping_budget_yields_once() {
        let mut count = DelayCount::default();
        // Each row has the minute, the held drains with their starts, the minutes of the delays
        // that are over, and the minute of the last movement.
        for (now, held, minutes, yielded) in [
            (2, &[("a", -5)][..], 0, None),
            (10, &[("a", -5), ("b", 5)], 0, None),
            (25, &[("b", 5)], 0, Some(25)),
            (30, &[], 30, Some(30)),
            (40, &[], 30, Some(30)),
            (52, &[("b", 50)], 30, Some(30)),
            (60, &[], 40, Some(30)),
        ] {
            let reason = |(node, since): &(&str, i64)| {
                let reason = Reason::waiting(*node, "does not drain");
                reason.since(Some(at(*since))).yielding(true)
            };
            let reasons: Vec<Reason> = held.iter().map(reason).collect();
            let delay = count.note(&reasons, at(0), at(now));
            let expected = (minutes * 60, yielded.map(at));
            assert_eq!((delay.seconds, delay.yielded_at), expected, "{now}");
        }
    }
}
