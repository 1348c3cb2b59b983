//! Rolls a machine config pool in *rounds*, so that no node reboots unless a runner has just started
//! it. Updates and network migrations share this.
//!
//! An unpaused pool does not stop by itself: the machine-config controller keeps choosing nodes, up
//! to `maxUnavailable` at a time, until all are updated. It knows nothing of windows or stops, and
//! goes on if windlass dies. But a pause only keeps that controller from choosing. A node drains and
//! reboots whoever has chosen it.
//!
//! So the pool stays paused, and windlass chooses. For each round, [`OpenRound`] sends as many nodes
//! to the approved configuration as the pool has free slots. [`AwaitRound`] then follows those nodes
//! until the pool has room for more. Each round needs the pool's [clearance](Clearance), so it
//! starts only if a node is expected to be back before the window closes. When no further round
//! fits, or the run is stopped, the run waits for the nodes under way, resumes the health checks,
//! and waits for the next window. A chosen node can't be recalled, so if one is still away at the
//! close, the run calls a person.
//!
//! The invariant is that a pool is never unpaused while it has something to roll. So a dead runner
//! leaves nothing to undo: the nodes under way finish, and the rollout stops by itself.
//!
//! Several pools may share a clearance, in two *lanes*. The pools of a lane follow each other, and
//! the lanes roll side by side. There is still one loop, with one step at a time, so each round
//! sees what the other lane has started. Whatever ends the rounds of one pool rests all of them.

mod pool;

use std::collections::BTreeSet;
use std::time::Duration;

use parking_lot::MutexGuard;

pub(crate) use pool::{Lane, RollingPool};
use windlass_activities::openshift::estimate::{ENOUGH, Estimates};
use windlass_activities::openshift::round::{
    AwaitRound, NONE_CHOSEN, OpenRound, PoolProgress, RoundGoal,
};
use windlass_activities::openshift::settle_pool::open_limit;
use windlass_cluster::{NodeName, RenderedConfig};
use windlass_engine::{ActivityError, Either, Timestamp, WorkflowError, WorkflowResult};

use super::health_checks::{Reboots, pause_health_checks, resume_health_checks};
use super::turns::Turn;
use crate::patch::Patch;
use crate::run::{Basis, Boxed, Checked, Clearance, Run};

/// How often in a row a release before 0.8 opened a pool in vain. Replay follows those tries.
const TRIES: u32 = 3;

/// For a pool's controller to choose the nodes, which may be a minute after the pause.
const ROUND_MARGIN: Duration = Duration::from_mins(2);

/// What a procedure adds to the rounds of a pool.
pub(crate) trait RoundRules: Sync {
    /// Runs the step that starts a round, with its approval and its clearance.
    fn open(&self, round: OpenRound) -> Boxed<'_, PoolProgress>;

    /// Runs this wait with [`await_round`]. The pool's own rounds have `chosen` these nodes.
    fn follow<'s>(
        &'s self,
        wait: AwaitRound,
        chosen: &'s BTreeSet<NodeName>,
    ) -> Boxed<'s, PoolProgress>;

    /// How long the pool's nodes have taken so far, in seconds.
    fn took(&self) -> MutexGuard<'_, Vec<u64>>;

    /// How much of its window the next round needs, unless the pool's own nodes say otherwise.
    fn needs(&self, seen: &PoolProgress) -> RoundNeeds;

    /// Whether no further node may go down now. It opens no gate, since nodes may be under way.
    fn finds_obstacle(&self) -> Boxed<'_, bool>;

    /// Settles the [accounts](super::accounts), if the procedure keeps them.
    fn settle_accounts(&self) -> Boxed<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// The rollout of one or more pools. A [turn](super::turns) has all the rounds that follow each
/// other in one window.
pub(crate) struct Rounds<'r, 'c> {
    run: &'r Run,
    clearance: &'r Clearance<'c>,
    /// In the order in which they go within their lanes.
    pub(crate) pools: Vec<RollingPool<'r>>,
}

