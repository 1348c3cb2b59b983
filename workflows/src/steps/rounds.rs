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

use std::collections::BTreeSet;
use std::sync::MutexGuard;
use std::time::Duration;

use windlass_activities::condition::PoolImage;
use windlass_activities::openshift::estimate::Estimates;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::return_pool::PoolReturned;
use windlass_activities::openshift::round::{
    AwaitRound, NONE_CHOSEN, OpenRound, PoolProgress, RoundGoal,
};
use windlass_activities::openshift::settle_pool::open_limit;
use windlass_cluster::{NodeName, RenderedConfig};
use windlass_engine::{ActivityError, Either, Timestamp, WorkflowError, WorkflowResult};

use super::health_checks::{Reboots, pause_health_checks, resume_health_checks};
use super::pools::keep_paused;
use super::turns::Turn;
use crate::patch::Patch;
use crate::run::{Basis, Boxed, Clearance, Run};

/// How often in a row a release before 0.8 opened a pool in vain. Replay follows those tries.
const TRIES: u32 = 3;

/// For a pool's controller to choose the nodes, which may be a minute after the pause.
const ROUND_MARGIN: Duration = Duration::from_secs(2 * 60);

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

    /// How much of its window the next round needs.
    fn needs(&self, seen: &PoolProgress) -> Duration;

    /// Whether no further node may go down now. It opens no gate, since nodes may be under way.
    fn finds_obstacle(&self) -> Boxed<'_, bool>;

    /// Settles the [accounts](super::accounts), if the procedure keeps them.
    fn settle_accounts(&self) -> Boxed<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// A rollout, and what it has seen so far. A [turn](super::turns) has all the rounds that follow
/// each other in one window.
pub(crate) struct Rounds<'r, 'c> {
    run: &'r Run,
    clearance: &'r Clearance<'c>,
    rules: &'r dyn RoundRules,
    pub(crate) seen: PoolProgress,
    /// The nodes that its own rounds have chosen.
    chosen: BTreeSet<NodeName>,
    /// What its last round has sent nodes to. A rebuild of that image needs another approval.
    sent_to: Option<(RenderedConfig, PoolImage)>,
}

impl<'r, 'c> Rounds<'r, 'c> {
    /// The pool has its approval for the target `seen`.
    pub(crate) fn new(
        run: &'r Run,
        clearance: &'r Clearance<'c>,
        rules: &'r dyn RoundRules,
        seen: PoolProgress,
    ) -> Self {
        Self {
            run,
            clearance,
            rules,
            seen,
            chosen: BTreeSet::new(),
            sent_to: None,
        }
    }

    /// Runs the hooks, and pauses the health checks.
    pub(crate) async fn begin_turn(&self) -> WorkflowResult<()> {
        self.await_lasting_login().await?;
        self.run.ask_before_last_pods(BTreeSet::new());
        self.clearance.enter().await?;
        pause_health_checks(self.run, Reboots::Rolling).await
    }

    /// Leaves it to the review of the turn to find that the pool [is done](Self::is_done).
    pub(crate) async fn roll_until_nodes_are_back(&mut self) -> WorkflowResult<Turn> {
        let run = self.run;
        run.despite_pause(async {
            let turn = match self.fill_window().await {
                Err(failure @ WorkflowError::Activity { .. }) => Turn::Failed(failure),
                outcome => outcome.map(|()| Turn::Unfinished)?,
            };
            self.come_to_rest().await?;
            self.rules.settle_accounts().await?;
            Ok(turn)
        })
        .await
    }

    /// A lost node holds the next recheck, until it is back or has been replaced.
    pub(crate) fn is_done(&self) -> bool {
        self.seen.waiting == 0 && self.seen.lost.is_empty()
    }

    /// Judges the end of the pause of a pool that is done. False if it has got another target.
    pub(crate) async fn has_ended(
        &mut self,
        pool: &PoolState,
        returned: PoolReturned,
    ) -> WorkflowResult<bool> {
        let PoolReturned::Owed { why, .. } = returned else {
            return Ok(true);
        };
        keep_paused(self.run, pool);
        self.look_again().await?;
        if !self.is_done() {
            return Ok(false);
        }
        Err(WorkflowError::Failed(format!(
            "every node is updated, but the pool stays paused: {why}"
        )))
    }

    /// Reads the pool once no node is under way.
    pub(crate) async fn look_again(&mut self) -> WorkflowResult<()> {
        self.see(self.follow(RoundGoal::Rest, None).await?);
        Ok(())
    }

    /// Whether the nodes that are done have another image than the pool now.
    pub(crate) fn is_rebuilt(&self) -> bool {
        let PoolProgress { target, image, .. } = &self.seen;
        let is_other = |(config, sent): &_| config == target && sent != image;
        *image != PoolImage::Pending && self.sent_to.as_ref().is_some_and(is_other)
    }

    /// A person has approved the image that the pool has now.
    pub(crate) fn accept_image(&mut self) {
        self.sent_to = Some((self.seen.target.clone(), self.seen.image.clone()));
    }

    fn would_outlast_login(&self) -> bool {
        self.seen.waiting > 0 && self.run.login_ends_within(self.clearance.needs())
    }

    async fn await_lasting_login(&self) -> WorkflowResult<()> {
        while self.would_outlast_login() {
            resume_health_checks(self.run).await?;
            self.run.await_login(self.clearance.needs()).await?;
            self.clearance.renew(Basis::Nothing).await?;
        }
        Ok(())
    }

