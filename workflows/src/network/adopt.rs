//! Adopts an offline migration that was started by hand, or by a run that has ended: finds the
//! completed steps, shows them for approval, and skips them.

use windlass_activities::network::infer::{InferStep, Inferred, MigrationStep};
use windlass_engine::{WorkflowError, WorkflowResult};

use super::steps::Unfinished;
use super::{Migration, NetworkMigrated};
use crate::patch::Patch;
use crate::run::Basis;
use crate::steps::health_checks::{Reboots, pause_health_checks, resume_health_checks};

pub(super) async fn migrate(migration: &Migration<'_>) -> WorkflowResult<NetworkMigrated> {
    if let Some(found) = catch_up(migration).await? {
        migration.end_migration().await?;
        migration.delete_old_namespace(found.old_namespace).await?;
    }
    migration.verify().await
}

/// Continues until the cluster is healthy on the new plugin. Returns `None` if nothing of the old
/// plugin is left.
pub(crate) async fn catch_up(migration: &Migration<'_>) -> WorkflowResult<Option<Inferred>> {
    let found = approve_findings(migration).await?;
    let run = migration.run;
    let is_in_outage = found.step == Some(MigrationStep::Switched);
    run.through_pause_if(is_in_outage, migration.check_sizes()).await?;
    let Some(step) = found.step.filter(|step| *step != MigrationStep::Done) else {
        if run.patched(Patch::FinishedMigrationsResumeChecks) {
            pause_health_checks(run, Reboots::Over).await?;
            resume_health_checks(run).await?;
        }
        return Ok(None);
    };
    let mut before_switch = None;
    if step <= MigrationStep::Prepared {
        if !migration.to.is_prepared_after_switch() {
            migration.plan_rounds(found.paused_pools());
        }
        before_switch = Some(migration.refuse_blockers().await?);
        migration.take_or_confirm_etcd_backup().await?;
    }
    let take_over = async {
        migration.back_up_network(before_switch.as_ref()).await?;
        if let Some(report) = &before_switch {
            migration.delete_host_policies(report).await?;
        }
        if step == MigrationStep::Switched {
            migration.on_early_end(Unfinished::Reboots);
        } else if step == MigrationStep::Preparing && !migration.to.is_prepared_after_switch() {
            migration.on_early_end(Unfinished::Rollouts);
        }
        pause_health_checks(run, Reboots::Adopted).await?;
        migration.record_unfinished()?;
        migration.adopt_workers()
    };
    run.through_pause_if(is_in_outage, take_over).await?;

    if migration.is_rollback() {
        continue_rollback(migration, &found, step).await?;
    } else {
        continue_forward(migration, &found, step).await?;
    }

    resume_health_checks(run).await?;
    if before_switch.is_some() {
        migration.compare_egress().await?;
    } else if step <= MigrationStep::Rebooted {
        migration.compare_old_egress().await?;
    }
    Ok(Some(found))
}

async fn continue_forward(
    migration: &Migration<'_>,
    found: &Inferred,
    step: MigrationStep,
) -> WorkflowResult<()> {
    if step == MigrationStep::Preparing {
        migration.resize_pools().await?;
    }
    if step <= MigrationStep::Prepared {
        migration.await_preparation(found, "adopted").await?;
        migration.switch_and_reboot().await
    } else if step == MigrationStep::Switched {
        migration.reboot_remaining_nodes(&found.left).await?;
        migration.reboot_again_where_pods_fail().await?;
        migration.await_health_after_outage().await
    } else {
        migration.await_health("after-reboots").await
    }
}

async fn continue_rollback(
    migration: &Migration<'_>,
    found: &Inferred,
    step: MigrationStep,
) -> WorkflowResult<()> {
    let is_in_outage = step == MigrationStep::Switched;
    let paused = migration.adopt_paused_pools(found);
    let paused = migration.run.through_pause_if(is_in_outage, paused).await?;
    if step <= MigrationStep::Prepared {
        migration.await_request_accepted("accepted").await?;
        let approval = migration.approve_switch("the pools stay paused").await?;
        // No health check: nodes of a pool that was not paused in time need the switch to return.
        let outage = migration.outage().ready(Basis::Nothing).await?;
        migration.recheck_end_of_outage().await?;
        migration.switch_plugin(&approval, &outage).await?;
        migration.reboot_all_nodes().await?;
    } else if is_in_outage {
        migration.reboot_remaining_nodes(&found.left).await?;
    }
    if step <= MigrationStep::Switched {
        migration.reboot_again_where_pods_fail().await?;
    }
    if paused.is_empty() {
        migration.resize_pools().await?;
    }
    migration.approve_and_unpause_pools(&paused).await?;
    migration.await_found_rollouts(found, "").await?;
    migration.roll_paused_pools().await?;
    migration.verify_nodes_migrated().await
}

pub(super) const GATE: &str = "adopt";

/// A cluster that keeps changing during approval should not be adopted.
const MAX_APPROVALS: u32 = 5;

/// Asks until the findings still hold after their approval, which may take days.
async fn approve_findings(migration: &Migration<'_>) -> WorkflowResult<Inferred> {
    let run = migration.run;
    run.status("checking how far the migration has come");
    let mut shown = find_progress(migration).await?;
    for _ in 0..MAX_APPROVALS {
        let question = format!(
            "Continue this migration from here?\nFound:\n- {}\nAlready done, not repeated:\n- {}\n\
             Next:\n- {}\nRejecting ends the run; nothing was changed.",
            shown.evidence.join("\n- "),
            shown.done.join("\n- "),
            shown.next.join("\n- ")
        );
        // Approving `adopt` lets `adopt-procedure` run the remaining steps.
        migration.note_approval(run.ask(GATE, question).await?);
        let now = find_progress(migration).await?;
        if shown.covers(&now) {
            for line in &now.evidence {
                run.add_evidence(format!("found: {line}"));
            }
            return Ok(now);
        }
        shown = now;
    }
    let message = "the migration kept changing while it was being approved; wait until no one else \
         works on it, then adopt it again";
    Err(WorkflowError::Failed(message.to_owned()))
}

async fn find_progress(migration: &Migration<'_>) -> WorkflowResult<Inferred> {
    let Migration { run, from, to, .. } = *migration;
    let found = run.step(InferStep { from, to }).await?;
    if found.refusals.is_empty() {
        return Ok(found);
    }
    Err(WorkflowError::Failed(format!(
        "the migration can't be taken over: {}",
        found.refusals.join("; ")
    )))
}