impl<'r, 'c> Rounds<'r, 'c> {
    pub(crate) fn new(
        run: &'r Run,
        clearance: &'r Clearance<'c>,
        pools: Vec<RollingPool<'r>>,
    ) -> Self {
        Self { run, clearance, pools }
    }

    /// Runs the hooks, and pauses the health checks.
    pub(crate) async fn begin_turn(&self) -> WorkflowResult<()> {
        self.await_lasting_login().await?;
        self.run.ask_before_last_pods(BTreeSet::new());
        self.clearance.enter().await?;
        pause_health_checks(self.run, Reboots::Rolling).await
    }

    /// Leaves it to the review of the turn to find that a pool [is done](RollingPool::is_done).
    pub(crate) async fn roll_until_nodes_are_back(&mut self) -> WorkflowResult<Turn> {
        let run = self.run;
        run.despite_pause(async {
            let turn = match self.fill_window().await {
                Err(failure @ WorkflowError::Activity { .. }) => Turn::Failed(failure),
                outcome => outcome.map(|()| Turn::Unfinished)?,
            };
            self.come_to_rest().await?;
            self.pools[0].rules.settle_accounts().await?;
            Ok(turn)
        })
        .await
    }

    fn has_waiting_nodes(&self) -> bool {
        self.pools.iter().any(RollingPool::has_waiting_nodes)
    }

    fn would_outlast_login(&self) -> bool {
        self.has_waiting_nodes() && self.run.login_ends_within(self.clearance.needs())
    }

    async fn await_lasting_login(&self) -> WorkflowResult<()> {
        while self.would_outlast_login() {
            resume_health_checks(self.run).await?;
            self.run.await_login(self.clearance.needs()).await?;
            self.clearance.renew(Basis::Nothing).await?;
        }
        Ok(())
    }

