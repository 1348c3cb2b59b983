//! The work in a plan that goes on when its window closes: a hop, and the pools of a migration that
//! are not paused, which roll side by side.

use std::time::Duration;

use windlass_activities::card::Spread;
use windlass_activities::network::fit::overrun;
use windlass_activities::network::live::AwaitLivePhase;
use windlass_activities::openshift::estimate::MEASURED_HOP;
use windlass_activities::openshift::pool::AwaitPool;
use windlass_activities::update::control_plane::AwaitControlPlane;
use windlass_activities::windows::{FindWindow, Placement};
use windlass_engine::Timestamp;
use windlass_engine::dry_run::{ActivityRequest, DryRunStep};

use super::oracle::Draft;
use super::predicted::{input, is};
use super::sources::PlanSources;
use crate::OVN_TO_SDN;
use crate::duration::format_duration;

/// A dry run takes one step after another, also the waits for pools that roll side by side.
pub(super) struct SideBySide {
    slowest: Spread,
    /// The time that the steps' own estimates count more than once.
    pub(super) overlap: Spread,
}

impl SideBySide {
    pub(super) const NONE: Self = Self { slowest: Spread::ZERO, overlap: Spread::ZERO };

    /// The median time by which the next step of a migration prolongs it.
    pub(super) fn add(&mut self, asked: &ActivityRequest, spread: Spread) -> u64 {
        let before = std::mem::replace(&mut self.slowest, Spread::ZERO);
        if !is::<AwaitPool>(asked) {
            return spread.p50_seconds;
        }
        self.slowest = std::cmp::max_by_key(before, spread, |it| it.p90_seconds);
        self.overlap = self.overlap.plus(Spread {
            p50_seconds: before.p50_seconds.min(spread.p50_seconds),
            p90_seconds: before.p90_seconds.min(spread.p90_seconds),
        });
        spread.p50_seconds.saturating_sub(before.p50_seconds)
    }
}

/// Rollouts that start in one window.
pub(super) struct PlacedRollout {
    pub(super) close: Timestamp,
    begins: Timestamp,
    ends: Timestamp,
    p90: Duration,
}

impl PlacedRollout {
    /// With median times.
    pub(super) fn after_close(&self) -> Duration {
        self.ends.since(self.close)
    }
}

/// Empty for other workflows, and without windows.
pub(super) fn placed_rollouts(draft: &Draft) -> Vec<PlacedRollout> {
    if draft.options.migration.is_none() {
        return Vec::new();
    }
    let mut placed = Vec::new();
    let mut close = None;
    for (timed, spread) in draft.steps().iter().zip(&draft.spreads) {
        let DryRunStep::Activity { asked, result } = &timed.what else {
            continue;
        };
        if is::<FindWindow>(asked) {
            let found = result.as_ref().ok().and_then(|it| it.to::<Placement>().ok());
            close = found.map(|it| it.window.ends);
        }
        let is_phase = is::<AwaitLivePhase>(asked);
        let Some(close) = close.filter(|_| is_phase || is::<AwaitPool>(asked)) else {
            continue;
        };
        let earlier = placed.pop_if(|it: &mut PlacedRollout| it.ends == timed.begins);
        let (begins, so_far) =
            earlier.map_or((timed.begins, Duration::ZERO), |it| (it.begins, it.p90));
        let own = Duration::from_secs(spread.p90_seconds);
        placed.push(PlacedRollout {
            close,
            begins,
            ends: timed.ends,
            p90: if is_phase { so_far + own } else { so_far.max(own) },
        });
    }
    placed
}

/// Warns of each hop that fits its window by the vendor's figure, but not if it is a slow one.
pub(super) fn tight_hops(draft: &Draft) -> Vec<String> {
    let settings = &draft.options.settings;
    let by_figure = settings.estimates().hop_nodes.is_some();
    let Some(calendar) = settings.windows.as_ref().filter(|_| by_figure) else {
        return Vec::new();
    };
    let slow = Duration::from_secs(MEASURED_HOP.p90_seconds);
    let tight = draft.steps().iter().filter_map(|timed| {
        let DryRunStep::Activity { asked, .. } = &timed.what else {
            return None;
        };
        let hop = input::<AwaitControlPlane>(asked)?;
        let window = calendar.first_from(timed.begins).ok()?;
        let left = window.ends.since(timed.begins);
        (left < slow).then(|| {
            format!(
                "the hop to {} has {} before the close, and one hop in four takes over {}",
                hop.release.title(),
                format_duration(left),
                format_duration(slow)
            )
        })
    });
    tight.collect()
}

/// A rollback has no check that it fits, so the plan only says how far it may overrun.
pub(super) fn warning(sources: &PlanSources<'_>) -> Option<String> {
    let calendar = sources.draft.options.windows.as_ref()?;
    let last = placed_rollouts(sources.draft).pop()?;
    let room = last.close.since(last.begins);
    (sources.workflow == OVN_TO_SDN && last.p90 > room).then(|| {
        format!(
            "nodes may reboot for up to {} after the window closes on {}, because a rollback \
             waits for no longer window",
            overrun(last.p90, room),
            calendar.local_text(last.close)
        )
    })
}
