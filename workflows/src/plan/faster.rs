//! Proposes the one line of options with which a run takes the fewest windows, and is still safe.
//!
//! The aim is the fewest windows at median times. Of the values that reach it, the plan takes the
//! lowest that still does if the nodes of the pools that may be raised take their P90. If none
//! has that much slack, it takes the lowest of those with the most. It adds `--side-by-side` if that
//! saves a window too, or if the same windows then have more slack, or fewer nodes down at once.
//! It promises no window that quick hops would save without it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::openshift::estimate::at_once;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::preflight::Headroom;
use windlass_cluster::PoolName;

use super::changes;
use super::nights::PoolWork;
use super::sources::PlanSources;
use super::timeline::RunTimeline;
use crate::update::lanes::{Lanes, most_down};

/// The label of the details that only the full plan shows.
pub const SAFETY_FACT: &str = "its limits";

/// Between the median time of a node and its P90, so many times are tried.
const SLACK_STEPS: u32 = 4;

/// A higher `maxUnavailable`, by pool.
type RaisedPools = BTreeMap<PoolName, u32>;

/// The proposal, and why the cluster can bear it. Each line has its label. Empty if nothing saves or
/// protects a window.
pub(super) fn advice(sources: &PlanSources<'_>) -> Vec<(&'static str, String)> {
    let draft = sources.draft;
    let Some(timeline) = RunTimeline::of(draft) else {
        return Vec::new();
    };
    let pools: Vec<PoolState> = timeline.pools().map(|it| it.pool.clone()).collect();
    let may_pair =
        timeline.settings.needs_one_pool().is_none() && changes::waiting(sources).is_none();
    let lanes = Lanes::of(&pools, &draft.findings.side_pools, &draft.waves).filter(|_| may_pair);
    let proposal = Proposal::best(&timeline, &draft.findings.headroom, lanes.as_ref());
    proposal.map_or_else(Vec::new, |it| it.lines())
}

/// The run in series or in lanes, with what the cluster allows then.
#[derive(Clone, Copy)]
struct Schedules<'a> {
    timeline: &'a RunTimeline<'a>,
    headroom: &'a BTreeMap<String, Headroom>,
    lanes: Option<&'a Lanes>,
}

impl Schedules<'_> {
    /// The most that each pool may have, where that is more than it has.
    fn allowed(&self) -> RaisedPools {
        let allowed = self.timeline.pools().filter_map(|PoolWork { pool, .. }| {
            let room = self.headroom.get(pool.name.as_str())?;
            let most = self.lanes.map_or(room.nodes, |_| room.nodes_beside);
            (most > at_once(pool.nodes, &pool.max_unavailable)).then(|| (pool.name.clone(), most))
        });
        allowed.collect()
    }

    /// `slack` says how far the nodes of the pools that may be raised are from their median to their
    /// P90, in [`SLACK_STEPS`].
    fn windows(&self, raised: &RaisedPools, slack: u32) -> Option<usize> {
        let node = self.timeline.settings.estimates().node;
        let spread = Duration::from_secs(node.p90_seconds.saturating_sub(node.p50_seconds));
        let allowed = self.allowed();
        self.timeline.windows(self.lanes, &|planned| {
            let mut work = planned.clone();
            if allowed.contains_key(&work.pool.name) {
                work.node += spread * slack / SLACK_STEPS;
            }
            if let Some(slots) = raised.get(&work.pool.name) {
                work.pool.max_unavailable = slots.to_string();
                let room = self.headroom[work.pool.name.as_str()];
                let by_budgets = Duration::from_secs(room.budget_seconds) / work.rounds().max(1);
                work.node = work.node.max(by_budgets);
            }
            work
        })
    }

    /// The lowest values with which the run takes no more than `goal` windows.
    fn lowest(&self, goal: usize, slack: u32) -> Option<RaisedPools> {
        let reaches = |it: &RaisedPools| self.windows(it, slack).is_some_and(|it| it <= goal);
        let allowed = self.allowed();
        let own = |name: &PoolName| {
            let mut pools = self.timeline.pools().map(|it| &it.pool);
            let pool = pools.find(|it| it.name == *name);
            pool.map_or(1, |it| at_once(it.nodes, &it.max_unavailable))
        };
        let with = |mut raised: RaisedPools, pool: &PoolName, slots: u32| {
            raised.insert(pool.clone(), slots);
            raised.retain(|pool, slots| *slots > own(pool));
            raised
        };
        // First one limit for all pools, since the widest decides how many nodes are down at once.
        let capped = |cap: u32| {
            let all = allowed.iter();
            all.fold(RaisedPools::new(), |raised, (pool, most)| with(raised, pool, cap.min(*most)))
        };
        let highest = allowed.values().copied().max().unwrap_or(1);
        let mut raised = (1..=highest).map(capped).find(reaches)?;
        for (pool, most) in raised.clone() {
            let mut lower = (1..most).map(|slots| with(raised.clone(), &pool, slots));
            if let Some(enough) = lower.find(reaches) {
                raised = enough;
            }
        }
        Some(raised)
    }
}