    /// The index of the first pool in each lane that passes the test.
    fn first_in_lanes(&self, test: fn(&RollingPool<'r>) -> bool) -> Vec<usize> {
        let first = |lane| self.pools.iter().position(|it| it.lane == lane && test(it));
        [Lane::Main, Lane::Side].into_iter().filter_map(first).collect()
    }

    /// The pools whose turn it is in their lanes.
    fn current(&self) -> Vec<usize> {
        self.first_in_lanes(RollingPool::is_unfinished)
    }

    /// Whether nodes wait, and no pool needs a person first.
    fn goes_on(&self, targets: &[RenderedConfig]) -> bool {
        let mut pools = self.pools.iter().zip(targets);
        self.has_waiting_nodes()
            && pools.all(|(pool, target)| {
                pool.seen.target == *target && !pool.is_rebuilt() && !pool.ends_at_lost_nodes()
            })
    }

    /// Starts a round whenever a pool has room, until one would not end before the close.
    async fn fill_window(&mut self) -> WorkflowResult<()> {
        let run = self.run;
        let targets: Vec<_> = self.pools.iter().map(|it| it.seen.target.clone()).collect();
        let mut with_room = self.current();
        let mut in_vain = 0;
        while self.goes_on(&targets) && !self.would_outlast_login() {
            for index in with_room {
                if !self.start_round(index, &mut in_vain).await? {
                    return Ok(());
                }
            }
            // A round may have found another target, which the wait would take for the approved one.
            let mut pools = self.pools.iter().zip(&targets);
            if self.pools.len() > 1 && pools.any(|(it, target)| it.seen.target != *target) {
                break;
            }
            let until = self.clearance.opening().latest_start();
            let (index, healthy) = self.await_room(until).await?;
            let PoolProgress { is_held, .. } = self.pools[index].seen;
            let is_late = until.is_some_and(|until| run.now() >= until);
            if !self.goes_on(&targets) || is_held || is_late || run.is_stopped() {
                break;
            }
            let next = self.first_in_lanes(RollingPool::has_waiting_nodes);
            let needs = next.into_iter().map(|it| self.pools[it].needs()).max();
            self.clearance.next_round(needs.unwrap_or_default(), healthy.or_as_recorded(run));
            // That is the pool itself, or its successor once it is finished.
            with_room = self.current();
            with_room.retain(|it| self.pools[*it].lane == self.pools[index].lane);
            // The next decision checks again and asks, with the pools at rest.
            if let Some(next) = with_room.first()
                && self.pools[*next].rules.finds_obstacle().await?
            {
                break;
            }
        }
        Ok(())
    }

    /// False if the turn must end.
    async fn start_round(&mut self, index: usize, in_vain: &mut u32) -> WorkflowResult<bool> {
        let pool = &mut self.pools[index];
        if !pool.has_waiting_nodes() {
            return Ok(true);
        }
        match pool.open().await {
            Err(WorkflowError::Activity { error, .. }) if error.code == ActivityError::EXPIRED => {
                return Ok(false);
            }
            Err(WorkflowError::Activity { error, .. })
                if error.code == NONE_CHOSEN && *in_vain + 1 < TRIES =>
            {
                *in_vain += 1;
            }
            opened => {
                *in_vain = 0;
                opened?;
            }
        }
        let passed = pool.seen.passed_over.as_ref();
        let Some(passed) = passed.filter(|it| !it.last_pods.is_empty()) else {
            return Ok(true);
        };
        self.run.ask_before_last_pods(passed.last_pods.clone());
        Ok(false)
    }

    /// Follows the current pool of each lane, until one has room. Returns the index of that one.
    async fn await_room(&mut self, until: Option<Timestamp>) -> WorkflowResult<(usize, Checked)> {
        let current = self.current();
        let first = current.first().copied().unwrap_or_default();
        let beside = current.get(1).map(|it| self.pools[*it].seen.clone());
        let pool = &self.pools[first];
        let wait = AwaitRound {
            is_in_lane: self.pools.len() > 1,
            beside: beside.map(Box::new),
            ..wait_for(self.run, pool.seen.clone(), RoundGoal::Room, until)
        };
        let (seen, healthy) = self.run.checks(pool.follow(wait)).await?;
        let is_seen = |it: &usize| self.pools[*it].seen.pool == seen.pool;
        let index = current.into_iter().find(is_seen).unwrap_or(first);
        let pool = &mut self.pools[index];
        let has_late_choice = seen.waiting < pool.seen.waiting;
        pool.see(seen);
        if has_late_choice {
            // It belongs to the last round.
            pool.rules.settle_accounts().await?;
        }
        Ok((index, healthy))
    }

    /// Waits for the nodes under way. If the window closes on them, that calls a person.
    async fn come_to_rest(&mut self) -> WorkflowResult<()> {
        let close = self.clearance.close();
        for pool in &mut self.pools {
            pool.await_rest(close).await?;
        }
        if close.is_none_or(|close| self.run.now() < close) {
            return Ok(());
        }
        let pools = self.pools.iter_mut();
        let (mut late, in_time): (Vec<_>, Vec<_>) =
            pools.partition(|it| !it.seen.under_way.is_empty());
        if let [one, other] = late.as_mut_slice() {
            let both = self.run.join(one.outwait_close(), other.outwait_close());
            let (one, other) = both.await;
            one.and(other)?;
        } else {
            for pool in late {
                pool.outwait_close().await?;
            }
        }
        for pool in in_time {
            pool.look_again().await?;
        }
        Ok(())
    }
}

/// The wait for the nodes that are under way in a pool.
pub(crate) fn wait_for(
    run: &Run,
    seen: PoolProgress,
    goal: RoundGoal,
    until: Option<Timestamp>,
) -> AwaitRound {
    AwaitRound {
        seen,
        goal,
        until,
        stall_seconds: None,
        accepted: run.accepted_findings(),
        is_guarded: false,
        is_in_lane: false,
        beside: None,
    }
}

/// Returns `None` if a stop has ended a wait for room.
pub(crate) async fn await_round(
    run: &Run,
    wait: &AwaitRound,
) -> WorkflowResult<Option<PoolProgress>> {
    let gate = format!("rollout-{}", wait.seen.pool);
    let step = run.step(wait.clone()).or_ask(gate).into_future();
    match wait.goal {
        RoundGoal::Rest | RoundGoal::Image => step.await.map(Some),
        // A cluster that is not healthy has no room, and may need its health checks.
        RoundGoal::Room => match run.race(step, run.stopped()).await {
            Either::First(seen) => seen.map(Some),
            Either::Second(()) => Ok(None),
        },
    }
}

/// How much of its window a round needs.
#[derive(Clone, Copy)]
pub(crate) struct RoundNeeds {
    /// A node's P90.
    estimated: Duration,
    /// For the writes of a round, in a large pool.
    least: Duration,
    /// Slow nodes claim no more, so that some window always fits.
    most: Duration,
    /// On top of the node's own time.
    extra: Duration,
}

impl RoundNeeds {
    /// For a pool of so many `nodes`. The `longest_window` is in seconds.
    pub(crate) fn new(estimates: &Estimates, longest_window: Option<u64>, nodes: u32) -> Self {
        Self {
            estimated: Duration::from_secs(estimates.node.p90_seconds),
            least: open_limit(nodes),
            most: Duration::from_secs(longest_window.map_or(u64::MAX, |it| it / 2)),
            extra: Duration::ZERO,
        }
    }

