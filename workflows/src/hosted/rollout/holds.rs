//! The node pools that stay paused until their own turn.

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::pools::{
    AwaitPoolsPaused, HeldPool, HoldNodePool, UnpauseUnchangedPool,
};
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::WorkflowResult;

use super::PoolRollout;
use crate::run::{Change, Rank, Reverted, Run};

pub(crate) const WHILE_HELD: &str =
    "It does not scale, and a machine that is replaced in that time may not boot.";

pub(crate) fn hold_key(cluster: &HostedRef, pool: &HeldPool) -> String {
    format!("hosted-pause/{cluster}/{}", pool.name)
}

/// Puts a hold on record. An ending lifts it only if no node rolls because of that.
pub(crate) fn record_hold(run: &Run, cluster: &HostedRef, pool: &HeldPool) -> WorkflowResult<()> {
    let name = pool.name.clone();
    let how_long = if pool.is_halted() {
        "Its rollout is half done, and it does not scale until a run goes on with that"
    } else if pool.is_for_config() {
        "Once its nodes lack a change, it stays so until a run rolls them"
    } else {
        "Once the control plane has another release, it stays so until it is updated too"
    };
    let text = revert_with_caveat(
        format!("node pool {name} of {cluster} is paused. {how_long}"),
        "unpause it",
        "which then rolls its nodes",
        pool.unpause_command(cluster),
    );
    let change = Change::new(&hold_key(cluster, pool), text, Rank::HostedPause);
    let unpause = UnpauseUnchangedPool { cluster: cluster.clone(), pool: pool.clone() };
    run.change(change.with_prior(&pool.prior), |run| async move {
        if !run.has_left(Rank::PoolConfig) && run.step(unpause).await? {
            return Ok(Reverted::Done);
        }
        run.note(format!("Node pool {name} stays paused, or its nodes would roll."));
        Ok(Reverted::Left)
    })
}

impl PoolRollout<'_> {
    /// Every hold that the run may make or take over.
    fn holds(&self) -> impl Iterator<Item = &HeldPool> {
        let for_config = self.config.iter().flat_map(|work| &work.holds);
        let is_other = |pool: &&HeldPool| self.held.iter().all(|it| it.name != pool.name);
        self.held.iter().chain(for_config.filter(is_other))
    }

    pub(crate) fn hold_of(&self, pool: &str) -> Option<&HeldPool> {
        self.holds().find(|held| held.name == pool)
    }

    /// Whether the run has paused the pool by now.
    pub(crate) fn is_holding(&self, pool: &HeldPool) -> bool {
        let key = hold_key(&self.run.cluster, pool);
        self.run.pending(Rank::HostedPause).contains(&key)
    }

    /// Whether there are holds, and the control plane's release `from` is the one they are from.
    pub(crate) fn holds_can_end(&self, from: &str) -> bool {
        let held = self.held;
        let is_from = |pool: &HeldPool| {
            let release = pool.paused_at.split('#').next();
            release == Some(from) && !(pool.is_inherited && pool.is_for_config())
        };
        !held.is_empty() && held.iter().all(is_from)
    }

    pub(crate) async fn hold(&self, pool: &HeldPool) -> WorkflowResult<()> {
        let run = self.run;
        let key = hold_key(&run.cluster, pool);
        if !self.is_holding(pool) {
            record_hold(run, &run.cluster, pool)?;
        }
        let cluster = run.target();
        let pool = pool.clone();
        run.make_and_keep(key, HoldNodePool { cluster, pool }).await
    }

    pub(crate) async fn take_over_holds(&self) -> WorkflowResult<()> {
        for pool in self.holds().filter(|pool| pool.is_inherited) {
            self.hold(pool).await?;
        }
        Ok(())
    }

    pub(crate) async fn hold_all(&self, pools: &[HeldPool]) -> WorkflowResult<()> {
        if pools.is_empty() {
            return Ok(());
        }
        for pool in pools {
            self.hold(self.hold_of(&pool.name).unwrap_or(pool)).await?;
        }
        let cluster = self.run.target();
        let wait = self.run.step(AwaitPoolsPaused { cluster });
        wait.fail_when_exhausted().await.map(drop)
    }

    /// Ends the holds of pools that have nothing to roll out. Returns a task if one has after all.
    pub(crate) async fn unpause(&self, pools: &[String]) -> WorkflowResult<Option<String>> {
        let run = self.run;
        for pool in self.holds().filter(|pool| pools.contains(&pool.name)) {
            run.revert_one(&hold_key(&run.cluster, pool)).await?;
        }
        if pools.is_empty() || !run.has_left(Rank::HostedPause) {
            return Ok(None);
        }
        let names: Vec<&str> = pools.iter().map(String::as_str).collect();
        Ok(Some(format!(
            "A node pool stays paused, because another change would roll its nodes. To update it: {}",
            self.start_command(&names)
        )))
    }

    /// Leaves the pools that were not updated paused and on record, and names them.
    pub(crate) fn leave_holds(&self) -> Vec<String> {
        let cluster = &self.run.cluster;
        let left = self.run.leave(Rank::HostedPause);
        let held = self.holds().filter(|pool| left.contains(&hold_key(cluster, pool)));
        held.map(|pool| {
            // An update without changes may have found a pool that waits for some.
            let is_foreign = pool.is_for_config() && self.config.is_none();
            let release = self.release.filter(|_| !is_foreign);
            format!(
                "Node pool {} stays paused until it is updated. {WHILE_HELD} To update it: {}",
                pool.name,
                self.command_for(release, pool.is_for_config(), &[pool.name.as_str()])
            )
        })
        .collect()
    }
}
