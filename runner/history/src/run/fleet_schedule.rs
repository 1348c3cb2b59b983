//! When the clusters of a fleet are expected to work, if nothing fails and every gate is answered
//! at once. The plan, the running fleet and `status` all choose the next cluster here.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use windlass_activities::windows::{Calendar, Window};
use windlass_engine::Timestamp;
use windlass_workflows::fleet::{FleetHistory, FleetInput, FleetMember, FleetWave, WorkPart};
use windlass_workflows::{Plan, PlannedStep};

use crate::run::calendar::calendar_in;

/// From a cluster's turn until its run can use a window.
const TIME_TO_START: Duration = Duration::from_mins(5);

/// How a run's work is divided by its waits for windows, so that it can be placed at any time.
#[derive(Clone, Debug)]
pub struct WorkProfile {
    calendar: Option<Calendar>,
    /// The first one needs no window.
    parts: Vec<WorkPart>,
    /// When the plan itself begins its first part in a window.
    begins: Option<Timestamp>,
    /// When the plan itself ends.
    ends: Option<Timestamp>,
}

/// A run's work, placed in its windows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WorkSpan {
    /// In its first window, if it needs one.
    pub begins: Timestamp,
    pub ends: Timestamp,
    pub first_window: Option<Window>,
    last_window: Option<Window>,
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
        let placements: Vec<_> = placements.filter(|it| !is_later_night(it.begin_at)).collect();
        let part_of = |step: &PlannedStep| {
            placements.partition_point(|it| Some(it.begin_at) <= step.expected_at)
        };
        let mut parts = vec![WorkPart::default(); placements.len() + 1];
        for (part, placement) in parts[1..].iter_mut().zip(&placements) {
            let need = placement.window.ends.since(placement.latest_start);
            part.need = Some(need.as_secs());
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
            begins: placements.first().map(|first| first.begin_at),
            ends: plan.ends(),
        }
    }

    /// As the fleet has recorded it, with the cluster's newest calendar.
    pub fn of_member(history: &FleetHistory, member: &FleetMember) -> Self {
        let changed = history.calendars_of(&member.name).last().cloned();
        Self::recorded(member, changed.or_else(|| calendar_in(&member.input.to_value())))
    }

    /// As the fleet has recorded it. Without parts, all of its work goes into one window.
    pub fn recorded(member: &FleetMember, calendar: Option<Calendar>) -> Self {
        let parts = member.forecast.iter().flat_map(|it| &it.parts);
        let mut parts: Vec<WorkPart> = parts.copied().collect();
        if parts.len() < 2 {
            let whole = WorkPart { need: Some(0), in_rounds: 0, rest: member.expected_seconds };
            parts = vec![WorkPart::default(), whole];
        }
        Self { calendar, parts, begins: None, ends: None }
    }

    pub fn parts(&self) -> &[WorkPart] {
        &self.parts
    }

    /// The work before a gate of the plan, so that its end is when the gate opens.
    pub fn before_gate(plan: &Plan, gate: &str) -> Option<Self> {
        let is_it = |step: &PlannedStep| step.gate.as_deref() == Some(gate);
        let index = plan.steps.iter().position(is_it)?;
        let opens = plan.steps[index].expected_at?;
        let mut part = plan.clone();
        part.steps.truncate(index + 1);
        part.placements.retain(|placed| placed.placement.begin_at < opens);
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

    /// When the run works if it starts at `turn`; `None` if the windows run out first.
    pub fn expected(&self, turn: Timestamp) -> Option<WorkSpan> {
        let mut span = self.span(turn, self.work())?;
        // It waits for the same window as in its own plan.
        if Some(turn.plus(Duration::from_secs(self.parts[0].rest))) <= self.begins {
            span.ends = self.ends?;
        }
        Some(span)
    }

    pub fn expected_end(&self, turn: Timestamp) -> Option<Timestamp> {
        Some(self.expected(turn)?.ends)
    }

    /// When a run ends whose work takes `work` instead.
    pub fn end(&self, start: Timestamp, work: Duration) -> Option<Timestamp> {
        Some(self.span(start, work)?.ends)
    }

    fn span(&self, start: Timestamp, work: Duration) -> Option<WorkSpan> {
        let mut span = WorkSpan {
            begins: start,
            ends: start.plus(work),
            first_window: None,
            last_window: None,
        };
        let whole = self.work().as_secs();
        if whole == 0 {
            return Some(span);
        }
        let scaled = |seconds: u64| Duration::from_secs(work.as_secs() * seconds / whole);
        let mut at = start;
        for part in &self.parts {
            let mut rounds = scaled(part.in_rounds);
            while let Some((calendar, need)) = self.calendar.as_ref().zip(part.need) {
                let need = Duration::from_secs(need);
                let placed = calendar.place(at, need).ok()?;
                at = placed.begin_at;
                if span.first_window.is_none() {
                    (span.begins, span.first_window) = (at, Some(placed.window));
                }
                span.last_window = Some(placed.window);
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
        span.ends = at;
        Some(span)
    }

    /// When its first useful window opens, and when that closes, if it does.
    ///
    /// The rest of an open window is useless if the run would end in the same window without it.
    /// The run would then only keep its place from the others until its next window. The same holds
    /// if the latest start passes while the run is planned and checked.
    fn opening(&self, now: Timestamp) -> Option<(Timestamp, Option<Timestamp>)> {
        let span = self.span(now.plus(TIME_TO_START), self.work())?;
        let Some(mut window) = span.first_window else {
            return Some((now, None));
        };
        let closes = |span: &WorkSpan| span.last_window.map(|last| last.ends);
        if window.begins <= now
            && let Some(later) = self.span(window.ends, self.work())
            && closes(&later) == closes(&span)
        {
            window = later.first_window?;
        }
        Some((window.begins.max(now), Some(window.ends)))
    }
}

/// Pending clusters, in a queue for each calendar. Those with the same calendar keep their order,
/// so a choice costs no more in a large wave than in a small one.
pub struct WindowQueue<'a> {
    queues: Vec<VecDeque<(usize, &'a WorkProfile)>>,
}

impl<'a> WindowQueue<'a> {
    /// Each cluster comes with a number that grows in the order of the list.
    pub fn of(clusters: impl IntoIterator<Item = (usize, &'a WorkProfile)>) -> Self {
        let mut queues: Vec<VecDeque<(usize, &WorkProfile)>> = Vec::new();
        for (number, profile) in clusters {
            let mut known = queues.iter();
            match known.position(|queue| queue[0].1.calendar == profile.calendar) {
                Some(position) => queues[position].push_back((number, profile)),
                None => queues.push(VecDeque::from([(number, profile)])),
            }
        }
        Self { queues }
    }

    /// Takes the cluster whose window opens first. Of those that can begin at the same time, it
    /// takes the one whose window closes first. A cluster without a window left comes last.
    pub fn pop(&mut self, now: Timestamp) -> Option<(usize, &'a WorkProfile)> {
        self.queues.retain(|queue| !queue.is_empty());
        let next = self.queues.iter_mut().min_by_key(|queue| {
            let (number, profile) = queue[0];
            let opening = profile.opening(now);
            let times = opening.map(|(opens, closes)| (opens, closes.is_none(), closes));
            (times.is_none(), times, number)
        });
        next?.pop_front()
    }
}

/// What is left to do on a cluster.
#[derive(Clone, Debug)]
pub enum MemberWork {
    Pending(WorkProfile),
    /// It has a place, until its run has ended at this time and it has soaked.
    UnderWay(Timestamp),
    /// It has no place, and is checked after the soak of its wave: at this time, if that has begun.
    AwaitsWave(Option<Timestamp>),
    Finished,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WaveEstimate {
    pub begins: Timestamp,
    /// After the last soak.
    pub ends: Timestamp,
    /// How much longer it takes than without windows.
    pub stretch: Duration,
    /// In the order of the wave's list.
    pub runs: Vec<RunEstimate>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunEstimate {
    pub turn: Timestamp,
    /// When a pending cluster's work begins.
    pub begins: Option<Timestamp>,
    /// When its run ends, unless its windows run out.
    pub ends: Option<Timestamp>,
}

/// `work` has an entry for each of the fleet's members. `failures` says how many count against
/// the limit of the wave at a position.
pub fn estimate_waves(
    input: &FleetInput,
    mut work: &[MemberWork],
    failures: impl Fn(usize) -> usize,
    mut begins: Timestamp,
) -> Vec<WaveEstimate> {
    let mut estimates = Vec::new();
    for (position, wave) in input.waves.iter().enumerate() {
        let (own, later) = work.split_at(wave.clusters.len());
        work = later;
        let places = WavePlaces {
            wave,
            work: own,
            count: input.at_once(wave, failures(position)).max(1),
            soak: Duration::from_secs(input.strategy.min_success_seconds),
            begins,
        };
        let (ends, runs) = places.fill(true);
        estimates.push(WaveEstimate {
            begins,
            ends,
            stretch: ends.since(places.fill(false).0),
            runs,
        });
        begins = ends;
    }
    estimates
}

/// The places that the strategy gives to the clusters of one wave.
struct WavePlaces<'a> {
    wave: &'a FleetWave,
    work: &'a [MemberWork],
    count: usize,
    soak: Duration,
    begins: Timestamp,
}

impl WavePlaces<'_> {
    /// Returns when the wave has ended and soaked, and the times of each run.
    fn fill(&self, keeps_windows: bool) -> (Timestamp, Vec<RunEstimate>) {
        let mut free = BinaryHeap::from(vec![Reverse(self.begins); self.count]);
        let idle = RunEstimate { turn: self.begins, begins: None, ends: None };
        let mut runs = vec![idle; self.work.len()];
        let mut pending = Vec::new();
        let wave_soak = Duration::from_secs(self.wave.strategy.soak_seconds.unwrap_or(0));
        let mut last = self.begins;
        for (index, work) in self.work.iter().enumerate() {
            match work {
                MemberWork::Pending(profile) => pending.push((index, profile)),
                MemberWork::UnderWay(ends) => {
                    runs[index].ends = Some(*ends);
                    // Adopted runs may be more than there are places.
                    free.push(Reverse(ends.plus(self.soak).max(self.begins)));
                    free.pop();
                    last = last.max(ends.plus(wave_soak));
                }
                MemberWork::AwaitsWave(until) => last = last.max(until.unwrap_or(last)),
                MemberWork::Finished => {}
            }
        }
        let group = |index: usize| self.wave.clusters[index].window_group;
        let groups = pending.chunk_by(|a, b| group(a.0).is_some() && group(a.0) == group(b.0));
        for clusters in groups {
            let mut queue = WindowQueue::of(clusters.iter().copied());
            while let Some(&Reverse(turn)) = free.peek()
                && let Some((index, profile)) = queue.pop(turn)
            {
                let span = keeps_windows.then(|| profile.expected(turn)).flatten();
                let work = Duration::from_secs(self.wave.clusters[index].expected_seconds);
                let ends = span.map_or(turn.plus(work), |span| span.ends);
                free.pop();
                free.push(Reverse(ends.plus(self.soak)));
                last = last.max(ends.plus(wave_soak));
                runs[index] = RunEstimate {
                    turn,
                    begins: span.map(|span| span.begins),
                    ends: span.map(|span| span.ends),
                };
            }
        }
        (free.iter().map(|at| at.0).fold(last, Ord::max), runs)
    }
}
