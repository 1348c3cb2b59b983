//! Spreads a pool's rounds over the windows of a calendar.

use std::time::Duration;

use windlass_activities::openshift::estimate::{ENOUGH, at_once};
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::windows::{Calendar, CalendarError, Placement};
use windlass_engine::Timestamp;

use crate::Options;
use crate::run::ROUND_CHECKS;
use crate::update::lanes::Lanes;
use crate::update::settings::UpdateSettings;

/// The health check at the start of a window.
const CHECKS: Duration = Duration::from_secs(60);

/// Rounds to come. The plan and the forecast of an open run both place them with this.
#[derive(Clone, Copy, Debug)]
pub struct PoolRounds {
    pub count: u32,
    /// The median time of a node.
    pub node: Duration,
    /// How long the window must stay open for a round to start.
    pub needs: Duration,
}

/// What a round needs once the run goes by the pool's own nodes.
#[derive(Clone, Copy)]
struct LaterNeeds {
    /// How many rounds come before that.
    rounds: u32,
    /// Until then, a pool in the other lane sets the last start.
    not_before: Timestamp,
    needs: Duration,
}

struct PlacedRounds {
    /// Each window, and how many rounds start in it.
    windows: Vec<(Placement, u32)>,
    ends: Timestamp,
    refusal: Option<CalendarError>,
}

impl PoolRounds {
    /// The rounds that a planned step of this median time stands for.
    pub fn of_step(options: &Options, p50_seconds: u64, needs: Duration) -> Self {
        let node = options.settings.estimates().node.p50_seconds.max(1);
        Self {
            count: u32::try_from(p50_seconds.div_ceil(node)).unwrap_or(u32::MAX),
            node: Duration::from_secs(node),
            needs,
        }
    }

    /// When the last node is back; `None` if the windows run out first.
    pub fn ends(self, calendar: &Calendar, begins: Timestamp) -> Option<Timestamp> {
        let placed = self.place(Some(calendar), begins, None);
        placed.refusal.is_none().then_some(placed.ends)
    }

    /// For each window: when its first round starts, and how many do.
    pub fn starts(self, calendar: &Calendar, begins: Timestamp) -> Vec<(Timestamp, u32)> {
        let windows = self.place(Some(calendar), begins, None).windows.into_iter();
        windows.map(|(it, rounds)| (it.begin_at, rounds)).collect()
    }

    fn place(
        self,
        calendar: Option<&Calendar>,
        begins: Timestamp,
        later: Option<LaterNeeds>,
    ) -> PlacedRounds {
        let mut placed = PlacedRounds { windows: Vec::new(), ends: begins, refusal: None };
        let Some(calendar) = calendar else {
            placed.ends = begins.plus(self.node * self.count);
            return placed;
        };
        let needs_at = |done: u32, at: Timestamp| match later {
            Some(later) if done >= later.rounds && at >= later.not_before => later.needs,
            Some(_) | None => self.needs,
        };
        let mut done = 0;
        let mut from = begins;
        while done < self.count {
            // The checks of the first window are over when the rollout begins.
            let (reserve, checks) = if placed.windows.is_empty() {
                (Duration::ZERO, Duration::ZERO)
            } else {
                (ROUND_CHECKS, CHECKS)
            };
            let placement = match calendar.place(from, needs_at(done, from) + reserve) {
                Ok(placement) => {
                    Placement { latest_start: placement.latest_start.plus(reserve), ..placement }
                }
                Err(refusal) => {
                    placed.refusal = Some(refusal);
                    break;
                }
            };
            let close = placement.latest_start.plus(needs_at(done, from));
            let before = done;
            placed.ends = placement.begin_at.plus(checks);
            loop {
                placed.ends = placed.ends.plus(self.node);
                done += 1;
                if done == self.count || placed.ends.plus(needs_at(done, placed.ends)) > close {
                    break;
                }
            }
            placed.windows.push((placement, done - before));
            from = placement.window.ends;
        }
        placed
    }
}

/// A pool whose rounds are to be placed.
#[derive(Clone)]
pub(super) struct PoolWork {
    pub(super) pool: PoolState,
    /// Whether each round leaves time for a playbook.
    pub(super) has_rhel: bool,
    /// The time of a node.
    pub(super) node: Duration,
}

impl PoolWork {
    /// With median times.
    pub(super) fn of(settings: &UpdateSettings, pool: PoolState, has_rhel: bool) -> Self {
        Self { pool, has_rhel, node: Duration::from_secs(settings.estimates().node.p50_seconds) }
    }

    fn slots(&self) -> u32 {
        at_once(self.pool.nodes, &self.pool.max_unavailable)
    }

    pub(super) fn rounds(&self) -> u32 {
        self.pool.nodes_to_update().div_ceil(self.slots())
    }
}

