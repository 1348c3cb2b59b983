//! Spreads a pool's rounds over the windows of a calendar.

use std::time::Duration;

use windlass_activities::openshift::estimate::at_once;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::windows::{Calendar, CalendarError, Placement};
use windlass_engine::Timestamp;

use crate::Options;
use crate::run::ROUND_CHECKS;
use crate::update::settings::UpdateSettings;

/// From the opening of a pool to the choice of its nodes.
const CHOICE: Duration = Duration::from_secs(15);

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
        let placed = self.place(Some(calendar), begins);
        placed.refusal.is_none().then_some(placed.ends)
    }

    /// For each window: when its first round starts, and how many do.
    pub fn starts(self, calendar: &Calendar, begins: Timestamp) -> Vec<(Timestamp, u32)> {
        let windows = self.place(Some(calendar), begins).windows.into_iter();
        windows.map(|(it, rounds)| (it.begin_at, rounds)).collect()
    }

    fn place(self, calendar: Option<&Calendar>, begins: Timestamp) -> PlacedRounds {
        let round = self.node + CHOICE;
        let mut placed = PlacedRounds {
            windows: Vec::new(),
            ends: begins,
            refusal: None,
        };
        let Some(calendar) = calendar else {
            placed.ends = begins.plus(round * self.count);
            return placed;
        };
        let mut left = self.count;
        let mut from = begins;
        while left > 0 {
            // The checks of the first window are over when the rollout begins.
            let (reserve, checks) = if placed.windows.is_empty() {
                (Duration::ZERO, Duration::ZERO)
            } else {
                (ROUND_CHECKS, CHECKS)
            };
            let placement = match calendar.place(from, self.needs + reserve) {
                Ok(placement) => Placement {
                    latest_start: placement.latest_start.plus(reserve),
                    ..placement
                },
                Err(refusal) => {
                    placed.refusal = Some(refusal);
                    break;
                }
            };
            let first = placement.begin_at.plus(checks);
            let fit = placement.latest_start.since(first).as_secs() / round.as_secs() + 1;
            let rounds = left.min(u32::try_from(fit).unwrap_or(u32::MAX));
            placed.ends = first.plus(round * rounds);
            placed.windows.push((placement, rounds));
            left -= rounds;
            from = placement.window.ends;
        }
        placed
    }
}

/// A pool's rollout, with median times.
pub struct Nights {
    pub(super) pool: PoolState,
    pub(super) begins: Timestamp,
    pub(super) ends: Timestamp,
    /// Whether each round leaves time for a playbook.
    pub(super) has_rhel: bool,
    /// Each window, and how many nodes are updated in it.
    pub(super) windows: Vec<(Placement, u32)>,
    /// Why the calendar has no room for the rest.
    pub(super) refusal: Option<CalendarError>,
}

impl Nights {
    pub(super) fn of(
        settings: &UpdateSettings,
        pool: PoolState,
        begins: Timestamp,
        has_rhel: bool,
    ) -> Self {
        let node = Duration::from_secs(settings.estimates().node.p50_seconds);
        let needs =
            settings.round_needs(pool.nodes, &[]) + settings.playbook_needs() * u32::from(has_rhel);
        let slots = at_once(pool.nodes, &pool.max_unavailable);
        let mut left = pool.nodes_to_update();
        let count = left.div_ceil(slots.max(1));
        let placed = PoolRounds { count, node, needs }.place(settings.windows.as_ref(), begins);
        let mut windows = Vec::new();
        for (placement, rounds) in placed.windows {
            let nodes = left.min(rounds.saturating_mul(slots));
            windows.push((placement, nodes));
            left -= nodes;
        }
        Self {
            pool,
            begins,
            ends: placed.ends,
            has_rhel,
            windows,
            refusal: placed.refusal,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rounds_take_their_time_without_windows_too() {
        let node = Duration::from_secs(300);
        let rounds = PoolRounds {
            count: 30,
            node,
            needs: node,
        };
        let begins = Timestamp::from_micros(0);
        assert_eq!(
            rounds.place(None, begins).ends.since(begins),
            (node + CHOICE) * 30
        );
    }

    /// Catches: the plan shows a window as empty, and the run reboots nodes in it.
    #[test]
    fn a_round_that_just_fits_after_the_checks_is_planned_in_that_window() {
        let slot = json!({"days": ["thu"], "from": "00:00", "until": "02:00"});
        let settings = json!({"windows": {"zone": "UTC", "slots": [slot]}});
        let settings: UpdateSettings = serde_json::from_value(settings).unwrap();
        let pool = json!({"name": "worker", "paused": true, "target": "b", "rolled_out": "a",
            "nodes": 2, "max_unavailable": "1"});
        let left = Duration::from_secs(7200).saturating_sub(settings.round_needs(2, &[]));
        let begins = Timestamp::from_micros(0).plus(left);
        let nights = Nights::of(
            &settings,
            serde_json::from_value(pool).unwrap(),
            begins,
            false,
        );
        let (first, nodes) = nights.windows[0];
        assert_eq!((first.begin_at, nodes), (begins, 1));
    }
}
