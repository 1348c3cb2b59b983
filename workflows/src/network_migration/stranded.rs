//! An optional extra reboot for nodes whose pods don't start after the switch.

use std::time::Duration;

use windlass_activities::network::reboot::{Boot, ReadBoots};
use windlass_activities::network::stranded::AwaitPods;
use windlass_engine::{Gate, WorkflowError, WorkflowResult};

use super::MigrationRun;
use super::reboot::THROUGH_OUTAGE;
use crate::retry_or_ask::retry_or_ask;

/// Pods start within a few minutes of their node; missing images are pulled again.
const PODS_MINUTES: u32 = 15;
const PODS_LIMIT: Duration = Duration::from_secs(30 * 60);

/// The gate before the extra reboot.
const AGAIN_GATE: &str = "reboot-again";

impl MigrationRun<'_> {
    /// After approval, reboots nodes whose pods don't start.
    pub(super) async fn reboot_stranded(&mut self) -> WorkflowResult<()> {
        let check = || {
            self.ctx
                .run(AwaitPods {
                    minutes: PODS_MINUTES,
                })
                .timeout(PODS_LIMIT)
                .retry(THROUGH_OUTAGE)
        };
        let seen = retry_or_ask(self.ctx, "pods", |_| check()).await?;
        if seen.stranded.is_empty() {
            return Ok(());
        }
        let question = format!(
            "Reboot these nodes once more?\nPods there have not started for {PODS_MINUTES} \
             minutes; the vendor recommends another reboot. Reject to continue without it.\n- {}",
            seen.evidence.replace("; ", "\n- ")
        );
        match self.ctx.gate(Gate::new(AGAIN_GATE, question)).await {
            Ok(_) => {}
            Err(WorkflowError::Rejected { .. }) => {
                self.evidence
                    .push(format!("not rebooted a second time: {}", seen.evidence));
                return Ok(());
            }
            Err(cancelled) => return Err(cancelled),
        }
        let mut boots = self.ctx.run(ReadBoots {}).retry(THROUGH_OUTAGE).await?;
        let is_stranded = |boot: &Boot| seen.stranded.iter().any(|one| one.node == boot.node);
        boots.workers.retain(is_stranded);
        boots.control_plane.retain(is_stranded);
        let reboots = self.request_reboots(boots).await?;
        self.await_reboots(&reboots).await
    }
}