struct Proposal<'a> {
    schedules: Schedules<'a>,
    raised: RaisedPools,
    /// How slow the nodes may be, in [`SLACK_STEPS`].
    slack: u32,
    /// The windows of the run as it is planned, and with the proposal.
    planned: usize,
    fewest: usize,
}

impl<'a> Proposal<'a> {
    /// `lanes` are those that `--side-by-side` would give, if the run may have it.
    fn best(
        timeline: &'a RunTimeline<'a>,
        headroom: &'a BTreeMap<String, Headroom>,
        lanes: Option<&'a Lanes>,
    ) -> Option<Self> {
        let planned = timeline.planned_windows()?;
        let given = Schedules { timeline, headroom, lanes: timeline.lanes };
        let has_room = |pool: &PoolState| {
            headroom.get(pool.name.as_str()).is_some_and(|it| it.has_room_beside)
        };
        let lanes = lanes.filter(|it| it.main.iter().all(has_room));
        let paired = lanes.map(|_| Schedules { lanes, ..given });
        let each = [given].into_iter().chain(paired);
        let each = each.filter_map(|schedules| Self::with(schedules, planned));
        // Of equals, the first is taken, which lacks the switch.
        let best = each.min_by_key(|it| (it.fewest, Reverse(it.slack), it.most_down()))?;
        (!best.raised.is_empty() || best.adds_lanes()).then_some(best)
    }

    /// `None` if it saves none of the `planned` windows, and does not keep to them at the P90 either.
    fn with(schedules: Schedules<'a>, planned: usize) -> Option<Self> {
        let fewest = schedules.windows(&schedules.allowed(), 0)?.min(planned);
        let least_slack = if fewest < planned { 0 } else { SLACK_STEPS };
        (least_slack..=SLACK_STEPS).rev().find_map(|slack| {
            Some(Self {
                schedules,
                raised: schedules.lowest(fewest, slack)?,
                slack,
                planned,
                fewest,
            })
        })
    }

    fn adds_lanes(&self) -> bool {
        self.schedules.lanes.is_some() && self.schedules.timeline.lanes.is_none()
    }

    /// With the values that the person has given for other pools, since it replaces their option.
    fn options(&self) -> String {
        let mut sizes = self.schedules.timeline.settings.max_unavailable.clone();
        sizes.extend(self.raised.iter().map(|(pool, it)| (pool.clone(), it.to_string())));
        let sizes: Vec<String> = sizes.iter().map(|(pool, it)| format!("{pool}={it}")).collect();
        let sizes = format!("--max-unavailable {}", sizes.join(","));
        let sizes = (!self.raised.is_empty()).then_some(sizes.as_str());
        let words = sizes.into_iter().chain(self.adds_lanes().then_some("--side-by-side"));
        words.collect::<Vec<_>>().join(" ")
    }

    /// How many nodes are then down at once.
    fn most_down(&self) -> u32 {
        let Schedules { timeline, lanes, .. } = self.schedules;
        let pools: Vec<PoolState> = timeline.pools().map(|it| it.pool.clone()).collect();
        let widest = self.raised.values().copied().max().unwrap_or(0);
        let together = lanes.map(|it| widest.max(most_down(&it.main)) + most_down(&it.side));
        widest.max(most_down(&pools)).max(together.unwrap_or(0))
    }

    fn lines(&self) -> Vec<(&'static str, String)> {
        let Self { planned, fewest, .. } = *self;
        let windows = if fewest == 1 { "window" } else { "windows" };
        let with_luck = self.schedules.timeline.windows_with_quick_hops();
        let gain = if fewest >= planned {
            "protects a window against slow nodes".to_owned()
        } else if with_luck.is_some_and(|it| it <= fewest) {
            "protects a window against slow hops".to_owned()
        } else {
            format!("takes {fewest} {windows}, not {planned}")
        };
        let (options, down) = (self.options(), self.most_down());
        let pools = self.schedules.timeline.pools();
        let pools = pools.filter(|it| self.adds_lanes() || self.raised.contains_key(&it.pool.name));
        let rooms = pools.filter_map(|it| self.schedules.headroom.get(it.pool.name.as_str()));
        let (budgets, unprotected) = rooms.fold((0, 0), |(budgets, unprotected), room| {
            (room.budgets.max(budgets), room.unprotected.max(unprotected))
        });
        let why = "their pods have room, PDBs hold, and replicas without a PDB keep a ready pod";
        vec![
            ("faster", format!("{options} {gain}; up to {down} nodes are then down at once")),
            ("faster", why.to_owned()),
            (
                SAFETY_FACT,
                format!(
                    "the room is judged with the fullest nodes down; the pace of the PDBs is \
                     counted ({budgets}); of workloads without one ({unprotected}), the run can't \
                     see a quorum"
                ),
            ),
        ]
    }
}

#[cfg(test)]
mod tests;
