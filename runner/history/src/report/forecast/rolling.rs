//! How far the rounds of a pool have come. The plan has one step for all of its nights.

use std::time::Duration;

use windlass_activities::meaning::StepRole;
use windlass_activities::openshift::round::PoolProgress;
use windlass_activities::windows::Calendar;
use windlass_cluster::PoolName;
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepView};
use windlass_workflows::PlannedStep;
use windlass_workflows::plan::PoolRounds;

use crate::report::cause::{Situation, released_summary};
use crate::report::rounds::pool_before;
use crate::run::cards::plays;

/// The pace comes from this many of the latest steps, since the live view asks for every frame.
const RECENT_STEPS: usize = 40;

/// Fewer nodes say less about the next one than the plan does.
const FEWEST_TIMED: usize = 3;

pub(super) struct RollingPool {
    /// The index of its rounds in the plan.
    pub(super) step: usize,
    /// How many nodes waited before its first round.
    total: u32,
    latest: PoolProgress,
    last_opened_at: Timestamp,
    /// The median time of its own nodes.
    pace: Option<Duration>,
}

impl RollingPool {
    /// The pool that has had a round and still has nodes to finish. Of two lanes, only the longer
    /// one has time in the plan, and so a part in the forecast.
    pub(super) fn of(run: &Situation<'_>) -> Option<Self> {
        let steps = &run.view.steps;
        let opens = |step: &StepView| plays(step, StepRole::OpensRound);
        let planned_step = |pool: &PoolName| {
            let is_its = |it: &PlannedStep| it.pool.as_deref() == Some(pool.as_str());
            run.planned.iter().position(|it| it.is_in_rounds() && it.p50_seconds > 0 && is_its(it))
        };
        let mut rounds = steps.iter().enumerate().rev().filter(|(_, it)| opens(it));
        let (index, pool, step) = rounds.find_map(|(index, round)| {
            let pool = pool_before(round)?.pool;
            planned_step(&pool).map(|step| (index, pool, step))
        })?;
        let (last, later) = steps[index..].split_first()?;
        let ends_its_rounds = |step: &StepView| {
            plays(step, StepRole::EndsRounds)
                && matches!(&step.kind, StepKind::Activity { input, .. }
                    if input.to_value()["pool"] == pool.as_str())
        };
        if later.iter().any(ends_its_rounds) {
            return None;
        }
        let opening = released_summary(last);
        let first = pool_before(
            steps.iter().find(|step| opens(step) && released_summary(step) == opening)?,
        )?;
        let recent = steps.iter().rev().filter_map(pool_after);
        let recent: Vec<PoolProgress> =
            recent.filter(|seen| seen.pool == pool).take(RECENT_STEPS).collect();
        let latest = recent.first().unwrap_or(&first).clone();
        if latest.waiting == 0 && latest.under_way.is_empty() {
            return None;
        }
        let mut took: Vec<u64> = recent.into_iter().flat_map(|it| it.took_seconds).collect();
        took.sort_unstable();
        let total = first.waiting.max(1);
        Some(Self {
            step,
            total,
            latest,
            last_opened_at: last.started_at,
            pace: (took.len() >= FEWEST_TIMED).then(|| Duration::from_secs(took[took.len() / 2])),
        })
    }

    /// The share of the planned work that its waiting nodes stand for.
    pub(super) fn work_left(&self, planned: &PlannedStep) -> Duration {
        Duration::from_secs(planned.p50_seconds).saturating_mul(self.latest.waiting) / self.total
    }

    /// The rounds to come, and when the nodes under way have made room for them.
    pub(super) fn rest(&self, planned: PoolRounds, earliest: Timestamp) -> (PoolRounds, Timestamp) {
        let node = self.pace.unwrap_or(planned.node);
        let count = planned.count.saturating_mul(self.latest.waiting).div_ceil(self.total);
        let back = self.latest.under_way.values().map(|since| since.plus(node));
        (PoolRounds { count, node, ..planned }, back.fold(earliest, Timestamp::max))
    }

    /// False after `resume --now`, which lets its rounds start outside a window.
    pub(super) fn keeps_to(&self, calendar: &Calendar) -> bool {
        let window = calendar.first_from(self.last_opened_at);
        window.is_ok_and(|window| window.begins <= self.last_opened_at)
    }
}

fn pool_after(step: &StepView) -> Option<PoolProgress> {
    pool_before(step)?;
    step.output.as_ref()?.to().ok()
}
