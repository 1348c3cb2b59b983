//! Node preparation: each drains and reboots once, pool by pool, while workloads keep running.

use std::time::Duration;

use windlass_activities::network::infer::{InferStep, Inferred};
use windlass_activities::network::operator::PrepareMigration;
use windlass_activities::network::prepared::CheckPrepared;
use windlass_engine::{Gate, WorkflowResult};

use super::{MigrationRun, UNFINISHED_KEY};
use crate::limits::HEALTH_LIMIT;
use crate::retry_or_ask::retry_or_ask;
use crate::run::window::in_window;
use crate::temporary_changes::TemporaryChanges;

/// P90 for the first node to drain and reboot on bare metal. A large cluster's full rollout fits no
/// window, and is best left to finish once started.
pub(super) const FIRST_NODE_P90: Duration = Duration::from_secs(30 * 60);

/// The gate before nodes are prepared.
pub(super) const PREPARE_GATE: &str = "prepare-nodes";

impl MigrationRun<'_> {
    /// Drains, prepares and reboots every node through its pool, and verifies the result.
    pub(super) async fn prepare(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let nodes: u32 = self.pools().await?.iter().map(|pool| pool.nodes).sum();
        let when = match &self.input.windows {
            Some(_) => {
                " This starts in the next maintenance window, and continues after it if the pools \
                 need longer."
            }
            None => "",
        };
        let question = format!(
            "Prepare {nodes} nodes for {}?\nEach drains and reboots once, pool by pool; workloads \
             keep running.{when}\nThe network itself is switched later, after another approval. \
             Rejecting ends the run; nothing was changed yet.",
            self.to
        );
        ctx.gate(Gate::new(PREPARE_GATE, question)).await?;
        self.first_window().await?;
        // A health check would replace slow-booting nodes.
        changes.pause_health_checks_for_reboot(ctx).await?;
        self.record_unfinished()?;
        ctx.status(format!("preparing all nodes for {}", self.to));
        // Read right before the change: approval may take days, so an older status proves nothing.
        let pools = self.pools().await?;
        ctx.run(self.prepare_request()).await?;
        self.applied(self.from, Some(self.to), "accepted").await?;
        self.pools_rolled_out(&pools, "prepared").await?;
        self.verify_prepared().await
    }

    /// Waits for the first change's window, and for a healthy cluster when it opens. An adopted
    /// migration does not wait: its nodes may already be rebooting.
    pub(super) async fn first_window(&mut self) -> WorkflowResult<()> {
        let Some(calendar) = self
            .input
            .windows
            .as_ref()
            .filter(|_| !self.is_open && !self.input.adopt)
        else {
            return Ok(());
        };
        if self.ctx.patched("window-before-first-change") {
            in_window(
                self.ctx,
                calendar,
                "prepare",
                &format!("prepare the nodes for {}", self.to),
                FIRST_NODE_P90,
            )
            .await?;
            self.healthy("in-first-window").await?;
        }
        self.is_open = true;
        Ok(())
    }

    /// Verifies that every node is prepared and the cluster is healthy.
    pub(super) async fn verify_prepared(&self) -> WorkflowResult<()> {
        self.prepared("prepared").await?;
        self.healthy("before-switch").await
    }

    /// The same, for when nodes get their configuration last.
    pub(super) async fn arrived(&self) -> WorkflowResult<()> {
        retry_or_ask(self.ctx, "prepared", |_| {
            self.ctx
                .run(CheckPrepared { to: self.to })
                .timeout(HEALTH_LIMIT)
        })
        .await?;
        self.healthy("after-reboots").await
    }

    /// Checks that every node is prepared. An approved retry requests the migration again if it was
    /// withdrawn.
    pub(super) async fn prepared(&self, name: &str) -> WorkflowResult<()> {
        let step = |asked| async move {
            if asked > 0 {
                self.ctx.run(self.prepare_request()).await?;
                let check = InferStep {
                    from: self.from,
                    to: self.to,
                };
                self.pools_prepared(&self.ctx.run(check).await?, &format!("{name}-{asked}"))
                    .await?;
            }
            self.ctx
                .run(CheckPrepared { to: self.to })
                .timeout(HEALTH_LIMIT)
                .await
        };
        retry_or_ask(self.ctx, name, step).await.map(drop)
    }

    /// Waits for pools, whatever their rollout progress.
    pub(super) async fn pools_prepared(&self, found: &Inferred, name: &str) -> WorkflowResult<()> {
        self.applied(self.from, Some(self.to), &format!("accepted-{name}"))
            .await?;
        self.pools_rolled_out(&found.unrendered, &format!("prepared-{name}"))
            .await?;
        self.pools_settled(&found.rendered, &format!("settled-{name}"))
            .await
    }

    pub(super) fn prepare_request(&self) -> PrepareMigration {
        PrepareMigration {
            to: self.to,
            features: self.input.features,
            settings: self.input.settings.clone(),
        }
    }

    /// Records the migration as pending until it ends.
    pub(super) fn record_unfinished(&self) -> WorkflowResult<()> {
        let text = format!(
            "the migration of the network to {} is not finished. To continue: {}",
            self.to,
            self.adopt_command()
        );
        self.ctx.hold(UNFINISHED_KEY, text, &self.from)
    }

    /// The command that continues the migration after this run.
    pub(super) fn adopt_command(&self) -> String {
        format!(
            "windlass adopt-procedure {}{}",
            self.from.workflow(),
            if self.input.live { " --live" } else { "" }
        )
    }
}