    /// Starts a round whenever the pool has room, until one would not end before the close.
    async fn fill_window(&mut self) -> WorkflowResult<()> {
        let run = self.run;
        let target = self.seen.target.clone();
        let goes_on = |seen: &PoolProgress| seen.waiting > 0 && seen.target == target;
        let mut in_vain = 0;
        while goes_on(&self.seen) && !self.is_rebuilt() && !self.would_outlast_login() {
            let PoolProgress { pool, nodes, .. } = &self.seen;
            let started = nodes - self.seen.waiting;
            run.status(format!("pool {pool}: {started} of {nodes} nodes started"));
            match self.open().await {
                Err(WorkflowError::Activity { error, .. })
                    if error.code == ActivityError::EXPIRED =>
                {
                    break;
                }
                Err(WorkflowError::Activity { error, .. })
                    if error.code == NONE_CHOSEN && in_vain + 1 < TRIES =>
                {
                    in_vain += 1;
                }
                opened => {
                    in_vain = 0;
                    let after = opened?;
                    let nodes = after.under_way.keys();
                    let new = nodes.filter(|it| !self.seen.under_way.contains_key(*it));
                    self.chosen.extend(new.cloned());
                    self.see(after);
                }
            }
            if let Some(passed) = &self.seen.passed_over
                && !passed.last_pods.is_empty()
            {
                run.ask_before_last_pods(passed.last_pods.clone());
                break;
            }
            let until = self.clearance.opening().latest_start();
            let waiting = self.seen.waiting;
            let (seen, healthy) = run.checks(self.follow(RoundGoal::Room, until)).await?;
            self.see(seen);
            if self.seen.waiting < waiting {
                // A late choice belongs to the last round.
                self.rules.settle_accounts().await?;
            }
            let is_late = until.is_some_and(|until| run.now() >= until);
            if !goes_on(&self.seen) || self.seen.is_held || is_late || run.is_stopped() {
                break;
            }
            let needs = self.rules.needs(&self.seen);
            (self.clearance).next_round(needs, healthy.or_as_recorded(run));
            // The next decision checks again and asks, with the pool at rest.
            if self.rules.finds_obstacle().await? {
                break;
            }
        }
        Ok(())
    }

    async fn open(&mut self) -> WorkflowResult<PoolProgress> {
        let keeps_paused = self.run.patched_onward(Patch::RoundsKeepPaused);
        let guarded_workloads = keeps_paused.then(|| self.run.guarded_workloads());
        let round = OpenRound {
            seen: self.seen.clone(),
            is_guarded: false,
            max_unavailable: None,
            keeps_paused,
            guarded_workloads: guarded_workloads.unwrap_or_default(),
        };
        let after = self.rules.open(round).await?;
        if keeps_paused && !after.is_round_skipped {
            self.accept_image();
        }
        Ok(after)
    }

    /// Waits for the nodes under way. If the window closes on them, that calls a person.
    async fn come_to_rest(&mut self) -> WorkflowResult<()> {
        let run = self.run;
        let close = self.clearance.close();
        self.see(self.follow(RoundGoal::Rest, close).await?);
        if close.is_none_or(|close| run.now() < close) {
            return Ok(());
        }
        if self.seen.under_way.is_empty() {
            return self.look_again().await;
        }
        let nodes: Vec<&str> = self.seen.under_way.keys().map(NodeName::as_str).collect();
        let pool = &self.seen.pool;
        let question = format!(
            "The window has closed, and these nodes of pool {pool} are not back: {}.\nA chosen node \
             can't be recalled. One that is still draining reboots when its drain ends, at any \
             hour. No further node is started. `windlass explain` shows what holds them; do not edit \
             their annotations.\nEither answer only confirms that you have seen this; the run \
             continues.",
            nodes.join(", ")
        );
        let mut rest = self.follow(RoundGoal::Rest, None);
        let call = run.ask_beside_work(format!("overrun-pool-{pool}"), question);
        let seen = match run.race(&mut rest, call).await {
            Either::First(seen) => seen?,
            Either::Second(Ok(_) | Err(WorkflowError::Rejected { .. })) => (&mut rest).await?,
            Either::Second(Err(other)) => return Err(other),
        };
        drop(rest);
        self.see(seen);
        Ok(())
    }

    fn follow(&self, goal: RoundGoal, until: Option<Timestamp>) -> Boxed<'_, PoolProgress> {
        let wait = wait_for(self.run, self.seen.clone(), goal, until);
        self.rules.follow(wait, &self.chosen)
    }

    fn see(&mut self, mut seen: PoolProgress) {
        self.rules.took().append(&mut seen.took_seconds);
        self.seen = seen;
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
        RoundGoal::Rest => step.await.map(Some),
        // A cluster that is not healthy has no room, and may need its health checks.
        RoundGoal::Room => match run.race(step, run.stopped()).await {
            Either::First(seen) => seen.map(Some),
            Either::Second(()) => Ok(None),
        },
    }
}

/// How much of its window a round needs in a pool of so many `nodes`, of which some `took` so many
/// seconds. Slow nodes claim at most half of the `longest_window`, which is in seconds too.
pub(crate) fn round_needs(
    estimates: &Estimates,
    longest_window: Option<u64>,
    nodes: u32,
    took: &[u64],
) -> Duration {
    let mut took = took.to_vec();
    took.sort_unstable();
    let median = took.get(took.len().saturating_sub(1) / 2).copied();
    let most = longest_window.map_or(u64::MAX, |it| it / 2);
    let learned = (median.unwrap_or(0) * 5 / 4).min(most);
    let node = Duration::from_secs(estimates.node.p90_seconds.max(learned));
    node.max(open_limit(nodes)) + ROUND_MARGIN
}