/// A pool's rollout, placed in the run's windows.
#[derive(Clone)]
pub struct Nights {
    pub(super) work: PoolWork,
    pub(super) ends: Timestamp,
    /// Each window, and how many nodes are updated in it.
    pub(super) windows: Vec<(Placement, u32)>,
    /// Why the calendar has no room for the rest.
    pub(super) refusal: Option<CalendarError>,
}

impl Nights {
    pub(super) fn of(settings: &UpdateSettings, work: PoolWork, begins: Timestamp) -> Self {
        Self::beside(settings, work, begins, begins)
    }

    /// Places the side lane, and then the main lane beside it. `work_of` gives each pool its pace.
    pub(super) fn of_lanes(
        settings: &UpdateSettings,
        lanes: &Lanes,
        begins: Timestamp,
        work_of: impl Fn(&PoolState) -> PoolWork,
    ) -> [Vec<Self>; 2] {
        let mut other_ends = begins;
        [&lanes.side, &lanes.main].map(|lane| {
            let mut at = begins;
            let place = |pool| {
                let nights = Self::beside(settings, work_of(pool), at, other_ends);
                at = nights.ends;
                nights
            };
            let placed = lane.iter().map(place).collect();
            other_ends = at;
            placed
        })
    }

    /// Pools of the other lane wait until `other_ends`.
    fn beside(
        settings: &UpdateSettings,
        work: PoolWork,
        begins: Timestamp,
        other_ends: Timestamp,
    ) -> Self {
        let playbook = settings.playbook_needs() * u32::from(work.has_rhel);
        let needs = settings.round_needs(work.pool.nodes).plus(playbook);
        let (node, slots) = (work.node, work.slots());
        let rounds = PoolRounds { count: work.rounds(), node, needs: needs.at_first() };
        let later = LaterNeeds {
            rounds: u32::try_from(ENOUGH).map_or(u32::MAX, |it| it.div_ceil(slots)),
            not_before: other_ends,
            needs: needs.after(&[node.as_secs(); ENOUGH]),
        };
        let placed = rounds.place(settings.windows.as_ref(), begins, Some(later));
        let mut left = work.pool.nodes_to_update();
        let mut windows = Vec::new();
        for (placement, rounds) in placed.windows {
            let nodes = left.min(rounds.saturating_mul(slots));
            windows.push((placement, nodes));
            left -= nodes;
        }
        Self { work, ends: placed.ends, windows, refusal: placed.refusal }
    }

    pub(super) fn pool(&self) -> &PoolState {
        &self.work.pool
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rounds_take_their_time_without_windows_too() {
        let node = Duration::from_secs(300);
        let rounds = PoolRounds { count: 30, node, needs: node };
        let begins = Timestamp::from_micros(0);
        assert_eq!(rounds.place(None, begins, None).ends.since(begins), node * 30);
    }

    /// Nodes take 18 minutes. The estimate reserves 29 for a round, and five nodes make that 22½.
    #[test]
    fn after_five_nodes_a_window_has_room_for_a_later_round() {
        let slot = json!({"days": ["thu"], "from": "00:00", "until": "02:15"});
        let settings = json!({"windows": {"zone": "UTC", "slots": [slot]}});
        let settings: UpdateSettings = serde_json::from_value(settings).unwrap();
        let pool = json!({"name": "worker", "paused": true, "target": "b", "rolled_out": "a",
            "nodes": 9, "max_unavailable": "1"});
        let work = PoolWork::of(&settings, serde_json::from_value(pool).unwrap(), false);
        let begins = Timestamp::from_micros(0);
        let first_night =
            |other_ends| Nights::beside(&settings, work.clone(), begins, other_ends).windows[0].1;
        assert_eq!(first_night(begins), 7);
        assert_eq!(first_night(begins.plus(Duration::from_hours(24))), 6);
    }

    /// Catches: the plan shows a window as empty, and the run reboots nodes in it.
    #[test]
    fn a_round_that_just_fits_after_the_checks_is_planned_in_that_window() {
        let slot = json!({"days": ["thu"], "from": "00:00", "until": "02:00"});
        let settings = json!({"windows": {"zone": "UTC", "slots": [slot]}});
        let settings: UpdateSettings = serde_json::from_value(settings).unwrap();
        let pool = json!({"name": "worker", "paused": true, "target": "b", "rolled_out": "a",
            "nodes": 2, "max_unavailable": "1"});
        let left = Duration::from_secs(7200).saturating_sub(settings.round_needs(2).at_first());
        let begins = Timestamp::from_micros(0).plus(left);
        let work = PoolWork::of(&settings, serde_json::from_value(pool).unwrap(), false);
        let nights = Nights::of(&settings, work, begins);
        let (first, nodes) = nights.windows[0];
        assert_eq!((first.begin_at, nodes), (begins, 1));
    }
}
