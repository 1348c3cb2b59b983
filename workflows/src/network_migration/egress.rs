//! Compares the egress configuration with its pre-migration state, while the old plugin's objects
//! still exist.

use windlass_activities::network::check::MigrationReport;
use windlass_activities::network::egress::{AwaitEgress, Egress};
use windlass_engine::{Gate, WorkflowResult};

use super::MigrationRun;
use super::waits::OPERATOR_LIMIT;
use crate::limits::WAIT_RETRIES;
use crate::retry_or_ask::retry_or_ask;

/// The network operator resyncs every three minutes. On rollback it waits until OpenShift SDN knows
/// every namespace.
const EGRESS_MINUTES: u32 = 10;

/// The gate before ending a migration that lost egress configuration.
const EGRESS_GATE: &str = "egress-differs";

impl MigrationRun<'_> {
    /// Opens a gate if anything was not migrated: ending the migration makes the operator delete
    /// the old plugin's objects.
    pub(super) async fn compare_egress(
        &mut self,
        report: &MigrationReport,
        copy: &str,
    ) -> WorkflowResult<()> {
        // Reports of older builds do not have it.
        let Some(expected) = report.egress.as_ref().filter(|egress| !egress.is_empty()) else {
            return Ok(());
        };
        self.ctx
            .status("checking that egress IPs, egress firewalls and multicast were migrated");
        let mut astray = self.egress_differences(expected, EGRESS_MINUTES).await?;
        if !astray.is_empty() {
            let deletes = if self.input.live {
                "has deleted"
            } else {
                "then deletes"
            };
            let question = format!(
                "Finish the migration without these? They were not migrated from {} to {}:\n- {}\n\
                 Recreate them first, or approve to continue without them: the network operator \
                 {deletes} the old objects of {}; a copy is in {copy}.",
                self.from,
                self.to,
                astray.join("\n- "),
                self.from
            );
            self.ctx.gate(Gate::new(EGRESS_GATE, question)).await?;
            astray = self.egress_differences(expected, 0).await?;
        }
        self.evidence.push(match astray.as_slice() {
            [] => format!("migrated: {}", expected.describe()),
            lines => format!("not migrated, and accepted: {}", lines.join("; ")),
        });
        Ok(())
    }

    async fn egress_differences(
        &self,
        expected: &Egress,
        minutes: u32,
    ) -> WorkflowResult<Vec<String>> {
        let wait = AwaitEgress {
            plugin: self.to,
            expected: expected.clone(),
            minutes,
        };
        let step = |_| {
            self.ctx
                .run(wait.clone())
                .timeout(OPERATOR_LIMIT)
                .retry(WAIT_RETRIES)
        };
        retry_or_ask(self.ctx, "egress", step)
            .await
            .map(|seen| seen.astray)
    }
}
