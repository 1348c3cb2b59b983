//! A run's steps, reduced to their times, so that it can be placed in its calendar again with another
//! pace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::round::{AwaitRound, PoolProgress, RoundGoal};
use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::Timestamp;
use windlass_engine::dry_run::DryRunStep;

use super::nights::{Nights, PoolWork};
use super::oracle::Draft;
use super::predicted::input;
use crate::update::lanes::Lanes;
use crate::update::settings::UpdateSettings;

#[derive(Clone)]
pub(super) enum TimelinePart {
    /// The wait for a window in which this step has so many seconds.
    Window(String, u64),
    Rounds(PoolWork),
    Work(Duration),
}

pub(super) struct RunTimeline<'a> {
    pub(super) settings: &'a UpdateSettings,
    pub(super) begins: Timestamp,
    pub(super) parts: Vec<TimelinePart>,
    /// Set if the run is planned side by side.
    pub(super) lanes: Option<&'a Lanes>,
}

impl<'a> RunTimeline<'a> {
    /// `None` unless it is a run in rounds that reaches its end.
    pub(super) fn of(draft: &'a Draft) -> Option<Self> {
        let settings = &draft.options.settings;
        if !settings.rounds || draft.dry_run.end.is_err() {
            return None;
        }
        let begins = draft.steps().first()?.begins;
        let mut opens = begins;
        let mut parts = Vec::new();
        for timed in draft.steps() {
            let work = timed.ends.max(opens).since(timed.begins.max(opens));
            let mut part = TimelinePart::Work(work);
            if let DryRunStep::Activity { asked, result } = &timed.what {
                if let Some(find) = input::<FindWindow>(asked) {
                    opens = result.as_ref().ok()?.to::<Placement>().ok()?.begin_at;
                    part = TimelinePart::Window(find.step, find.need_seconds);
                } else if input::<AwaitRound>(asked).is_some_and(|it| it.goal == RoundGoal::Room) {
                    let pool = result.as_ref().ok()?.to::<PoolProgress>().ok()?.pool;
                    let nights = draft.nights.iter().find(|it| it.pool().name == pool)?;
                    part = TimelinePart::Rounds(nights.work.clone());
                }
            }
            parts.push(part);
        }
        Some(Self { settings, begins, parts, lanes: draft.lanes.as_ref() })
    }

    /// The pools that roll in rounds.
    pub(super) fn pools(&self) -> impl Iterator<Item = &PoolWork> {
        self.parts.iter().filter_map(|part| match part {
            TimelinePart::Rounds(work) => Some(work),
            TimelinePart::Window(..) | TimelinePart::Work(_) => None,
        })
    }

    pub(super) fn planned_windows(&self) -> Option<usize> {
        self.windows(self.lanes, &PoolWork::clone)
    }

    /// The same if the steps outside the pools' rounds, which are mostly the hops, are a fifth quicker
    /// than their median. That is well within the vendor's range.
    pub(super) fn windows_with_quick_hops(&self) -> Option<usize> {
        let quick = |part: &TimelinePart| match part {
            TimelinePart::Work(time) => TimelinePart::Work(*time * 4 / 5),
            TimelinePart::Window(..) | TimelinePart::Rounds(_) => part.clone(),
        };
        let parts = self.parts.iter().map(quick).collect();
        Self { parts, ..*self }.planned_windows()
    }

    /// In how many windows the run works, if each pool goes at the `pace` that is given for it.
    /// `None` if the windows run out.
    pub(super) fn windows(
        &self,
        lanes: Option<&Lanes>,
        pace: &dyn Fn(&PoolWork) -> PoolWork,
    ) -> Option<usize> {
        let calendar = self.settings.windows.as_ref()?;
        let mut now = self.begins;
        let mut last_of_step = BTreeMap::new();
        let mut placed = Vec::new();
        for part in &self.parts {
            match part {
                TimelinePart::Window(step, needs) => {
                    let placement = calendar.place(now, Duration::from_secs(*needs)).ok()?;
                    last_of_step.insert(step, placement.window.ends);
                    now = placement.begin_at;
                }
                TimelinePart::Work(time) => now = now.plus(*time),
                TimelinePart::Rounds(work) => {
                    if let Some(lanes) = lanes.filter(|it| it.has(&work.pool.name)) {
                        let work_of = |pool: &PoolState| {
                            let mut all = self.pools();
                            pace(all.find(|it| it.pool.name == pool.name).unwrap_or(work))
                        };
                        let both = Nights::of_lanes(self.settings, lanes, now, work_of);
                        placed.extend(both.into_iter().flatten());
                        // The lanes come last, and nothing after them needs a window.
                        break;
                    }
                    let nights = Nights::of(self.settings, pace(work), now);
                    now = nights.ends;
                    placed.push(nights);
                }
            }
        }
        let windows = placed.iter().flat_map(|nights| &nights.windows);
        let mut closes: BTreeSet<_> = windows.map(|(it, _)| it.window.ends).collect();
        closes.extend(last_of_step.into_values());
        let fits = placed.iter().all(|nights| nights.refusal.is_none());
        fits.then_some(closes.len())
    }
}
