//! All of the worker's deadlines, in one ordered set.

use std::collections::BTreeSet;

use crate::ids::{CommandId, RunId};
use crate::time::Timestamp;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Due {
    /// A durable timer of the workflow.
    Timer,
    /// The next attempt.
    Retry,
    /// The next outcome check.
    OutcomeCheck,
    /// An attempt's timeout.
    Timeout,
    /// An attempt's heartbeat deadline.
    Heartbeat,
}

/// Obsolete entries are removed, so the set never outgrows the open commands.
#[derive(Default)]
pub(super) struct Deadlines {
    by_time: BTreeSet<(Timestamp, RunId, CommandId, Due)>,
    by_run: BTreeSet<(RunId, CommandId, Due, Timestamp)>,
}

impl Deadlines {
    pub(super) fn insert(&mut self, at: Timestamp, run: RunId, command: CommandId, due: Due) {
        self.by_time.insert((at, run, command, due));
        self.by_run.insert((run, command, due, at));
    }

    pub(super) fn remove(&mut self, at: Timestamp, run: RunId, command: CommandId, due: Due) {
        self.by_time.remove(&(at, run, command, due));
        self.by_run.remove(&(run, command, due, at));
    }

    pub(super) fn next(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, ..)| *at)
    }

    /// Takes one that is due by `now`.
    pub(super) fn pop_due(&mut self, now: Timestamp) -> Option<(RunId, CommandId, Due)> {
        let (at, run, command, due) = self
            .by_time
            .first()
            .copied()
            .filter(|(at, ..)| *at <= now)?;
        self.remove(at, run, command, due);
        Some((run, command, due))
    }

    /// Removes the deadlines of a run's matching commands.
    pub(super) fn forget(&mut self, run: RunId, gone: impl Fn(CommandId) -> bool) {
        let first = (
            run,
            CommandId(0),
            Due::Timer,
            Timestamp::from_micros(i64::MIN),
        );
        let of_run = self
            .by_run
            .range(first..)
            .take_while(|entry| entry.0 == run);
        let forgotten: Vec<_> = of_run.filter(|entry| gone(entry.1)).copied().collect();
        for (run, command, due, at) in forgotten {
            self.remove(at, run, command, due);
        }
    }
}
