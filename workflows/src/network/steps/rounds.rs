//! An offline migration keeps the workers' pools paused, and rolls them in
//! [rounds](crate::steps::rounds): before the switch, or after it in a rollback. The network operator
//! does not wait for pools in this method, so a cluster can rest half prepared for any time.
//! upstream: offline-migration-rests
//!
//! The control plane goes first and by itself, since no round may choose its nodes.

use std::collections::BTreeSet;

use parking_lot::{Mutex, MutexGuard};
use windlass_activities::drain::{CheckDrains, DrainsChecked, FindBlockedDrains};
use windlass_activities::network::fit::OUTAGE_P90;
use windlass_activities::openshift::pool::{ListPools, PoolPause, PoolState};
use windlass_activities::openshift::recheck::{accepted_size, target_key};
use windlass_activities::openshift::return_pool::PoolReturned;
use windlass_activities::openshift::round::{
    AwaitRound, FindRollout, OpenRound, PoolProgress, RoundGoal,
};
use windlass_cluster::{NodeName, RenderedConfig};
use windlass_engine::{Approval, WorkflowResult};

use super::Migration;
use super::prepare::PREPARE_GATE;
use super::rollback::await_nodes;
use crate::run::{Basis, Boxed, Clearance};
use crate::steps::health_checks::resume_health_checks;
use crate::steps::pools::{
    adopt_pool, end_pause, keep_paused, pause_pool, pools_to_pause, size_refusal,
};
use crate::steps::rounds::{
    Lane, RollingPool, RoundNeeds, RoundRules, Rounds, await_round, wait_for,
};
use crate::steps::turns::{Turn, Turns, in_turns};

impl Migration<'_> {
    /// False for the live method, and in a run that was planned before 0.8.
    pub(crate) fn has_rounds(&self) -> bool {
        self.input.chooses_nodes()
    }

    /// Whether the request finds the workers paused. Rounds would prolong the loss of egress IPs.
    pub(super) fn prepares_in_rounds(&self) -> bool {
        self.has_rounds() && !self.seen().loses_egress_ips
    }

    /// Leaves these pools to [`Self::roll_paused_pools`], but for those of the control plane.
    pub(crate) fn plan_rounds(&self, pools: Vec<PoolState>) {
        if self.has_rounds() {
            self.seen().in_rounds = pools_to_pause(pools);
        }
    }

    pub(super) fn is_in_rounds(&self, pool: &PoolState) -> bool {
        self.seen().in_rounds.iter().any(|it| it.name == pool.name)
    }

    fn pools_in_rounds(&self) -> Vec<PoolState> {
        self.seen().in_rounds.clone()
    }

    pub(super) async fn pause_workers(&self, pools: &[PoolState]) -> WorkflowResult<()> {
        self.plan_rounds(pools.to_vec());
        for pool in self.pools_in_rounds() {
            pause_pool(self.run, &pool, pool.is_paused_by_us()).await?;
        }
        Ok(())
    }

    /// Takes over the pauses of the pools that an adoption has planned rounds for.
    pub(crate) fn adopt_workers(&self) -> WorkflowResult<()> {
        self.pools_in_rounds().iter().try_for_each(|pool| adopt_pool(self.run, pool))
    }

    /// Rolls one pool after another, and unpauses each once it has nothing left to roll.
    pub(crate) fn roll_paused_pools(&self) -> Boxed<'_, ()> {
        Box::pin(async move {
            let run = self.run;
            let mut found = Vec::new();
            for pool in self.pools_in_rounds() {
                let find = FindRollout { pool: pool.name.clone(), was: pool.rolled_out.clone() };
                let find = run.step(find).or_ask(format!("rollout-{}", pool.name));
                let mut seen = find.await?;
                // An earlier run may have left nodes under way.
                if !seen.under_way.is_empty() {
                    seen = follow(self, wait_for(run, seen, RoundGoal::Rest, None)).await?;
                }
                run.note_shown(&pool.name, |it| {
                    let is_own = self.input.max_unavailable.contains_key(&pool.name);
                    it.max_unavailable = (!is_own).then(|| pool.max_unavailable.clone());
                    it.target = Some(seen.target.clone());
                });
                found.push((pool, seen));
            }
            for (pool, seen) in found {
                resume_health_checks(run).await?;
                self.seen().has_resumed_checks = true;
                self.roll(&pool, seen).await?;
                run.forget_shown(&pool.name);
            }
            Ok(())
        })
    }

    /// Whether a pool with nothing to roll may still lack the migration, which was withdrawn or is not
    /// rendered yet. Unpaused, it would roll as a whole once it gets that.
    fn may_be_unprepared(&self, pool: &PoolState, seen: &PoolProgress) -> bool {
        !self.to.is_prepared_after_switch() && seen.target == pool.rolled_out
    }

    async fn unpause(&self, pool: &PoolState) -> WorkflowResult<PoolReturned> {
        let (returned, _) = end_pause(self.run, &pool.name).await?;
        if !matches!(returned, PoolReturned::Owed { .. }) {
            self.seen().in_rounds.retain(|it| it.name != pool.name);
        }
        Ok(returned)
    }

    /// For when every node is known to be prepared.
    pub(super) async fn unpause_remaining_pools(&self) -> WorkflowResult<()> {
        for pool in self.pools_in_rounds() {
            if matches!(self.unpause(&pool).await?, PoolReturned::Owed { .. }) {
                keep_paused(self.run, &pool);
            }
        }
        Ok(())
    }

    async fn roll(&self, pool: &PoolState, seen: PoolProgress) -> WorkflowResult<()> {
        let run = self.run;
        // The gate of a rollback has shown the pauses that it found.
        let is_way_back = self.to.is_prepared_after_switch();
        let shown_pause = pool.pause.clone().filter(|_| is_way_back);
        run.take_over_pause(&pool.name, shown_pause.as_ref());
        // A pool that an earlier run has finished needs no window.
        if seen.waiting == 0
            && (self.may_be_unprepared(pool, &seen)
                || !matches!(self.unpause(pool).await?, PoolReturned::Owed { .. }))
        {
            return Ok(());
        }
        keep_paused(run, pool);
        let size = self.input.max_unavailable.get(&pool.name);
        let gate = &PoolQuestions {
            migration: self,
            pool,
            shown_pause: Mutex::new(shown_pause),
            size: Mutex::new(size.unwrap_or(&pool.max_unavailable).clone()),
        };
        let stage = if is_way_back { "unpause" } else { "prepare" };
        let what = format!("update pool {}", pool.name);
        let disruption = run.disruption(stage, what, self.precondition());
        let disruption = disruption
            .within(self.input.windows.as_ref(), self.round_needs(&seen).at_first())
            .in_rounds()
            .checking(|_| gate.check());
        let clearance = &disruption.ready(Basis::Nothing).await?;
        let approval = self.seen().approval.clone();
        let rules = &PoolRules {
            gate,
            clearance,
            approval: approval.expect("a gate comes before every rollout"),
            took: Mutex::default(),
        };
        let turns = MigrationTurns {
            gate,
            approved: seen.target.clone(),
            rounds: Rounds::new(
                run,
                clearance,
                vec![RollingPool::new(run, rules, Lane::Main, seen)],
            ),
        };
        in_turns(run, &format!("rollout-{}", pool.name), clearance, turns).await?;
        run.end_rechecks();
        Ok(())
    }

    fn round_needs(&self, seen: &PoolProgress) -> RoundNeeds {
        let estimates = self.input.estimates.clone().unwrap_or_default();
        // Some window is at least this long, or the switch would not fit.
        RoundNeeds::new(&estimates, Some(OUTAGE_P90.as_secs()), seen.nodes)
    }
}

