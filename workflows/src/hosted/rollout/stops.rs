//! How a pause, a cancel and a freeze reach a pool whose machines Cluster API replaces by itself.
//!
//! Once such a pool has its request, it needs nothing more from the run, so a run that only stopped
//! would stop nothing. The run therefore holds the pool, and lets the machines finish that are under
//! way. It ends the hold like any other: after its checks, and in a window that fits what is left.
//! If the run ends instead, the hold stays on record, and a later run takes it over.
//!
//! Machines that the run has come to repair go first, since a hold would prolong their outage.

use windlass_activities::card::Spread;
use windlass_activities::hosted::pools::{
    HALTED, HaltNodePool, HaltedPool, HeldPool, HoldNodePool, NodePoolGoal, NodePoolSummary,
    PoolAtStop, RolloutStyle,
};
use windlass_activities::hosted::update::{ReleaseChange, RequestPoolRelease};
use windlass_engine::{Approval, WorkflowError, WorkflowResult};

use super::PoolRollout;
use super::changes::{mark_at_rest, mark_under_way};
use super::holds::{hold_key, record_hold};
use crate::hosted::steps::{Latest, p90};
use crate::patch::Patch;
use crate::run::{Clearance, Rank, Reverted, Run};

/// The key of the revert that halts a pool.
const ROLLING: &str = "rolling-node-pool";

/// The rollout of one approved pool.
pub(super) struct RollingPool<'a, 'c> {
    pub(super) rollout: &'a PoolRollout<'a>,
    /// Its place among the run's pools.
    pub(super) index: usize,
    pub(super) pool: &'a NodePoolSummary,
    pub(super) change: &'a ReleaseChange,
    pub(super) approval: &'a Approval,
    pub(super) clearance: &'a Clearance<'c>,
    /// How many machines were left when it was last halted.
    pub(super) left: &'a Latest<Option<u32>>,
}

impl RollingPool<'_, '_> {
    /// Returns once the request is accepted. One that an earlier run has made needs no `clearance`.
    pub(super) async fn request(&self, clearance: Option<&Clearance<'_>>) -> WorkflowResult<()> {
        let rollout = self.rollout;
        if self.repairs().is_empty() {
            self.halt_at_end(false);
        }
        let name = self.clearance.name();
        rollout.start(name, self.change, Some(self.approval), clearance).await
    }

    /// Waits for the goals in turn, of which the first takes this `time`. Returns their evidence.
    pub(super) async fn follow(
        &self,
        goals: Vec<NodePoolGoal>,
        mut time: Spread,
    ) -> WorkflowResult<Vec<String>> {
        let Self { rollout, pool, .. } = *self;
        let run = rollout.run;
        let is_patched = async { run.patched_onward(Patch::StopsReachNodePools) };
        let is_patched = run.despite_pause(is_patched).await;
        let halt = self.halt().filter(|_| is_patched);
        if halt.is_some() && !self.repairs().is_empty() {
            let repaired = NodePoolGoal::Repaired(self.repairs());
            rollout.await_goal(pool, repaired, time).await?;
        }
        self.halt_at_end(true);
        let in_place = (is_patched && pool.is_in_place()).then_some(PoolAtStop::GoesOnInPlace);
        let mut evidence = Vec::new();
        for goal in goals {
            evidence.push(if let Some(halt) = &halt {
                Box::pin(self.await_through_stops(halt, goal, time)).await?
            } else {
                let wait = rollout.wait_for(pool, goal, time, in_place.clone());
                rollout.await_pool(wait).await?
            });
            time = Spread::RECONCILE;
        }
        run.settle(ROLLING);
        Ok(evidence)
    }

    /// `None` for an InPlace pool, and for an OnDelete pool, whose machines wait for the run.
    fn halt(&self) -> Option<HaltNodePool> {
        let config = self.rollout.config_of(&self.pool.name);
        matches!(self.pool.style, RolloutStyle::Rolling { .. }).then(|| HaltNodePool {
            cluster: self.rollout.run.target(),
            pool: HeldPool::halted(&self.pool.name, config.is_some()),
            image: self.change.to.image.clone(),
            config: config.cloned(),
        })
    }

    /// The machines of the pool that are down, if the run is there to replace them.
    fn repairs(&self) -> Vec<String> {
        let name = &self.pool.name;
        let mut excused = self.rollout.excused(Some(name));
        excused.retain(|it| self.rollout.down.in_pool(name).contains(it));
        excused
    }

