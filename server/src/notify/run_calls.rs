//! Connects a run's model to the decision about its calls, for every kind of target.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_activities::windows::Zone;
use windlass_engine::secrets::scrub;
use windlass_engine::{RunEnd, RunId, Timestamp};
use windlass_history::local_time;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::run::calendar::calendar_of;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::{NotifyEvent, RunNeed};

use super::calls::{Call, CallLog, RunNeeds, RunnerPresence, decide};
use super::policy::CallPolicy;

/// Follows a run's id in the condition of `resolved`.
const RESOLVED: &str = "resolved";

impl RunNeeds {
    /// What a runner that stays knows. Only one that exits reports a run as `stopped`.
    pub(super) fn of(run: &RunModel, now: Timestamp) -> Self {
        let mut needs = run.needs(now);
        needs.retain(|need| need.event != NotifyEvent::Stopped);
        Self::with(run, needs, RunnerPresence::Stays, now)
    }

    /// What a runner knows that exits, and leaves the run without one.
    pub(super) fn without_runner(run: &RunModel, now: Timestamp) -> Self {
        Self::with(run, run.needs_without_runner(now), RunnerPresence::Leaves, now)
    }

    /// What a server knows that exits. A stop that was asked for may be a restart, which is news only
    /// for a run that waits for its window.
    pub(super) fn at_server_exit(run: &RunModel, now: Timestamp, is_requested: bool) -> Self {
        if is_requested && RunSchedule::of(&run.view).awaited_step().is_none() {
            Self::of(run, now).leaving()
        } else {
            Self::without_runner(run, now)
        }
    }

    /// For a process that makes no later call, but leaves no gap that would be news.
    pub(super) fn leaving(mut self) -> Self {
        if self.presence == RunnerPresence::Stays {
            self.presence = RunnerPresence::Leaves;
        }
        self
    }

    /// The key under which a message about this need is queued. Releases before 0.7 remembered
    /// their messages under the same keys.
    pub(super) fn condition(&self, need: &RunNeed) -> String {
        format!("{}/{}", self.run, need.occurrence)
    }

    /// What must hold for a call to be worth a retry; `None` for news, which stays true.
    pub(super) fn condition_of(&self, call: &Call) -> Option<String> {
        match call.needs.first() {
            Some(need) if need.manner.is_news() => None,
            Some(need) => Some(self.condition(need)),
            None => Some(format!("{}/{RESOLVED}", self.run)),
        }
    }

    fn with(
        run: &RunModel,
        mut needs: Vec<RunNeed>,
        mut presence: RunnerPresence,
        now: Timestamp,
    ) -> Self {
        let state = &run.view.state;
        if let Some(end) = &state.ended {
            // The run's end has its own message, which names what is unfinished.
            presence = if matches!(end, RunEnd::Completed(_)) && needs.is_empty() {
                RunnerPresence::Done
            } else {
                RunnerPresence::Leaves
            };
            needs.clear();
        }
        // News is stored until it is sent.
        for need in needs.iter_mut().filter(|need| need.manner.is_news()) {
            need.text = scrub(&need.text).into_owned();
        }
        let calendar = calendar_of(state);
        let zone = match &calendar {
            Some(calendar) => Zone::named(&calendar.zone),
            None => Zone::named(local_time::zone_name()),
        };
        let mut next_window = None;
        if let Some(calendar) = calendar.as_ref().filter(|_| !needs.is_empty()) {
            let mut openings = calendar.windows_from(now).map(|window| window.begins);
            next_window = openings.find(|begins| *begins > now);
        }
        Self { run: state.run, needs, next_window, zone, presence, now }
    }
}

/// The conditions that hold, by the ids of the open runs. A message is outdated once its first need
/// has gone, and `resolved` once a need is due again.
#[derive(Default)]
pub(super) struct CallConditions(BTreeMap<String, BTreeSet<String>>);

impl CallConditions {
    pub(super) fn note(&mut self, run: &RunNeeds) {
        if run.needs.is_empty() {
            self.0.remove(&run.run.to_string());
            return;
        }
        let mut holding: BTreeSet<_> = run.needs.iter().map(|it| it.occurrence.clone()).collect();
        if run.needs.iter().all(|it| it.manner.is_news() || it.is_pending(run.now)) {
            holding.insert(RESOLVED.to_owned());
        }
        self.0.insert(run.run.to_string(), holding);
    }

    pub(super) fn holds(&self, condition: &str) -> bool {
        let (run, rest) = condition.split_once('/').unwrap_or_default();
        self.0.get(run).map_or(rest == RESOLVED, |holding| holding.contains(rest))
    }
}

/// What one target has been told about each open run.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct CallLogs(BTreeMap<RunId, CallLog>);

impl CallLogs {
    /// Returns the calls to make now, and whether the log has changed. `known` has the conditions
    /// that a release before 0.7 has sent.
    pub(super) fn advance(
        &mut self,
        policy: CallPolicy,
        wants: impl Fn(NotifyEvent) -> bool,
        known: &BTreeSet<String>,
        run: &RunNeeds,
    ) -> (Vec<Call>, bool) {
        let mut log = self.0.remove(&run.run).unwrap_or_default();
        for need in &run.needs {
            if known.contains(&run.condition(need)) {
                log.inherit(policy, need, run.now);
            }
        }
        let (calls, after) = decide(policy, wants, &log, run);
        let has_changed = after != log;
        if after != CallLog::default() {
            self.0.insert(run.run, after);
        }
        (calls, has_changed)
    }

    pub(super) fn runs(&self) -> impl Iterator<Item = RunId> {
        self.0.keys().copied()
    }

    pub(super) fn forget(&mut self, run: RunId) {
        self.0.remove(&run);
    }

    pub(super) fn withdraw(&mut self, call: &str) {
        for log in self.0.values_mut() {
            log.withdraw(call);
        }
    }
}
