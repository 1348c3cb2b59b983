//! Health checks are paused while nodes reboot, or they would replace the slow ones.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use windlass_activities::card::{ClusterActivity, OnCluster};
use windlass_activities::openshift::machine_health::{
    ListHealthChecks, PauseHealthCheck, ResumeHealthCheck, is_ours,
};
use windlass_activities::openshift::node_health::{
    ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck,
};
use windlass_activities::openshift::pending::{
    AwaitNodesAtRest, FindNodesAtRest, FindPendingReboots,
};
use windlass_activities::text::recorded::revert_by_hand;
use windlass_cluster::HealthCheckName;
use windlass_engine::{Either, WorkflowError, WorkflowResult};

use crate::activities::{Activities, cards};
use crate::patch::Patch;
use crate::run::{Boxed, Change, Hindrance, Rank, Reverted, Run};

pub(crate) const ACTIVITIES: &[Activities] = &[
    Activities::Always(cards! {
        openshift::machine_health::{ListHealthChecks, PauseHealthCheck, ResumeHealthCheck},
        openshift::pending::{AwaitNodesAtRest, FindNodesAtRest, FindPendingReboots},
    }),
    Activities::Conditional(cards! {
        openshift::node_health::{ListNodeHealthChecks, PauseNodeHealthCheck, ResumeNodeHealthCheck},
    }),
];

pub(crate) const RANKS: [Rank; 2] = [Rank::MachineHealthCheck, Rank::NodeHealthCheck];

const PENDING_REBOOTS: &str = "pending-reboots";

/// The cause of node reboots while health checks are paused.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reboots {
    /// The machine-config operator, which gives them a new configuration.
    Rolling,
    /// The run itself, or its playbook.
    AtOnce,
    /// The same in a procedure that the run has adopted.
    Adopted,
    /// None is left: only the pauses of earlier runs are taken over.
    Over,
}

/// Pauses the health checks, and takes over those that an earlier run left paused.
pub(crate) async fn pause_health_checks(run: &Run, reboots: Reboots) -> WorkflowResult<()> {
    run.lift_while_waiting(hindrance(reboots));
    pause_each(run, reboots).await
}

async fn pause_each(run: &Run, reboots: Reboots) -> WorkflowResult<()> {
    run.on_end(PENDING_REBOOTS, Rank::Reboots, spare_rebooting_nodes);
    for check in run.step(ListHealthChecks {}).await? {
        let key = machine_check_key(&check.name);
        let is_wanted = match check.paused.as_deref() {
            None => reboots != Reboots::Over,
            Some(by) if !is_ours(by) => false,
            // A replica may lack the step that paused it.
            Some(by) if by.ends_with(&run.run_id().to_string()) => {
                !is_pending(run, &key) && run.patched_onward(Patch::LostCheckPauses)
            }
            Some(_) => reboots == Reboots::Adopted || run.patched_onward(Patch::LeftHealthChecks),
        };
        if is_wanted && !is_kept(run, &key) {
            pause_machine_check(run, check.name, check.paused).await?;
        }
    }
    if run.patched(Patch::NodeHealthChecks) {
        for check in run.step(ListNodeHealthChecks {}).await? {
            if is_kept(run, &node_check_key(&check.name)) {
                continue;
            }
            let is_needed = match reboots {
                Reboots::Rolling => !check.spares_updates,
                Reboots::AtOnce | Reboots::Adopted => true,
                Reboots::Over => false,
            };
            if is_needed || (check.is_paused_by_us() && run.patched_onward(Patch::LeftNodeChecks)) {
                pause_node_check(run, check.name, &check.pause_requests).await?;
            }
        }
    }
    Ok(())
}

fn hindrance(reboots: Reboots) -> Hindrance {
    let restore = move |run: Run| -> Boxed<'static, ()> {
        Box::pin(async move { pause_health_checks(&run, reboots).await })
    };
    Hindrance {
        ranks: &RANKS,
        lift: resume_if_nodes_rest,
        await_nodes: Some(await_nodes_at_rest),
        restore: Arc::new(restore),
        sees_reboots: matches!(reboots, Reboots::Rolling | Reboots::Over),
        is_left: false,
    }
}

