//! When the waves of a fleet are expected, if nothing fails and every gate is answered at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use windlass_activities::windows::{Calendar, Placement};
use windlass_engine::Timestamp;
use windlass_workflows::fleet::{FleetInput, FleetMember};
use windlass_workflows::{Plan, PlannedStep};

/// How a run's work is divided by its waits for windows, so that it can be placed at any time.
#[derive(Clone, Debug)]
pub struct WorkProfile {
    calendar: Option<Calendar>,
    /// The first one needs no window.
    parts: Vec<WorkPart>,
    /// When the plan itself ends.
    ends: Option<Timestamp>,
}

#[derive(Clone, Debug, Default)]
struct WorkPart {
    /// Where the plan has it.
    placement: Option<Placement>,
    /// Seconds of a pool's rounds, which stop when the window closes. They come first.
    in_rounds: u64,
    /// Seconds of other work and of soak times.
    rest: u64,
}

impl WorkProfile {
    pub fn of(plan: &Plan) -> Self {
        let next = |index: usize| plan.steps.get(index + 1);
        let is_later_night = |at: Timestamp| {
            plan.steps.iter().enumerate().any(|(index, step)| {
                let until = next(index).and_then(|next| next.expected_at);
                step.is_in_rounds() && step.expected_at < Some(at) && Some(at) < until
            })
        };
        let placements = plan.placements.iter().map(|placed| placed.placement);
        let placements: Vec<_> = placements
            .filter(|it| !is_later_night(it.begin_at))
            .collect();
        let part_of = |step: &PlannedStep| {
            placements.partition_point(|it| Some(it.begin_at) <= step.expected_at)
        };
        let mut parts = vec![WorkPart::default(); placements.len() + 1];
        for (part, placement) in parts[1..].iter_mut().zip(&placements) {
            part.placement = Some(*placement);
        }
        for (index, step) in plan.steps.iter().enumerate() {
            let part = &mut parts[part_of(step)];
            if step.is_in_rounds() {
                part.in_rounds += step.p50_seconds;
            } else if step.awaits_window_to().is_none() {
                // A soak time is no step, but a gap before the next one.
                let follows = next(index).filter(|next| {
                    next.awaits_window_to().is_some() || part_of(next) == part_of(step)
                });
                let gap = follows.and_then(|next| Some(next.expected_at?.since(step.expected_at?)));
                part.rest += step.p50_seconds.max(gap.unwrap_or_default().as_secs());
            }
        }
        Self {
            calendar: plan.calendar.clone(),
            parts,
            ends: plan.ends(),
        }
    }

    /// The work before a gate of the plan, so that its end is when the gate opens.
    pub fn before_gate(plan: &Plan, gate: &str) -> Option<Self> {
        let is_it = |step: &PlannedStep| step.gate.as_deref() == Some(gate);
        let index = plan.steps.iter().position(is_it)?;
        let opens = plan.steps[index].expected_at?;
        let mut part = plan.clone();
        part.steps.truncate(index + 1);
        part.placements
            .retain(|placed| placed.placement.begin_at < opens);
        Some(Self::of(&part))
    }

    /// Without the waits for windows.
    pub fn work(&self) -> Duration {
        Duration::from_secs(self.parts.iter().map(|it| it.in_rounds + it.rest).sum())
    }

    /// When the run ends by its own plan.
    pub fn planned_end(&self) -> Option<Timestamp> {
        self.ends
    }

    /// When the run ends if it starts at `turn`; `None` if the windows run out first.
    pub fn expected_end(&self, turn: Timestamp) -> Option<Timestamp> {
        let first = self.parts.get(1).and_then(|part| part.placement);
        let is_ready =
            |first: Placement| turn.plus(Duration::from_secs(self.parts[0].rest)) <= first.begin_at;
        // It waits for the same window as in its own plan.
        if first.is_some_and(is_ready) {
            return self.ends;
        }
        self.end(turn, self.work())
    }

    /// The same for a run whose work takes `work` instead.
    pub fn end(&self, start: Timestamp, work: Duration) -> Option<Timestamp> {
        let whole = self.work().as_secs();
        if whole == 0 {
            return Some(start.plus(work));
        }
        let scaled = |seconds: u64| Duration::from_secs(work.as_secs() * seconds / whole);
        let mut at = start;
        for part in &self.parts {
            let mut rounds = scaled(part.in_rounds);
            while let Some((calendar, planned)) = self.calendar.as_ref().zip(part.placement) {
                let need = planned.window.ends.since(planned.latest_start);
                let placed = calendar.place(at, need).ok()?;
                at = placed.begin_at;
                // The last round starts before the latest start, and ends after it.
                let room = placed.latest_start.since(at) + need / 4;
                if rounds <= room {
                    break;
                }
                rounds = rounds.saturating_sub(room);
                at = placed.window.ends;
            }
            at = at.plus(rounds + scaled(part.rest));
        }
        Some(at)
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WaveEstimate {
    pub begins: Timestamp,
    /// After the last soak.
    pub ends: Timestamp,
    /// How much longer it takes than without windows.
    pub stretch: Duration,
    /// Each cluster's turn and the end of its run, unless its windows run out.
    pub runs: Vec<(Timestamp, Option<Timestamp>)>,
}

/// `end` says when a cluster's run ends that gets its turn at a given time.
pub fn estimate_waves(
    input: &FleetInput,
    mut begins: Timestamp,
    end: impl Fn(&FleetMember, Timestamp) -> Option<Timestamp>,
) -> Vec<WaveEstimate> {
    let soak = Duration::from_secs(input.strategy.min_success_seconds);
    let unhindered =
        |member: &FleetMember, at: Timestamp| at.plus(Duration::from_secs(member.expected_seconds));
    let mut estimates = Vec::new();
    for wave in &input.waves {
        let place = |end: &dyn Fn(&FleetMember, Timestamp) -> Option<Timestamp>| {
            let mut free = BinaryHeap::from(vec![Reverse(begins); input.at_once(wave, 0)]);
            let mut runs = Vec::new();
            for member in &wave.clusters {
                let turn = free.pop().map_or(begins, |at| at.0);
                let ends = end(member, turn);
                free.push(Reverse(ends.unwrap_or(unhindered(member, turn)).plus(soak)));
                runs.push((turn, ends));
            }
            (free.iter().map(|at| at.0).max().unwrap_or(begins), runs)
        };
        let (ends, runs) = place(&end);
        let (bare, _) = place(&|member, at| Some(unhindered(member, at)));
        estimates.push(WaveEstimate {
            begins,
            ends,
            stretch: ends.since(bare),
            runs,
        });
        begins = ends;
    }
    estimates
}
