//! All of the worker's deadlines, in one ordered set.

use std::collections::BTreeSet;

use crate::ids::{CommandId, RunId, RunMap};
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
    /// A run's set stays from step to step, until the run is [forgotten](Self::forget).
    by_run: RunMap<BTreeSet<(CommandId, Due, Timestamp)>>,
}

impl Deadlines {
    pub(super) fn insert(&mut self, at: Timestamp, run: RunId, command: CommandId, due: Due) {
        self.by_time.insert((at, run, command, due));
        self.by_run.entry(run).or_default().insert((command, due, at));
    }

    pub(super) fn remove(&mut self, at: Timestamp, run: RunId, command: CommandId, due: Due) {
        self.by_time.remove(&(at, run, command, due));
        if let Some(of_run) = self.by_run.get_mut(&run) {
            of_run.remove(&(command, due, at));
        }
    }

    pub(super) fn next(&self) -> Option<Timestamp> {
        self.by_time.first().map(|(at, ..)| *at)
    }

    /// Takes one that is due by `now`.
    pub(super) fn pop_due(&mut self, now: Timestamp) -> Option<(RunId, CommandId, Due)> {
        let (at, run, command, due) =
            self.by_time.first().copied().filter(|(at, ..)| *at <= now)?;
        self.remove(at, run, command, due);
        Some((run, command, due))
    }

    /// Removes the deadlines of a run's matching commands.
    pub(super) fn forget(&mut self, run: RunId, gone: impl Fn(CommandId) -> bool) {
        let Some(mut of_run) = self.by_run.remove(&run) else {
            return;
        };
        of_run.retain(|&(command, due, at)| {
            let is_gone = gone(command);
            if is_gone {
                self.by_time.remove(&(at, run, command, due));
            }
            !is_gone
        });
        if !of_run.is_empty() {
            self.by_run.insert(run, of_run);
        }
    }
}
