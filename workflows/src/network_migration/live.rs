//! The limited live migration, in either direction: the network operator drives it, and the run
//! follows its phases.

use windlass_activities::network::check::MigrationReport;
use windlass_activities::network::live::{
    AwaitLivePhase, EndLiveMigration, LivePhase, StartLiveMigration,
};
use windlass_activities::network::operator::ConfigurePlugin;
use windlass_engine::{Gate, WorkflowError, WorkflowResult};

use super::adopt::ADOPT_GATE;
use super::waits::{OPERATOR_LIMIT, rollout_limit};
use super::{MigrationRun, OutageState, UNFINISHED_KEY};
use crate::declaration::{Activities, cards};
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;
use crate::temporary_changes::TemporaryChanges;

pub(super) const ACTIVITIES: &[Activities] = &[Activities::Conditional(cards![
    AwaitLivePhase,
    ConfigurePlugin,
    EndLiveMigration,
    StartLiveMigration
])];

/// The gate before the network operator takes over.
const START_GATE: &str = "start-live-migration";

impl MigrationRun<'_> {
    pub(super) async fn go_live(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        let ctx = self.ctx;
        let (report, copy) = if self.input.adopt {
            self.adopt_live(changes).await?
        } else {
            self.start_live(changes).await?
        };
        let largest = report
            .pools
            .iter()
            .map(|pool| pool.nodes)
            .max()
            .unwrap_or_default();
        for phase in LivePhase::ALL {
            ctx.status(format!(
                "live migration to {}: phase {} of {}",
                self.to,
                phase.number(),
                LivePhase::ALL.len()
            ));
            let wait = AwaitLivePhase {
                from: self.from,
                to: self.to,
                phase,
            };
            // The other phases restart the plugins' pods, a tenth of the nodes at a time.
            let limit = if phase.reboots() {
                rollout_limit(largest)
            } else {
                OPERATOR_LIMIT * 3
            };
            let name = format!("phase-{}", phase.number());
            retry_or_ask(ctx, &name, |_| {
                ctx.run(wait.clone()).timeout(limit).retry(WAIT_RETRIES)
            })
            .await?;
        }
        self.outage = OutageState::None;
        self.evidence
            .push("the network operator has finished the live migration".to_owned());
        self.arrived().await?;
        changes.resume_health_checks(ctx).await?;
        self.compare_egress(&report, &copy).await?;
        ctx.status(format!("removing what is left of {}", self.from));
        retry_or_ask(ctx, "end", |_| ctx.run(EndLiveMigration { to: self.to })).await?;
        ctx.mark_reverted(UNFINISHED_KEY);
        self.clear_settings().await?;
        self.delete_namespace(report.old_namespace).await?;
        self.healthy("at-the-end").await
    }

    /// Returns the pre-migration report and the backup location.
    async fn start_live(
        &mut self,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<(MigrationReport, String)> {
        let ctx = self.ctx;
        let report = self.preflight().await?;
        self.ask_for_etcd_backup().await?;
        self.end_leftover(&report, changes).await?;
        self.delete_host_policies(&report).await?;
        let approval = ctx
            .gate(Gate::new(START_GATE, self.live_question()))
            .await?;
        self.first_window().await?;
        // Days may have passed, and the operator deletes the old plugin's objects without asking.
        let report = self.check().await?;
        let copy = self.back_up(Some(&report)).await?;
        changes.pause_health_checks_for_reboot(ctx).await?;
        ctx.status(format!("starting the live migration to {}", self.to));
        if !self.input.settings.is_default() {
            ctx.run(ConfigurePlugin {
                plugin: self.to,
                settings: self.input.settings.clone(),
            })
            .await?;
        }
        self.record_unfinished()?;
        let started = ctx
            .run(StartLiveMigration {
                from: self.from,
                to: self.to,
            })
            .approved(&approval)
            .await;
        // A request cancelled in flight may still have been applied.
        if matches!(started, Err(WorkflowError::Activity { .. })) {
            ctx.mark_reverted(UNFINISHED_KEY);
        } else {
            self.outage = OutageState::Rolling;
        }
        started.map(|_| (report, copy))
    }

    async fn adopt_live(
        &mut self,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<(MigrationReport, String)> {
        let report = self.check().await?;
        let copy = self.back_up(Some(&report)).await?;
        let question = format!(
            "Follow the live migration to {} from here?\nThe network operator continues either \
             way. The run pauses the health checks until it has finished, then removes the \
             settings of {} and namespace {}. Rejecting ends the run; nothing was changed.",
            self.to,
            self.from,
            self.from.namespace()
        );
        self.ctx.gate(Gate::new(ADOPT_GATE, question)).await?;
        self.outage = OutageState::Rolling;
        changes.adopt_health_checks(self.ctx).await?;
        self.record_unfinished()?;
        Ok((report, copy))
    }

    fn live_question(&self) -> String {
        let when = match &self.input.windows {
            Some(_) => {
                " It starts in the next maintenance window, and does not stop when that closes."
            }
            None => "",
        };
        format!(
            "Start the live migration from {} to {}?\nEach of the {} nodes drains and reboots \
             twice; pods keep their network, but egress IPs and multicast don't work until the \
             end.{when}\nIt can't be stopped, and can be rolled back only after it has finished. \
             Rejecting ends the run.",
            self.from, self.to, self.nodes
        )
    }
}
