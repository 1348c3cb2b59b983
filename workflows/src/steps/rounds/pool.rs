//! One pool in its rounds: what the run has seen of it, and the steps that concern it alone.

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_activities::condition::PoolImage;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::openshift::return_pool::PoolReturned;
use windlass_activities::openshift::round::{AwaitRound, OpenRound, PoolProgress, RoundGoal};
use windlass_cluster::{NodeName, RenderedConfig};
use windlass_engine::{Either, Timestamp, WorkflowError, WorkflowResult};

use super::{RoundRules, wait_for};
use crate::patch::Patch;
use crate::run::{Boxed, Run};
use crate::steps::pools::keep_paused;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    Main,
    /// That of the infra and storage pools, with `--side-by-side`.
    Side,
}

pub(crate) struct RollingPool<'r> {
    run: &'r Run,
    pub(super) rules: &'r dyn RoundRules,
    pub(super) lane: Lane,
    pub(crate) seen: PoolProgress,
    /// The nodes that its own rounds have chosen.
    chosen: BTreeSet<NodeName>,
    /// What its last round has sent nodes to. A rebuild of that image needs another approval.
    sent_to: Option<(RenderedConfig, PoolImage)>,
}

impl<'r> RollingPool<'r> {
    /// The pool has its approval for the target `seen`.
    pub(crate) fn new(
        run: &'r Run,
        rules: &'r dyn RoundRules,
        lane: Lane,
        seen: PoolProgress,
    ) -> Self {
        Self { run, rules, lane, seen, chosen: BTreeSet::new(), sent_to: None }
    }

    /// A lost node holds the next recheck, until it is back or has been replaced.
    pub(crate) fn is_done(&self) -> bool {
        self.seen.waiting == 0 && self.seen.lost.is_empty()
    }

    pub(super) fn has_waiting_nodes(&self) -> bool {
        self.seen.waiting > 0
    }

    /// Whether the next pool of its lane must wait.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.is_done() || !self.seen.under_way.is_empty()
    }

    pub(super) fn ends_at_lost_nodes(&self) -> bool {
        !self.has_waiting_nodes() && !self.seen.lost.is_empty()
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
        self.await_rest(None).await
    }

    /// Waits while the pool's image is built. Use it only while the run rests.
    pub(crate) async fn await_image(&mut self) -> WorkflowResult<()> {
        if self.seen.image == PoolImage::Pending {
            let wait = wait_for(self.run, self.seen.clone(), RoundGoal::Image, None);
            self.see(self.follow(wait).await?);
        }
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

    /// How much of its window the next round needs.
    pub(super) fn needs(&self) -> Duration {
        self.rules.needs(&self.seen).in_run(self.run, &self.rules.took())
    }

    /// Starts its next nodes.
    pub(super) async fn open(&mut self) -> WorkflowResult<()> {
        let run = self.run;
        let PoolProgress { pool, nodes, .. } = &self.seen;
        let started = nodes - self.seen.waiting;
        run.status(format!("pool {pool}: {started} of {nodes} nodes started"));
        let keeps_paused = run.patched_onward(Patch::RoundsKeepPaused);
        let guarded_workloads = keeps_paused.then(|| run.guarded_workloads());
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
        let nodes = after.under_way.keys();
        let new = nodes.filter(|it| !self.seen.under_way.contains_key(*it));
        self.chosen.extend(new.cloned());
        self.see(after);
        Ok(())
    }

    pub(super) async fn await_rest(&mut self, until: Option<Timestamp>) -> WorkflowResult<()> {
        let wait = wait_for(self.run, self.seen.clone(), RoundGoal::Rest, until);
        self.see(self.follow(wait).await?);
        Ok(())
    }

    /// Calls a person, because the window has closed on its nodes, and waits for those.
    pub(super) async fn outwait_close(&mut self) -> WorkflowResult<()> {
        let run = self.run;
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
        let mut rest = self.follow(wait_for(run, self.seen.clone(), RoundGoal::Rest, None));
        // The gate `overrun-pool-POOL` opens when nodes are not back at the close of the window.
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

    pub(super) fn follow(&self, wait: AwaitRound) -> Boxed<'_, PoolProgress> {
        self.rules.follow(wait, &self.chosen)
    }

    pub(super) fn see(&mut self, mut seen: PoolProgress) {
        self.rules.took().append(&mut seen.took_seconds);
        self.seen = seen;
    }
}