/// For a run that continues another, before its first step. If it is paused before it has taken
/// over the health checks that the other left paused, it does so then, and resumes them.
pub(crate) fn expect_left_health_checks(run: &Run) {
    run.lift_while_waiting(Hindrance {
        lift: take_over_and_resume,
        is_left: true,
        ..hindrance(Reboots::Over)
    });
}

fn take_over_and_resume(run: &Run) -> Boxed<'_, bool> {
    Box::pin(async move {
        if !run.waits_for_unpause() || !run.patched_onward(Patch::PausesResumeLeftChecks) {
            return resume_if_nodes_rest(run).await;
        }
        // If nodes are still under way at the unpause, a later pause must find them at any step too.
        run.lift_while_waiting(Hindrance { is_left: true, ..hindrance(Reboots::Over) });
        let _own_steps = run.block_rest();
        run.as_revert(Box::pin(pause_each(run, Reboots::Over))).await?;
        resume_if_nodes_rest(run).await
    })
}

/// Returns whether it has resumed any.
fn resume_if_nodes_rest(run: &Run) -> Boxed<'_, bool> {
    Box::pin(async move {
        if !run.has_pending(&RANKS) || !are_nodes_at_rest(run).await? {
            return Ok(false);
        }
        revert_pauses(run).await.map(|()| true)
    })
}

/// No step of the run, because each of those would itself try to rest under the pause.
fn await_nodes_at_rest(run: &Run) -> Boxed<'_, ()> {
    let wait = AwaitNodesAtRest {};
    let limits = wait.limits();
    let call = run.run(OnCluster(wait)).timeout(limits.timeout);
    Box::pin(call.retry(limits.retry).into_future())
}

/// A plan assumes that they are not, so its steps do not depend on where its run will wait.
async fn are_nodes_at_rest(run: &Run) -> WorkflowResult<bool> {
    if !run.patched_onward(Patch::HeldRunsRest) {
        return Ok(run.step(FindPendingReboots {}).await?.is_none());
    }
    match run.step(FindNodesAtRest {}).fail_when_exhausted().await {
        Err(error @ WorkflowError::Activity { .. }) => {
            run.notice_failed_lift(&error);
            Ok(false)
        }
        found => found,
    }
}

/// If another actor has undone the run's own pause, the worker restores and reports that.
fn is_kept(run: &Run, key: &str) -> bool {
    // A revert that was cut short may have resumed it.
    let is_in_doubt = || !run.is_keeping(key) && run.patched_onward(Patch::HeldRunsRest);
    is_pending(run, key) && run.patched_onward(Patch::ChecksPausedOnce) && !is_in_doubt()
}

fn is_pending(run: &Run, key: &str) -> bool {
    let mut pending = RANKS.iter().flat_map(|rank| run.pending(*rank));
    pending.any(|it| it == key)
}

/// Resumes them once every node is back.
pub(crate) async fn resume_health_checks(run: &Run) -> WorkflowResult<()> {
    run.forget_due_restore();
    run.despite_pause(revert_pauses(run)).await
}

async fn revert_pauses(run: &Run) -> WorkflowResult<()> {
    run.settle(PENDING_REBOOTS);
    run.revert(Rank::MachineHealthCheck).await?;
    run.revert(Rank::NodeHealthCheck).await
}

/// Resumes those that an earlier run left paused, if its reboots are over. The first gate or window
/// of this run may be days away.
pub(crate) async fn resume_left_health_checks(run: &Run) -> WorkflowResult<()> {
    if run.patched(Patch::ContinuationsResumeChecks) && run.step(FindNodesAtRest {}).await? {
        pause_health_checks(run, Reboots::Over).await?;
        resume_health_checks(run).await?;
    }
    Ok(())
}

/// Leaves them paused and on record when the run ends. `why` is reported then.
pub(crate) fn leave_health_checks(run: &Run, why: &str) {
    run.settle(PENDING_REBOOTS);
    let keys = RANKS.map(|rank| run.leave(rank));
    let names = keys.iter().flatten().filter_map(|key| key.split('/').nth(1));
    match names.collect::<Vec<_>>().join(", ").as_str() {
        "" => run.note(why),
        names => run.note(format!("{why} ({names})")),
    }
}