async fn follow(migration: &Migration<'_>, wait: AwaitRound) -> WorkflowResult<PoolProgress> {
    let seen = await_round(migration.run, &wait).await?;
    Ok(seen.unwrap_or(wait.seen))
}

/// The checks of a pool's turns, and the news that opens the gate of the rollouts again.
struct PoolQuestions<'r> {
    migration: &'r Migration<'r>,
    pool: &'r PoolState,
    /// The pause by someone else that a gate has shown.
    shown_pause: Mutex<Option<PoolPause>>,
    /// The `maxUnavailable` that the approval covers.
    size: Mutex<String>,
}

impl PoolQuestions<'_> {
    async fn check(&self) -> WorkflowResult<()> {
        let Self { migration, .. } = *self;
        if let Some(pause) = self.find_drains().await?.foreign_pause {
            let news = format!(
                "someone else has paused the pool, with {}; perhaps its nodes must not reboot",
                pause.by
            );
            migration.run.note_shown(&self.pool.name, |it| it.pause = Some(pause.clone()));
            self.ask(news).await?;
            migration.run.take_over_pause(&self.pool.name, Some(&pause));
            *self.shown_pause.lock() = Some(pause);
        }
        if migration.to.is_prepared_after_switch() {
            // The rounds may be the cure for a cluster that is not healthy.
            return await_nodes(migration.run, "before-rounds").await;
        }
        migration.recheck_and_back_up("before-rounds").await
    }

    /// Leaves out a pause that was shown.
    async fn find_drains(&self) -> WorkflowResult<DrainsChecked> {
        let check = CheckDrains { pool: self.pool.name.clone(), deletion: None };
        let run = self.migration.run;
        let mut drains = run.step(FindBlockedDrains(check)).await?;
        let shown = self.shown_pause.lock().clone();
        drains.foreign_pause.take_if(|it| {
            Some(&*it) == shown.as_ref() || run.takes_accepted_pause(&self.pool.name, it)
        });
        Ok(drains)
    }

    /// A person who has first set the size back has not allowed the larger one.
    async fn ask_about_size(&self, refusal: String) -> WorkflowResult<()> {
        let (run, name) = (self.migration.run, &self.pool.name);
        let shown = self.read_size().await?;
        run.note_shown(name, |it| it.max_unavailable = None);
        self.ask(refusal).await?;
        if let Some(size) = self.read_size().await?.filter(|it| Some(it) == shown.as_ref()) {
            *self.size.lock() = size;
        }
        let size = self.size.lock().clone();
        run.note_shown(name, |it| it.max_unavailable = Some(size));
        Ok(())
    }

    async fn read_size(&self) -> WorkflowResult<Option<String>> {
        let mut pools = self.migration.run.step(ListPools {}).await?.into_iter();
        let pool = pools.find(|it| it.name == self.pool.name);
        Ok(pool.map(|it| it.max_unavailable))
    }

    async fn ask(&self, news: String) -> WorkflowResult<()> {
        let question = format!(
            "Go on with pool {}?\nIts nodes that lack its configuration drain and reboot. \
             Rejecting ends the run; the pool stays paused.",
            self.pool.name
        );
        let news = [news];
        let ask = self.migration.run.ask_with_news(PREPARE_GATE, question, &news);
        ask.await.map(drop)
    }
}