    pub(crate) fn plus(self, extra: Duration) -> Self {
        Self { extra, ..self }
    }

    /// Before any node of the pool is done.
    pub(crate) fn at_first(self) -> Duration {
        self.by_estimate(&[])
    }

    /// Once some nodes `took` so many seconds. A few can only raise the estimate, and five replace it.
    pub(crate) fn after(self, took: &[u64]) -> Duration {
        if took.len() < ENOUGH {
            return self.by_estimate(took);
        }
        let most = self.most.max(self.estimated);
        usual_with_margin(took).min(most).max(self.least) + self.extra
    }

    fn by_estimate(self, took: &[u64]) -> Duration {
        let learned = usual_with_margin(took).min(self.most);
        self.estimated.max(learned).max(self.least) + ROUND_MARGIN + self.extra
    }

    /// Like [`Self::after`], but for the history of an earlier release, whose estimate only grew.
    fn in_run(self, run: &Run, took: &[u64]) -> Duration {
        if run.patched_onward(Patch::RoundsGoByOwnNodes) {
            self.after(took)
        } else {
            self.by_estimate(took)
        }
    }
}

/// A quarter more than the median of these seconds.
fn usual_with_margin(took: &[u64]) -> Duration {
    let mut took = took.to_vec();
    took.sort_unstable();
    let median = took.get(took.len().saturating_sub(1) / 2).copied();
    Duration::from_secs(median.unwrap_or(0) * 5 / 4)
}

#[cfg(test)]
mod tests {
    use windlass_activities::card::{Spread, minutes};

    use super::*;

    #[test]
    fn a_few_nodes_only_raise_the_estimate_and_five_replace_it() {
        let estimates = Estimates { node: Spread::minutes(18, 28), ..Estimates::default() };
        let needs = RoundNeeds::new(&estimates, Some(4 * 3600), 10);
        for (took, expected) in [
            (&[][..], 30),
            (&[8, 8, 8, 8], 30),
            (&[40], 52),
            (&[8, 8, 8, 8, 8], 10),
            (&[8, 8, 8, 90, 90], 10),
            (&[8, 8, 40, 40, 40], 50),
            (&[600; 5], 120),
        ] {
            let seconds: Vec<u64> = took.iter().map(|it| it * 60).collect();
            assert_eq!(needs.after(&seconds), minutes(expected), "{took:?}");
        }
    }
}