/// A run that ends early resumes them only if no node is going to reboot.
async fn spare_rebooting_nodes(run: Run) -> WorkflowResult<Reverted> {
    if !run.patched_onward(Patch::HealthChecksOutlastReboots) {
        return Ok(Reverted::Done);
    }
    let why = match run.step(FindPendingReboots {}).await {
        Ok(None) => return Ok(Reverted::Done),
        Ok(Some(why)) => format!("Without this run, {why}"),
        Err(WorkflowError::Cancelled) => return Err(WorkflowError::Cancelled),
        Err(error) => format!("Nodes may still reboot ({error})"),
    };
    if RANKS.iter().all(|rank| run.pending(*rank).is_empty()) {
        run.note(format!("{why}."));
    } else {
        let stay = "Health checks stay paused, or they would replace nodes that are rebooting. Wait \
             for its end before you continue or resume them";
        leave_health_checks(&run, &format!("{why}. {stay}"));
    }
    Ok(Reverted::Done)
}

/// Whether this change is the pause of a machine or node health check, also of a hosted cluster.
pub fn is_health_check_pause(key: &str) -> bool {
    let parts: Vec<&str> = key.split('/').collect();
    matches!(parts[..], [.., "machine-health-check" | "node-health-check", _, "paused"])
}

fn machine_check_key(name: &HealthCheckName) -> String {
    format!("machine-health-check/{name}/paused")
}

async fn pause_machine_check(
    run: &Run,
    name: HealthCheckName,
    left_by: Option<String>,
) -> WorkflowResult<()> {
    let key = machine_check_key(&name);
    let text = revert_by_hand(
        format!("machine health check {name} is paused"),
        "resume it",
        format!("oc -n openshift-machine-api annotate mhc/{name} cluster.x-k8s.io/paused-"),
    );
    let resume = ResumeHealthCheck { name: name.clone() };
    let record = || {
        let change = Change::new(&key, text.clone(), Rank::MachineHealthCheck);
        run.change_undone_by(change, resume.clone())
    };
    pause_check(run, &key, record, PauseHealthCheck { name, left_by }).await
}

fn node_check_key(name: &HealthCheckName) -> String {
    format!("node-health-check/{name}/paused")
}

async fn pause_node_check(
    run: &Run,
    name: HealthCheckName,
    prior: &[String],
) -> WorkflowResult<()> {
    let key = node_check_key(&name);
    let text = revert_by_hand(
        format!("node health check {name} is paused"),
        "resume it",
        format!("oc edit nodehealthcheck {name}, and remove windlass/… from pauseRequests"),
    );
    let resume = ResumeNodeHealthCheck { name: name.clone() };
    let record = || {
        let change = Change::new(&key, text.clone(), Rank::NodeHealthCheck).with_prior(prior);
        run.change_undone_by(change, resume.clone())
    };
    pause_check(run, &key, record, PauseNodeHealthCheck { name }).await
}

async fn pause_check(
    run: &Run,
    key: &str,
    record: impl Fn() -> WorkflowResult<()>,
    pause: impl ClusterActivity,
) -> WorkflowResult<()> {
    record()?;
    let mut step = run.step(pause.clone()).into_future();
    let resumed = poll_fn(|_| if is_pending(run, key) { Poll::Pending } else { Poll::Ready(()) });
    let ended = match run.race(&mut step, resumed).await {
        Either::First(paused) if is_pending(run, key) => {
            return paused.map(|_| run.keep_unless_stopped(key.to_owned(), pause));
        }
        Either::First(paused) => Some(paused),
        Either::Second(()) => None,
    };
    // The run has come to rest during that step, whose write may still come after the revert.
    run.despite_pause(async { record() }).await?;
    match ended {
        Some(paused) => paused?,
        None => step.await?,
    };
    run.despite_pause(run.revert_one(key)).await
}
