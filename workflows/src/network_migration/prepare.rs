//! The nodes are prepared: each drains and reboots once, pool by pool, while workloads go on.

use std::time::Duration;

use windlass_activities::network::infer::{InferStep, Inferred};
use windlass_activities::network::operator::PrepareMigration;
use windlass_activities::network::prepared::CheckPrepared;
use windlass_engine::{Gate, WorkflowResult};

use super::{MigrationRun, UNFINISHED_KEY};
use crate::limits::HEALTH_LIMIT;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;
use crate::window::in_window;

/// The first node to drain and reboot, on bare metal in nine of ten cases. All of the pools fit no window of a large cluster, and a
/// rollout that has begun is best let finish.
pub(super) const FIRST_NODE_P90: Duration = Duration::from_secs(30 * 60);

/// The gate before nodes are prepared.
pub(super) const PREPARE_GATE: &str = "prepare-nodes";

impl MigrationRun<'_> {
    /// Has every node drained, prepared and rebooted, a pool's at a time, and proves it.
    pub(super) async fn prepare(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let nodes: u32 = self.pools().await?.iter().map(|pool| pool.nodes).sum();
        let when = match &self.input.windows {
            Some(_) => " This starts in the next maintenance window, and continues after it if the pools need longer.",
            None => "",
        };
        let question = format!(
            "Prepare {nodes} nodes for {}?\nEach drains and reboots once, pool by pool; workloads keep running.{when}\nThe network itself is \
             switched later, after another approval. Rejecting ends the run; nothing was changed yet.",
            self.to
        );
        ctx.gate(Gate::new(PREPARE_GATE, question)).await?;
        self.first_window().await?;
        // A health check would replace nodes that are long in booting.
        changes.pause_health_checks_for_reboot(ctx).await?;
        self.record_unfinished()?;
        ctx.status(format!("preparing all nodes for {}", self.to));
        // Right before the change, because a person may have taken days to agree: a green that is older is no proof.
        let pools = self.pools().await?;
        ctx.run(self.prepare_request()).await?;
        self.applied(self.from, Some(self.to), "accepted").await?;
        self.pools_rolled_out(&pools, "prepared").await?;
        self.verify_prepared().await
    }

    /// Waits for the window in which the first change may be made, with the cluster healthy when it opens. A migration that was started by
    /// hand does not wait: its nodes may be rebooting already.
    pub(super) async fn first_window(&mut self) -> WorkflowResult<()> {
        let Some(calendar) = self.input.windows.as_ref().filter(|_| !self.is_open && !self.input.adopt) else { return Ok(()) };
        if self.ctx.patched("window-before-first-change") {
            in_window(self.ctx, calendar, "prepare", &format!("prepare the nodes for {}", self.to), FIRST_NODE_P90).await?;
            self.healthy("in-first-window").await?;
        }
        self.is_open = true;
        Ok(())
    }

    /// Proves that every node is prepared, and that the cluster is well.
    pub(super) async fn verify_prepared(&self) -> WorkflowResult<()> {
        self.prepared("prepared").await?;
        self.healthy("before-switch").await
    }

    /// The same where nodes get their configuration last.
    pub(super) async fn arrived(&self) -> WorkflowResult<()> {
        retry_or_ask(self.ctx, "prepared", |_| self.ctx.run(CheckPrepared { to: self.to }).timeout(HEALTH_LIMIT)).await?;
        self.healthy("after-reboots").await
    }

    /// Looks whether every node is prepared; if a person has it looked at again, the migration is requested again where it was withdrawn.
    pub(super) async fn prepared(&self, name: &str) -> WorkflowResult<()> {
        let step = |asked| async move {
            if asked > 0 {
                self.ctx.run(self.prepare_request()).await?;
                let check = InferStep { from: self.from, to: self.to };
                self.pools_prepared(&self.ctx.run(check).await?, &format!("{name}-{asked}")).await?;
            }
            self.ctx.run(CheckPrepared { to: self.to }).timeout(HEALTH_LIMIT).await
        };
        retry_or_ask(self.ctx, name, step).await.map(drop)
    }

    /// Waits for pools, wherever each of them is on its way.
    pub(super) async fn pools_prepared(&self, found: &Inferred, name: &str) -> WorkflowResult<()> {
        self.applied(self.from, Some(self.to), &format!("accepted-{name}")).await?;
        self.pools_rolled_out(&found.unrendered, &format!("prepared-{name}")).await?;
        self.pools_settled(&found.rendered, &format!("settled-{name}")).await
    }

    pub(super) fn prepare_request(&self) -> PrepareMigration {
        PrepareMigration { to: self.to, features: self.input.features, settings: self.input.settings.clone() }
    }

    /// Notes that the migration is under way until it is ended.
    pub(super) fn record_unfinished(&self) -> WorkflowResult<()> {
        let text = format!("the migration of the network to {} is not finished. To continue: {}", self.to, self.adopt_command());
        self.ctx.hold(UNFINISHED_KEY, text, &self.from)
    }

    /// What continues the migration once this run has ended.
    pub(super) fn adopt_command(&self) -> String {
        format!("windlass adopt-procedure {}{}", self.from.workflow(), if self.input.live { " --live" } else { "" })
    }
}
