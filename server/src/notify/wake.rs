//! Keeps a runner that was asleep, or has just started, from calling about what is long over.
//!
//! A step turns overdue, and a finding due or urgent, by time alone. So after a gap they look so
//! before the runner has read the cluster. Each such need says when its reading was made, and stays
//! pending until that is after the gap. The waits report anew after a sleep, and so do most
//! rechecks. Others report only a change, so their silence counts once the runner has reached its
//! cluster for long enough.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_engine::{RunId, Timestamp};
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::{NeedReading, NotifyEvent, RunNeed};

use super::calls::{RunNeeds, RunnerPresence};

/// A notifier that is awake looks at each run every second. This is on the machine's clock, which
/// goes on in a suspension, and which a simulator does not speed up.
const GAP: Duration = Duration::from_secs(30);

/// A step that reports at all has done so by then.
const FIRST_REPORT: Duration = Duration::from_mins(2);

/// A runner has read even a large cluster by then.
const FIRST_READ: Duration = Duration::from_mins(10);

#[derive(Default)]
pub(super) struct WakeWatch(BTreeMap<RunId, Waking>);

/// The last time that a runner started or woke. Times are the run's, unless a field says otherwise.
struct Waking {
    /// The last look, on the machine's clock and on the run's.
    looked_at: (Timestamp, Timestamp),
    began: Timestamp,
    /// Earlier readings are old.
    fresh_from: Timestamp,
    /// Until then the runner may not have read the cluster.
    unread_until: Timestamp,
    /// On the machine's clock. `None` after a start, when every step's report is this runner's.
    woke_at: Option<Timestamp>,
}

impl Waking {
    fn new(machine: Timestamp, now: Timestamp) -> Self {
        Self {
            looked_at: (machine, now),
            began: now,
            fresh_from: (now.to_datetime() - FIRST_READ).into(),
            unread_until: now.plus(FIRST_READ),
            woke_at: None,
        }
    }

    fn look(&mut self, machine: Timestamp, now: Timestamp, is_cut_off: bool) {
        let (last_machine, last) = self.looked_at;
        if machine.since(last_machine) >= GAP {
            *self = Self {
                // A report can be made between a look and the sleep, or the wake and a look.
                fresh_from: last.plus(now.since(last) / 2),
                woke_at: Some(machine),
                ..Self::new(machine, now)
            };
        }
        self.looked_at = (machine, now);
        // A runner that is cut off calls about that.
        if is_cut_off && now < self.unread_until {
            self.unread_until = now.plus(FIRST_READ);
        }
    }

    fn may_be_over(&self, need: &RunNeed) -> bool {
        let (machine, now) = self.looked_at;
        // A simulator's minutes can pass before the first answer.
        let has_just_woken = self.woke_at.is_some_and(|at| machine.since(at) < GAP);
        let is_own_report = need.event == NotifyEvent::Stuck && self.woke_at.is_none();
        match need.reading {
            NeedReading::Needless => false,
            NeedReading::Missing => has_just_woken || now.since(self.began) < FIRST_REPORT,
            NeedReading::Since(at) => {
                let is_unread = has_just_woken || (self.began..self.unread_until).contains(&now);
                at < self.fresh_from && is_unread && !is_own_report
            }
        }
    }
}

impl WakeWatch {
    /// Makes the needs pending that may rest on what was known before a gap. `machine` is the time
    /// on the machine's clock.
    pub(super) fn hold(
        &mut self,
        run: &RunModel,
        mut all: RunNeeds,
        machine: Timestamp,
    ) -> RunNeeds {
        let now = all.now;
        let waking = self.0.entry(all.run);
        let waking = waking.or_insert_with(|| Waking::new(machine, now));
        waking.look(machine, now, run.obstacle.is_some());
        // No later reading follows an exit, and a finding still holds the next runner up.
        let stays = all.presence == RunnerPresence::Stays;
        for need in &mut all.needs {
            if (stays || need.event == NotifyEvent::Stuck) && waking.may_be_over(need) {
                need.due_at = need.due_at.max(now.plus(FIRST_REPORT));
            }
        }
        all
    }

    /// Forgets the other runs.
    pub(super) fn retain(&mut self, is_open: impl Fn(RunId) -> bool) {
        self.0.retain(|run, _| is_open(*run));
    }
}
