//! The node pools that stay paused until they get their own release.

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::pools::{
    AwaitPoolsPaused, HeldPool, HoldNodePool, UnpauseUnchangedPool,
};
use windlass_engine::WorkflowResult;

use super::run::Update;
use crate::run::{Change, Rank, Reverted, Run};

pub(super) const WHILE_HELD: &str =
    "It does not scale, and a machine that is replaced in that time may not boot.";

pub(super) fn hold_key(cluster: &HostedRef, pool: &HeldPool) -> String {
    format!("hosted-pause/{cluster}/{}", pool.name)
}

/// Puts a hold on record. An ending lifts it only if no node rolls because of that.
pub(super) fn record_hold(run: &Run, cluster: &HostedRef, pool: &HeldPool) -> WorkflowResult<()> {
    let name = pool.name.clone();
    let text = format!(
        "node pool {name} of {cluster} is paused. Once the control plane has another release, it \
         stays so until it is updated too. To unpause it by hand, which then rolls its nodes: {}",
        pool.unpause_command(cluster)
    );
    let change = Change::new(&hold_key(cluster, pool), text, Rank::HostedPause);
    let unpause = UnpauseUnchangedPool {
        cluster: cluster.clone(),
        pool: pool.clone(),
    };
    run.change(change.with_prior(&pool.prior), |run| async move {
        if run.step(unpause).await? {
            return Ok(Reverted::Done);
        }
        run.note(format!(
            "Node pool {name} stays paused, or its nodes would roll."
        ));
        Ok(Reverted::Left)
    })
}

impl Update<'_> {
    pub(super) fn held(&self, pool: &str) -> Option<&HeldPool> {
        self.found.held.iter().find(|held| held.name == pool)
    }

    /// Whether there are holds, and the control plane's release `from` is the one they are from.
    pub(super) fn holds_can_end(&self, from: &str) -> bool {
        let held = &self.found.held;
        !held.is_empty() && held.iter().all(|pool| pool.paused_at == from)
    }

    pub(super) async fn hold(&self, pool: &HeldPool) -> WorkflowResult<()> {
        let run = self.run;
        let key = hold_key(&run.cluster, pool);
        if !run.pending(Rank::HostedPause).contains(&key) {
            record_hold(run, &run.cluster, pool)?;
        }
        let cluster = run.target();
        let pool = pool.clone();
        run.make_and_keep(key, HoldNodePool { cluster, pool }).await
    }

    pub(super) async fn take_over_holds(&self) -> WorkflowResult<()> {
        for pool in self.found.held.iter().filter(|pool| pool.is_inherited) {
            self.hold(pool).await?;
        }
        Ok(())
    }

    pub(super) async fn hold_pools(&self) -> WorkflowResult<()> {
        if self.found.held.is_empty() {
            return Ok(());
        }
        for pool in &self.found.held {
            self.hold(pool).await?;
        }
        let cluster = self.run.target();
        let wait = self.run.step(AwaitPoolsPaused { cluster });
        wait.fail_when_exhausted().await.map(drop)
    }

    /// Leaves the pools that were not updated paused and on record, and names them.
    pub(super) fn leave_holds(&self) -> Vec<String> {
        let cluster = &self.run.cluster;
        let left = self.run.leave(Rank::HostedPause);
        let held = self.found.held.iter();
        let held = held.filter(|pool| left.contains(&hold_key(cluster, pool)));
        held.map(|pool| {
            format!(
                "Node pool {} stays paused until it is updated. {WHILE_HELD} To update it: {}",
                pool.name,
                self.start_command(&[pool.name.as_str()])
            )
        })
        .collect()
    }
}
