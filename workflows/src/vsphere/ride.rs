//! New virtual hardware on the reboots of an update. vCenter can't hold the update up: what does
//! not get it is left to `vsphere-hardware`.

use windlass_activities::card::{ClusterActivity, WAIT_RETRIES};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_activities::vsphere::{
    CheckRide, FindOldVms, HardwareGoal, OldVm, ResetSchedules, ScheduleUpgrades,
};
use windlass_cluster::PoolName;
use windlass_cluster::shell::quote;
use windlass_engine::{WorkflowError, WorkflowResult};

use crate::activities::{Activities, cards};
use crate::patch::Patch;
use crate::plain::RunSettings;
use crate::run::{Change, Rank, Reverted, Run, Step};

/// Of the cluster they read only what every update does.
pub(crate) const ACTIVITIES: &[Activities] = &[Activities::Conditional(cards! {
    vsphere::{CheckRide, FindOldVms, ResetSchedules, ScheduleUpgrades},
})];

const MAX_LISTED: usize = 10;

pub(crate) async fn check_ride(run: &Run, goal: Option<&HardwareGoal>) -> WorkflowResult<()> {
    let Some(goal) = goal.cloned() else {
        return Ok(());
    };
    let found = run.step(CheckRide(goal)).await?;
    RunSettings::default().require(&found.findings, |_| false)
}

/// Schedules the upgrade for a pool's nodes, until [`reset_hardware`] or the end of the
/// run. `stage` is the step that reboots them.
pub(crate) async fn schedule_hardware(
    run: &Run,
    goal: Option<&HardwareGoal>,
    stage: &str,
    pool: &str,
) -> WorkflowResult<()> {
    let Some(goal) = goal else {
        return Ok(());
    };
    let find = FindOldVms { goal: goal.clone(), pool: Some(PoolName::new(pool)) };
    let Some(mut old) = or_notice(run, run.step(find)).await? else {
        return Ok(());
    };
    old.retain(|it| it.can_be_scheduled);
    let nodes: Vec<&str> = old.iter().map(|it| it.node.as_str()).collect();
    let schedule = ScheduleUpgrades {
        goal: goal.clone(),
        of: format!("pool {pool}"),
        vms: old.iter().map(|it| it.vm.clone()).collect(),
    };
    let text = revert_by_hand(
        format!(
            "VMs of pool {pool} may get hardware version {} at their next restart",
            goal.version
        ),
        "reset one",
        "govc vm.change -vm.uuid UUID -scheduled-hw-upgrade-policy never",
    );
    let key = format!("vsphere-schedule/{stage}");
    let reset = ResetSchedules(schedule.clone());
    let change = Change::new(&key, text, Rank::Hardware).with_prior(nodes);
    run.change(change, |run| async move {
        let reset = or_notice(&run, run.step(reset)).await?;
        Ok(reset.map_or(Reverted::Left, |()| Reverted::Done))
    })?;
    or_notice(run, run.step(schedule)).await.map(drop)
}

pub(crate) async fn reset_hardware(run: &Run) -> WorkflowResult<()> {
    run.revert(Rank::Hardware).await
}

/// What is left for a person to do.
pub(crate) async fn verify_hardware(
    run: &Run,
    goal: Option<&HardwareGoal>,
) -> WorkflowResult<Option<String>> {
    let Some(goal) = goal else {
        return Ok(None);
    };
    let find = FindOldVms { goal: goal.clone(), pool: None };
    let Some(old) = or_notice(run, run.step(find)).await? else {
        return Ok(Some(format!("To verify the hardware: {}", command(goal))));
    };
    let rest = left_over(goal, &old).unwrap_or_else(|| {
        let version = goal.version;
        let what =
            if run.patched(Patch::HardwareOfFoundVms) { "VM that was found" } else { "node" };
        run.add_evidence(format!("no {what} is below hardware version {version}"));
        format!("To upgrade the hardware of the templates: {}", command(goal))
    });
    Ok(Some(rest))
}

/// Goes on after a failure, which the run's result or error then names.
async fn or_notice<A: ClusterActivity>(
    run: &Run,
    step: Step<'_, A>,
) -> WorkflowResult<Option<A::Output>> {
    match step.retry(WAIT_RETRIES).fail_when_exhausted().await {
        Err(failure @ WorkflowError::Activity { .. }) => {
            run.notice(format!("hardware: {failure}"));
            run.note(format!("Hardware: {failure}."));
            Ok(None)
        }
        done => done.map(Some),
    }
}

/// Names the nodes that still have old hardware, and the command for them.
pub(super) fn left_over(goal: &HardwareGoal, old: &[OldVm]) -> Option<String> {
    let describe = |it: &OldVm| match &it.failure {
        Some(why) => format!("{} ({why})", it.node),
        None => it.node.to_string(),
    };
    let mut nodes: Vec<String> = old.iter().take(MAX_LISTED).map(describe).collect();
    nodes.extend((old.len() > MAX_LISTED).then(|| format!("{} more", old.len() - MAX_LISTED)));
    (!old.is_empty()).then(|| {
        format!(
            "These nodes are still below hardware version {}: {}. To upgrade them: {}",
            goal.version,
            nodes.join(", "),
            command(goal)
        )
    })
}

fn command(goal: &HardwareGoal) -> String {
    let mut command = format!("windlass start vsphere-hardware --to {}", goal.version);
    for vcenter in &goal.vcenters {
        command.extend([" --vcenter ", &quote(vcenter)]);
    }
    command
}
