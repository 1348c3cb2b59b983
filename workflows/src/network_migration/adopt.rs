//! Adopts a manually started migration: detects completed steps, shows them for approval, and skips
//! them.

use windlass_activities::network::infer::{InferStep, Inferred, MigrationStep};
use windlass_engine::{Gate, WorkflowError, WorkflowResult};

use super::MigrationRun;
use crate::temporary_changes::TemporaryChanges;

/// The gate before adoption.
pub(super) const ADOPT_GATE: &str = "adopt";

/// A cluster that keeps changing during approval should not be adopted.
const MAX_CHECKS: u32 = 5;

/// The state of an adopted migration once the cluster is healthy.
pub(crate) enum AdoptionOutcome {
    /// The nodes run the new plugin. The old plugin's namespace, if any, still has to be deleted.
    Over(Option<String>),
    /// Nothing of the old plugin is left in the cluster.
    Done,
}

impl MigrationRun<'_> {
    /// Continues from the migration's current step.
    pub(super) async fn take_over(&mut self, changes: &mut TemporaryChanges) -> WorkflowResult<()> {
        match self.catch_up(changes).await? {
            AdoptionOutcome::Done => self.healthy("at-the-end").await,
            AdoptionOutcome::Over(old_namespace) => self.clean_up(old_namespace).await,
        }
    }

    /// Continues from the current step until the cluster is healthy on the new plugin.
    pub(crate) async fn catch_up(
        &mut self,
        changes: &mut TemporaryChanges,
    ) -> WorkflowResult<AdoptionOutcome> {
        let found = self.confirm_step().await?;
        self.evidence
            .extend(found.evidence.iter().map(|line| format!("found: {line}")));
        let Some(step) = found.step.filter(|step| *step != MigrationStep::Done) else {
            return Ok(AdoptionOutcome::Done);
        };
        let report = if step <= MigrationStep::Prepared {
            Some(self.check().await?)
        } else {
            None
        };
        if report.is_some() {
            self.ask_for_etcd_backup().await?;
        }
        let copy = self.back_up(report.as_ref()).await?;
        if let Some(report) = &report {
            self.delete_host_policies(report).await?;
        }
        changes.adopt_health_checks(self.ctx).await?;
        self.record_unfinished()?;
        if self.is_rollback() {
            self.continue_rollback(&found, changes).await?;
        } else if step <= MigrationStep::Prepared {
            self.pools_prepared(&found, "adopted").await?;
            self.verify_prepared().await?;
            let boots = self.switch().await?;
            self.reboot(&boots).await?;
        } else if step == MigrationStep::Switched {
            self.check_logins().await?;
            let boots = self.request_reboots(found.left).await?;
            self.reboot(&boots).await?;
        } else {
            self.healthy("after-reboots").await?;
        }
        changes.resume_health_checks(self.ctx).await?;
        if let Some(report) = &report {
            self.compare_egress(report, &copy).await?;
        }
        Ok(AdoptionOutcome::Over(found.old_namespace))
    }

    /// Requests approval of the findings, repeating until they still hold afterwards.
    async fn confirm_step(&self) -> WorkflowResult<Inferred> {
        let check = InferStep {
            from: self.from,
            to: self.to,
        };
        self.ctx.status("checking how far the migration has come");
        let mut found = refuse(self.ctx.run(check.clone()).await?)?;
        for _ in 0..MAX_CHECKS {
            self.ctx
                .gate(Gate::new(ADOPT_GATE, question(&found)))
                .await?;
            // Approval may take days, and the manual migration may have advanced.
            let now = refuse(self.ctx.run(check.clone()).await?)?;
            if found.covers(&now) {
                return Ok(now);
            }
            found = now;
        }
        let message = "the migration kept changing while it was being approved; wait until no one \
             else works on it, then adopt it again";
        Err(WorkflowError::Failed(message.to_owned()))
    }
}

fn refuse(found: Inferred) -> WorkflowResult<Inferred> {
    if found.refusals.is_empty() {
        return Ok(found);
    }
    Err(WorkflowError::Failed(format!(
        "the migration can't be taken over: {}",
        found.refusals.join("; ")
    )))
}

fn question(found: &Inferred) -> String {
    let list = |lines: &[String]| lines.join("\n- ");
    format!(
        "Continue this migration from here?\nFound:\n- {}\nAlready done, not repeated:\n- {}\n\
         Next:\n- {}\nRejecting ends the run; nothing was changed.",
        list(&found.evidence),
        list(&found.done),
        list(&found.next)
    )
}