    /// Until the pool `has_started`, only a request that was accepted in the end counts.
    fn halt_at_end(&self, has_started: bool) {
        let Some(halt) = self.halt() else {
            return;
        };
        let run = self.rollout.run;
        run.on_end(ROLLING, Rank::Rollout, move |run| async move {
            let is_under_way = run.has_pending(&[Rank::Reboots]);
            if !(has_started || is_under_way) || !run.patched_onward(Patch::StopsReachNodePools) {
                return Ok(Reverted::Done);
            }
            let name = &halt.pool.name;
            match hold(&run, &halt).await? {
                Some(halted) if !halted.is_confirmed => run.note(format!(
                    "The HyperShift operator has not passed on the pause of node pool {name}. It \
                     is down or too old, so further machines may be replaced."
                )),
                Some(_) if is_under_way => mark_begun_machines(&run, name),
                Some(_) | None => {}
            }
            Ok(Reverted::Done)
        });
    }

    async fn await_through_stops(
        &self,
        halt: &HaltNodePool,
        goal: NodePoolGoal,
        time: Spread,
    ) -> WorkflowResult<String> {
        let Self { rollout, pool, .. } = *self;
        let run = rollout.run;
        let at_stop = Some(PoolAtStop::Halts(halt.pool.clone()));
        let wait = rollout.wait_for(pool, goal.clone(), time, at_stop);
        let gate = format!("rollout-{}", pool.name);
        let machine_time = pool.node_time(rollout.pace.node_time);
        loop {
            let unless_halted = async {
                let mut asked = 0;
                loop {
                    match run.step(wait.clone()).await {
                        Err(WorkflowError::Activity { error, .. }) if error.code == HALTED => {
                            return Ok(None);
                        }
                        Err(error) => run.ask_to_retry(&gate, &mut asked, error).await?,
                        Ok(evidence) => return Ok(Some(evidence)),
                    }
                }
            };
            let waited = run.unless_stopped(p90(machine_time), Box::pin(unless_halted));
            if let Some(evidence) = waited.await?.flatten() {
                return Ok(evidence);
            }
            let rest = Box::pin(self.come_to_rest(halt, machine_time));
            let Some(HaltedPool { left, .. }) = run.despite_pause(rest).await? else {
                return rollout.await_goal(pool, goal, time).await;
            };
            self.go_on(&halt.pool, left).await?;
        }
    }

    /// Halts the pool, and waits for the machines that are under way.
    async fn come_to_rest(
        &self,
        halt: &HaltNodePool,
        time: Spread,
    ) -> WorkflowResult<Option<HaltedPool>> {
        let Self { rollout, pool, .. } = *self;
        let run = rollout.run;
        let halted = hold(run, halt).await?;
        if halted.is_some() {
            rollout.advise(true, self.index, true);
            rollout.await_goal(pool, NodePoolGoal::Halted, time).await?;
            mark_at_rest(run);
        }
        Ok(halted)
    }

    /// Outwaits the stop, and ends the hold.
    async fn go_on(&self, held: &HeldPool, left: u32) -> WorkflowResult<()> {
        let Self { rollout, clearance, .. } = *self;
        let run = rollout.run;
        self.left.set(Some(left));
        clearance.resize(p90(rollout.time_of(self.pool, Some(left))));
        clearance.outwait_stop().await?;
        let unpause = RequestPoolRelease(ReleaseChange {
            from: self.change.to.image.clone(),
            held: Some(held.clone()),
            keeps_release: true,
            ..self.change.clone()
        });
        let step = run.step(unpause).approved(self.approval).starts(clearance);
        let step = step.ends(hold_key(&run.cluster, held));
        step.or_ask(clearance.name()).await?;
        mark_under_way(run, format!("The rollout of node pool {}", held.name));
        Ok(())
    }
}

async fn hold(run: &Run, halt: &HaltNodePool) -> WorkflowResult<Option<HaltedPool>> {
    let HaltNodePool { cluster, pool, .. } = halt.clone();
    let key = hold_key(&cluster, &pool);
    if !run.pending(Rank::HostedPause).contains(&key) {
        record_hold(run, &cluster, &pool)?;
    }
    let halted = run.step(halt.clone()).reverts().await?;
    if halted.is_some() {
        run.keep(key, &HoldNodePool { cluster, pool });
    } else {
        run.settle(&key);
    }
    Ok(halted)
}

fn mark_begun_machines(run: &Run, pool: &str) {
    let what = format!("The replacement of any machine that node pool {pool} had begun with");
    mark_under_way(run, what);
}
