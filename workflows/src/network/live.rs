//! The limited live migration, in either direction: the network operator drives it, and the run
//! follows its phases.

use parking_lot::Mutex;
use windlass_activities::network::check::MigrationReport;
use windlass_activities::network::live::{
    ANNOTATION, AwaitLivePhase, EndLiveMigration, LivePhase, StartLiveMigration,
};
use windlass_activities::network::operator::ConfigurePlugin;
use windlass_activities::openshift::pool::rollout_limit;
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::{Approval, WorkflowResult};

use super::steps::{Unfinished, count_nodes};
use super::{Migration, NetworkMigrated, UNFINISHED_KEY, adopt};
use crate::activities::{Activities, cards};
use crate::steps::health_checks::{Reboots, pause_health_checks, resume_health_checks};

pub(super) async fn migrate(migration: &Migration<'_>) -> WorkflowResult<NetworkMigrated> {
    let found = if migration.input.adopt {
        adopt(migration).await?
    } else {
        let found = migration.preflight().await?;
        migration.take_or_confirm_etcd_backup().await?;
        migration.end_earlier_migration(&found).await?;
        migration.delete_host_policies(&found).await?;

        // The point of no return. Each node drains and reboots twice.
        let approval = approve(migration, &found).await?;
        back_up_and_start(migration, &approval).await?
    };
    migration.run.note_own_rollout(migration.to.namespace(), &[]);
    follow_phases(migration, &found).await?;
    migration.verify_nodes_migrated().await?;

    resume_health_checks(migration.run).await?;
    migration.compare_egress().await?;
    end_migration(migration).await?;
    migration.delete_old_namespace(found.old_namespace).await?;
    migration.verify().await
}

pub(super) const ACTIVITIES: &[Activities] = &[Activities::Conditional(cards! {
    network::live::{AwaitLivePhase, EndLiveMigration, StartLiveMigration},
    network::operator::{ConfigurePlugin},
})];

async fn check_and_back_up(migration: &Migration<'_>) -> WorkflowResult<MigrationReport> {
    let found = migration.outwait_blockers().await?;
    migration.back_up_network(Some(&found)).await?;
    Ok(found)
}

async fn approve(migration: &Migration<'_>, found: &MigrationReport) -> WorkflowResult<Approval> {
    let Migration { run, from, to, .. } = *migration;
    let when = migration.describe_timing();
    let question = format!(
        "Start the live migration from {from} to {to}?\nEach of the {} nodes drains and reboots \
         twice; pods keep their network, but egress IPs and multicast don't work until the \
         end.{when}\nIt can't be stopped, and can be rolled back only after it has finished. \
         Rejecting ends the run.",
        count_nodes(&found.pools)
    );
    // Approving `start-live-migration` starts the live migration, which can't be stopped.
    run.ask("start-live-migration", question).await
}

/// The checks and the backup come last, and are repeated after a delay: the operator deletes the
/// old plugin's objects without asking.
async fn back_up_and_start(
    migration: &Migration<'_>,
    approval: &Approval,
) -> WorkflowResult<MigrationReport> {
    let Migration { run, from, to, .. } = *migration;
    let rollouts = migration.await_time_for_rollouts().await?;
    let before = Mutex::new(check_and_back_up(migration).await?);
    let latest = || before.lock();
    let rollouts = rollouts.checking(|_| async {
        migration.recheck_and_back_up("in-first-window").await?;
        let now = check_and_back_up(migration).await?;
        *latest() = now;
        Ok(())
    });
    pause_health_checks(run, Reboots::AtOnce).await?;
    migration.resize_pools().await?;
    run.status(format!("starting the live migration to {to}"));
    let settings = migration.input.settings.clone();
    if !settings.is_default() {
        let plugin = to;
        run.step(ConfigurePlugin { plugin, settings }).await?;
    }
    migration.record_unfinished()?;
    let text = revert_with_caveat(
        "the live migration may be requested, and reboots every node twice",
        "withdraw it",
        format!(
            "only while network.operator has no spec.migration, and its type is {}",
            from.name()
        ),
        format!(
            "oc patch network.config cluster --type=merge -p \
             '{{\"metadata\":{{\"annotations\":{{\"{ANNOTATION}\":null}}}},\"spec\":{{\"networkType\":\"{}\"}}}}'",
            from.name()
        ),
    );
    run.name_request("live", text)?;
    let start = run.step(StartLiveMigration { from, to });
    let started = start.approved(approval).starts(&rollouts).await;
    if rollouts.may_have_begun() {
        migration.on_early_end(Unfinished::Live);
    } else {
        run.mark_reverted(UNFINISHED_KEY);
        run.settle_request("live");
    }
    started.map(|_| latest().clone())
}

async fn adopt(migration: &Migration<'_>) -> WorkflowResult<MigrationReport> {
    let Migration { run, from, to, .. } = *migration;
    let before = migration.refuse_blockers().await?;
    migration.back_up_network(Some(&before)).await?;
    let question = format!(
        "Follow the live migration to {to} from here?\nThe network operator continues either way. \
         The run pauses the health checks until it has finished, then removes the settings of \
         {from} and namespace {}. Rejecting ends the run; nothing was changed.",
        from.namespace()
    );
    run.ask(adopt::GATE, question).await?;
    migration.check_sizes().await?;
    migration.on_early_end(Unfinished::Live);
    pause_health_checks(run, Reboots::Adopted).await?;
    migration.record_unfinished()?;
    migration.resize_pools().await?;
    Ok(before)
}

async fn follow_phases(migration: &Migration<'_>, found: &MigrationReport) -> WorkflowResult<()> {
    let Migration { run, from, to, .. } = *migration;
    let largest = found.pools.iter().map(|pool| pool.nodes).max();
    for phase in LivePhase::ALL {
        let number = phase.number();
        let all = LivePhase::ALL.len();
        run.status(format!("live migration to {to}: phase {number} of {all}"));
        let mut wait = run.step(AwaitLivePhase { from, to, phase });
        if phase.reboots() {
            wait = wait.timeout(rollout_limit(largest.unwrap_or_default()));
        }
        let wait = wait.or_ask(format!("phase-{number}"));
        run.despite_pause(wait.into_future()).await?;
        run.settle_request("live");
    }
    migration.nodes_are_back();
    run.add_evidence("the network operator has finished the live migration");
    Ok(())
}

async fn end_migration(migration: &Migration<'_>) -> WorkflowResult<()> {
    let Migration { run, from, to, .. } = *migration;
    run.status(format!("removing what is left of {from}"));
    let end = run.step(EndLiveMigration { to }).outside_freezes();
    let end = end.after_recheck(&migration.removal_checks());
    end.or_ask("end").await?;
    migration.remove_old_settings().await
}
