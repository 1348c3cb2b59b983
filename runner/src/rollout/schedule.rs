//! When the waves of a fleet are expected, if nothing fails and every gate is answered at once.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use windlass_activities::windows::Calendar;
use windlass_engine::Timestamp;
use windlass_workflows::Plan;
use windlass_workflows::fleet::{FleetInput, FleetMember};

/// How a run's work is divided by its waits for windows, so that it can be placed at any time.
#[derive(Clone, Debug)]
pub struct WorkProfile {
    calendar: Option<Calendar>,
    /// The time that must be left in a window, and the weight of the work that follows. The first
    /// part needs no window.
    parts: Vec<(Option<Duration>, u64)>,
}

impl WorkProfile {
    pub fn of(plan: &Plan) -> Self {
        let placements = || plan.placements.iter().map(|placed| placed.placement);
        let needs = placements().map(|one| (Some(one.window.ends.since(one.latest_start)), 0));
        let mut parts: Vec<_> = std::iter::once((None, 1)).chain(needs).collect();
        for step in &plan.steps {
            let earlier = placements().filter(|one| Some(one.begin_at) <= step.expected_at);
            parts[earlier.count()].1 += step.p50_seconds;
        }
        Self {
            calendar: plan.calendar.clone(),
            parts,
        }
    }

    /// When a run that works for `work` ends; `None` if the windows run out first.
    pub fn end(&self, start: Timestamp, work: Duration) -> Option<Timestamp> {
        let whole: u64 = self.parts.iter().map(|(_, weight)| weight).sum();
        let mut at = start;
        let mut weighed = 0;
        let mut done = 0;
        for (need, weight) in &self.parts {
            if let Some((calendar, need)) = self.calendar.as_ref().zip(*need) {
                at = calendar.place(at, need).ok()?.begin_at;
            }
            weighed += weight;
            let until = work.as_secs() * weighed / whole;
            at = at.plus(Duration::from_secs(until - done));
            done = until;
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