struct PoolRules<'r, 'c> {
    gate: &'r PoolQuestions<'r>,
    clearance: &'r Clearance<'c>,
    approval: Approval,
    took: Mutex<Vec<u64>>,
}

impl RoundRules for PoolRules<'_, '_> {
    fn open(&self, mut round: OpenRound) -> Boxed<'_, PoolProgress> {
        let Migration { run, to, .. } = *self.gate.migration;
        // A rollback may be a repair, which no workload stops.
        if to.is_prepared_after_switch() {
            round.guarded_workloads.clear();
        }
        let PoolState { name, nodes, .. } = self.gate.pool;
        let size = self.gate.size.lock().clone();
        round.max_unavailable = Some(accepted_size(&run.accepted_findings(), name, *nodes, &size));
        let open = run.step(round).approved(&self.approval);
        let open = open.starts(self.clearance).fail_when_exhausted();
        open.into_future()
    }

    fn follow<'s>(
        &'s self,
        wait: AwaitRound,
        _: &'s BTreeSet<NodeName>,
    ) -> Boxed<'s, PoolProgress> {
        Box::pin(follow(self.gate.migration, wait))
    }

    fn took(&self) -> MutexGuard<'_, Vec<u64>> {
        self.took.lock()
    }

    fn needs(&self, seen: &PoolProgress) -> RoundNeeds {
        self.gate.migration.round_needs(seen)
    }

    fn finds_obstacle(&self) -> Boxed<'_, bool> {
        let Migration { run, to, .. } = *self.gate.migration;
        Box::pin(async move {
            let drains = self.gate.find_drains().await?;
            let hangs = drains.news(&run.accepted_findings(), "");
            Ok(drains.foreign_pause.is_some()
                || !hangs.is_empty() && !to.is_prepared_after_switch()
                || !run.alerts_allow_round(self.clearance.name()).await?)
        })
    }
}

struct MigrationTurns<'r, 'c> {
    gate: &'r PoolQuestions<'r>,
    rounds: Rounds<'r, 'c>,
    /// The configuration that the next round may lead to.
    approved: RenderedConfig,
}

impl Turns for MigrationTurns<'_, '_> {
    async fn take_turn(&mut self, _: &Clearance<'_>) -> WorkflowResult<Turn> {
        self.rounds.begin_turn().await?;
        self.rounds.roll_until_nodes_are_back().await
    }

    async fn review(&mut self, turn: Turn) -> WorkflowResult<Turn> {
        let PoolQuestions { migration, pool, .. } = *self.gate;
        if let Turn::Failed(failure) = &turn
            && let Some(refusal) = size_refusal(failure)
        {
            self.gate.ask_about_size(refusal).await?;
            return Ok(Turn::Unfinished);
        }
        let rolling = &mut self.rounds.pools[0];
        if !rolling.is_done() {
            return Ok(turn);
        }
        if migration.may_be_unprepared(pool, &rolling.seen) {
            return Ok(Turn::Done);
        }
        let returned = migration.unpause(pool).await?;
        let has_ended = rolling.has_ended(pool, returned).await?;
        Ok(if has_ended { Turn::Done } else { turn })
    }

    async fn prepare_next(&mut self, _: &Clearance<'_>) -> WorkflowResult<()> {
        let rolling = &mut self.rounds.pools[0];
        rolling.await_image().await?;
        let target = rolling.seen.target.clone();
        if target != self.approved || rolling.is_rebuilt() {
            let news = format!(
                "the pool has another configuration or image now, {target}, so nodes that are done \
                 may reboot again; find out whether someone has withdrawn the migration"
            );
            let (run, pool) = (self.gate.migration.run, &self.gate.pool.name);
            run.note_shown(pool, |it| it.target = Some(target.clone()));
            let is_accepted = run.accepted_findings().contains(&target_key(pool, &target));
            if !is_accepted || rolling.is_rebuilt() {
                self.gate.ask(news).await?;
            }
            self.approved = target;
            rolling.accept_image();
        }
        Ok(())
    }
}
