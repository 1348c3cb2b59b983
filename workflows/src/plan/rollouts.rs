//! Answers the waits of a dry run for the rounds of a pool.
//!
//! A pool's first round stands for all. So the steps of a plan, and its digest, are the same however
//! the rounds fall into windows. The time of two lanes passes in their last wait, so that no
//! window closes between two of their steps. Only the steps of the longer lane get an estimate.

use std::num::NonZeroU32;
use std::time::Duration;

use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::round::{AwaitRound, FindRollout, PoolProgress, RoundGoal};
use windlass_activities::update::canary::Wave;
use windlass_activities::update::rhel::RhelNode;
use windlass_cluster::PoolName;
use windlass_engine::Timestamp;
use windlass_engine::dry_run::ActivityRequest;

use super::nights::{Nights, PoolWork};
use super::predicted::input;
use crate::steps::pools::pools_to_pause;
use crate::update::lanes::Lanes;
use crate::update::settings::UpdateSettings;

pub(super) struct PlannedRollouts<'a> {
    settings: &'a UpdateSettings,
    /// Whether the dry run is for the runbook of an open run, which updates one pool at a time.
    is_by_hand: bool,
    pub(super) pools: Vec<PoolState>,
    pub(super) waves: Vec<Wave>,
    pub(super) rhel: Vec<RhelNode>,
    /// The pools that are placed so far.
    pub(super) nights: Vec<Nights>,
    pub(super) lanes: Option<Lanes>,
    /// The pools whose rollouts the run has looked up. It does that for all lanes before a round.
    found: Vec<PoolName>,
    /// The pools of the shorter lane.
    hidden: Vec<PoolName>,
}

pub(super) struct RolledPool {
    pub(super) after: PoolProgress,
    pub(super) takes: Duration,
    /// Whether its time passes beside that of other pools.
    pub(super) is_hidden: bool,
}

impl<'a> PlannedRollouts<'a> {
    pub(super) fn new(settings: &'a UpdateSettings, is_by_hand: bool) -> Self {
        Self {
            settings,
            is_by_hand,
            pools: Vec::new(),
            waves: settings.left_waves.clone(),
            rhel: Vec::new(),
            nights: Vec::new(),
            lanes: None,
            found: Vec::new(),
            hidden: Vec::new(),
        }
    }

    /// `None` unless the step waits for room in a pool. Of two pools, the one beside ends first.
    pub(super) fn roll(
        &mut self,
        asked: &ActivityRequest,
        now: Timestamp,
        side_pools: &[PoolName],
    ) -> Option<RolledPool> {
        self.found.extend(input::<FindRollout>(asked).map(|it| it.pool));
        let wait = input::<AwaitRound>(asked).filter(|it| it.goal == RoundGoal::Room)?;
        if wait.is_in_lane && !self.is_by_hand && self.lanes.is_none() {
            self.place_lanes(now, side_pools);
        }
        let seen = wait.beside.map_or(wait.seen, |it| *it);
        let mut pool = self.pools.iter().find(|it| it.name == seen.pool)?.clone();
        // Only an open run has seen the rollout.
        if !seen.target.as_str().is_empty() {
            pool.updated = NonZeroU32::new(pool.nodes.saturating_sub(seen.waiting));
        }
        if !self.lanes.as_ref().is_some_and(|it| it.has(&pool.name)) {
            let has_rhel = self.rhel.iter().any(|it| *it.pool_among(&self.waves) == pool.name);
            let work = PoolWork::of(self.settings, pool, has_rhel);
            self.nights.push(Nights::of(self.settings, work, now));
        }
        let own = self.nights.iter().rfind(|it| it.pool().name == seen.pool)?;
        let ends = match self.lanes.as_ref().filter(|it| it.has(&seen.pool)) {
            Some(lanes) if lanes.main.last()?.name != seen.pool => now,
            Some(_) => self.nights.iter().map(|it| it.ends).max()?,
            None => own.ends,
        };
        let is_hidden = self.hidden.contains(&seen.pool);
        let mut after = PoolProgress { waiting: 0, ..seen };
        after.under_way.clear();
        Some(RolledPool { after, takes: ends.since(now), is_hidden })
    }

    fn place_lanes(&mut self, now: Timestamp, side_pools: &[PoolName]) {
        let mut pools = pools_to_pause(self.pools.clone());
        pools.retain(|pool| self.found.contains(&pool.name));
        let Some(lanes) = Lanes::of(&pools, side_pools, &self.waves) else {
            return;
        };
        let work_of = |pool: &PoolState| PoolWork::of(self.settings, pool.clone(), false);
        let placed = Nights::of_lanes(self.settings, &lanes, now, work_of);
        let ends = |lane: &&Vec<Nights>| lane.last().map(|it| it.ends);
        let shorter = placed.iter().min_by_key(ends).into_iter().flatten();
        self.hidden = shorter.map(|it| it.pool().name.clone()).collect();
        self.nights.extend(placed.into_iter().flatten());
        self.lanes = Some(lanes);
    }
}
