//! The request that prepares the nodes. It stays only if the network operator accepts it.

use windlass_activities::card::minutes;
use windlass_activities::network::operator::AwaitNetworkOperator;
use windlass_activities::network::withdraw::WithdrawMigration;
use windlass_activities::openshift::pool::PoolState;
use windlass_activities::overtaken::OVERTAKEN;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{WorkflowError, WorkflowResult};

use super::Migration;
use super::early_end::NODES_OUT;
use crate::network::UNFINISHED_KEY;
use crate::patch::Patch;
use crate::run::{Change, Clearance, Rank, Reverted, Run};

const REQUEST: &str = "unfinished/request/migration";

/// The text of a request for a migration, with the command that withdraws it.
pub(super) fn request_text(state: &str) -> String {
    revert_with_caveat(
        state,
        "withdraw it",
        "only while network.config has no status.migration",
        "oc patch network.operator cluster --type=merge -p '{\"spec\":{\"migration\":null}}'",
    )
}

impl Migration<'_> {
    /// Requests the migration, and waits for its acceptance. Returns false without that wait in a
    /// run that an earlier build took past the request. The `pools` are read again before a new try.
    pub(super) async fn request_preparation(
        &self,
        rollouts: &Clearance<'_>,
        pools: &mut Vec<PoolState>,
    ) -> WorkflowResult<bool> {
        let Self { run, from, to, .. } = *self;
        if !run.patched_onward(Patch::MigrationRequestsAreWithdrawn) {
            self.start_rollouts(run.step(self.request()), rollouts).await?;
            return Ok(false);
        }
        let mut asked = 0;
        loop {
            let text = request_text(&format!(
                "the migration to {to} may be requested, and reboots every node"
            ));
            run.change(Change::new(REQUEST, text, Rank::Request), move |run| async move {
                withdraw(&run, WithdrawMigration { from, to }).await.map(|_| Reverted::Done)
            })?;
            self.start_rollouts(run.step(self.request()), rollouts).await?;
            let wait = run.step(AwaitNetworkOperator { applied: from, migration: Some(to) });
            // All attempts together fit into what its window has for the first node.
            let wait = wait.timeout(minutes(5)).fail_when_exhausted().into_future();
            let failure = match run.unless_stopped(rollouts.needs(), wait).await {
                Err(WorkflowError::Activity { summary, error }) => Some((summary, error)),
                Ok(None) => None,
                waited => return waited.map(|_| true).inspect(|_| run.settle(REQUEST)),
            };
            let withdrawal = withdraw(run, WithdrawMigration { from, to });
            if !run.despite_pause(withdrawal).await? {
                return Ok(true);
            }
            if let Some((summary, mut error)) = failure {
                run.calm().await?;
                if error.code != OVERTAKEN {
                    error.message.push_str("; the request was withdrawn");
                }
                let failure = WorkflowError::Activity { summary, error };
                run.ask_to_retry("operator-accepted", &mut asked, failure).await?;
                rollouts.confirm().await?;
            } else {
                rollouts.outwait_stop().await?;
            }
            self.record_unfinished()?;
            *pools = self.list_pools().await?;
        }
    }
}

/// False if it is too late. A request that can't be withdrawn goes on record.
async fn withdraw(run: &Run, withdrawal: WithdrawMigration) -> WorkflowResult<bool> {
    let to = withdrawal.to;
    match run.step(withdrawal).reverts().await {
        Ok(is_withdrawn) => {
            run.settle(REQUEST);
            if is_withdrawn {
                run.settle(NODES_OUT);
                run.mark_reverted(UNFINISHED_KEY);
            }
            Ok(is_withdrawn)
        }
        Err(WorkflowError::Activity { error, .. }) => {
            let text = request_text(&format!(
                "the migration to {to} could not be withdrawn, and may reboot every node at any \
                 time: {error}"
            ));
            run.settle(REQUEST);
            run.hold(REQUEST, &text, &())?;
            Err(WorkflowError::Failed(text))
        }
        Err(other) => Err(other),
    }
}
