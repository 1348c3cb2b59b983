//! Keeps checking a fleet's canaries after they are done.
//!
//! A fault can show days after a canary's soak time, while later clusters still wait for their turn
//! or their window. So the canaries are checked in *rounds*: before a later cluster starts, and
//! hourly while a later run has not begun to change its cluster. If a canary fails, those runs are
//! paused. A run that has begun goes on, because a cluster that is left half-way is no safer.
//!
//! [`CanaryWatch`] only decides. The workflow runs its [`CanaryStep`]s, and reports their results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_engine::{RunId, Timestamp};

use super::progress::{FleetProgress, MemberProgress, MemberState};

/// Clusters that start together share one round.
const FRESH_FOR: Duration = Duration::from_mins(5);

/// The time between two rounds while runs wait. Each reads all pods of each canary.
const INTERVAL: Duration = Duration::from_hours(1);

/// A check holds its cluster's nodes and pods in memory.
pub(super) const CHECKS_AT_ONCE: usize = 8;

/// Clusters go by position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum CanaryStep {
    Check(usize),
    Pause(usize, RunId),
    Unpause(usize, RunId),
    /// Waits until the next round is due.
    Wait(Timestamp),
}

#[derive(Default)]
pub(super) struct CanaryWatch {
    /// The canaries that the current round has still to check.
    unchecked: BTreeSet<usize>,
    /// Those that have passed in the current or last round.
    passed: BTreeSet<usize>,
    round_ended_at: Option<Timestamp>,
    is_round_due: bool,
    /// The runs that are known to have begun.
    begun: BTreeSet<RunId>,
    /// The runs that the fleet has paused, each with its cluster.
    paused: BTreeMap<RunId, usize>,
    /// The pauses and unpauses under way. Each ends before its opposite begins.
    requests: BTreeMap<RunId, CanaryStep>,
}

impl CanaryWatch {
    /// Whether there is anything to watch.
    pub(super) fn applies(progress: &FleetProgress) -> bool {
        let mut members = progress.members.iter();
        members.any(|one| one.has_relapsed) || canaries(progress).next().is_some()
    }

    /// Whether each canary that is done has just passed a check.
    pub(super) fn is_fresh(&self, progress: &FleetProgress, now: Timestamp) -> bool {
        let is_recent = self.unchecked.is_empty()
            && self.round_ended_at.is_some_and(|at| now.since(at) < FRESH_FOR);
        canaries(progress).all(|index| is_recent && self.passed.contains(&index))
    }

    /// Whether the fleet has paused each cluster that is under way, so that none of them will end.
    pub(super) fn holds_all(&self, progress: &FleetProgress) -> bool {
        let mut under_way = progress.members.iter().filter(|one| one.is_under_way());
        under_way.all(|one| one.run.is_some_and(|run| self.paused.contains_key(&run)))
    }

    /// The steps that should be running now. `wants_start` says that only a round delays a start.
    pub(super) fn steps(
        &mut self,
        progress: &FleetProgress,
        wants_start: bool,
        now: Timestamp,
    ) -> BTreeSet<CanaryStep> {
        let mut relapsed = progress.members.iter().filter(|one| one.has_relapsed);
        let is_in_doubt = relapsed.any(|one| one.is_counted_failure() || one.is_unsettled());
        let may_release = !self.paused.is_empty() && !is_in_doubt && !progress.is_stopped();
        let waiting: Vec<(usize, &MemberProgress)> = self.waiting(progress).collect();
        let is_due = std::mem::take(&mut self.is_round_due) && !waiting.is_empty();
        let is_fresh = self.is_fresh(progress, now);
        if self.unchecked.is_empty() && !is_fresh && (wants_start || may_release || is_due) {
            self.unchecked = canaries(progress).collect();
            self.passed.clear();
        }
        if is_in_doubt {
            for (index, member) in &waiting {
                if let (MemberState::Running { .. }, Some(run)) = (&member.state, member.run) {
                    let pause = CanaryStep::Pause(*index, run);
                    self.requests.entry(run).or_insert(pause);
                }
            }
        } else if may_release && is_fresh {
            for (run, index) in std::mem::take(&mut self.paused) {
                self.requests.insert(run, CanaryStep::Unpause(index, run));
            }
        }
        let checks = self.unchecked.iter().take(CHECKS_AT_ONCE);
        let mut steps: BTreeSet<_> = checks.map(|index| CanaryStep::Check(*index)).collect();
        steps.extend(self.requests.values());
        if steps.is_empty() && !waiting.is_empty() && canaries(progress).next().is_some() {
            let at = self.round_ended_at.map(|at| at.plus(INTERVAL));
            steps.insert(CanaryStep::Wait(at.unwrap_or_default()));
        }
        steps
    }

    /// The open runs that are not paused, and are not known to have begun.
    pub(super) fn waiting_runs(&self, progress: &FleetProgress) -> Vec<RunId> {
        let waiting = self.waiting(progress);
        waiting.filter_map(|(_, one)| one.open_run()).collect()
    }

    pub(super) fn on_checked(&mut self, index: usize, has_passed: bool, now: Timestamp) {
        self.unchecked.remove(&index);
        self.passed.extend(has_passed.then_some(index));
        if self.unchecked.is_empty() {
            self.round_ended_at = Some(now);
        }
    }

    pub(super) fn on_waited(&mut self, begun: Vec<RunId>) {
        self.begun.extend(begun);
        self.is_round_due = true;
    }

    pub(super) fn on_paused(&mut self, index: usize, run: RunId, is_paused: bool) {
        self.requests.remove(&run);
        if is_paused {
            self.paused.insert(run, index);
        } else {
            self.begun.insert(run);
        }
    }

    pub(super) fn on_unpaused(&mut self, run: RunId) {
        self.requests.remove(&run);
    }

    /// The clusters that have had their turn, and may begin at any time.
    fn waiting<'a>(
        &self,
        progress: &'a FleetProgress,
    ) -> impl Iterator<Item = (usize, &'a MemberProgress)> {
        let may_begin = |run| !self.begun.contains(&run) && !self.paused.contains_key(&run);
        let members = progress.members.iter().enumerate();
        members.filter(move |(_, one)| {
            let is_running = matches!(one.state, MemberState::Running { .. });
            one.blockage.is_some() || is_running && one.run.is_some_and(may_begin)
        })
    }
}

/// The canaries that are done.
fn canaries(progress: &FleetProgress) -> impl Iterator<Item = usize> {
    (0..progress.members.len()).filter(move |index| {
        let member = &progress.members[*index];
        progress.input.waves[member.wave].canary && member.state == MemberState::Done
    })
}
