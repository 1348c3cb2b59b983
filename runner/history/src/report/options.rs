//! The user's options for a run: inspecting and fixing the cause, then commands. The adviser omits
//! those that would be refused.

use windlass_activities::hooks::HookStep;
use windlass_activities::openshift::pending::AwaitNodesAtRest;
use windlass_activities::update::watch::WarningKind;
use windlass_engine::control::{Action, DecisionContext, Refusal, Request, decide};
use windlass_engine::view::{GateView, StepKind, StepState, StepView};
use windlass_engine::{CommandId, Event, ParkReason};

use crate::report::aftermath::{Aftermath, Stop, what_goes_on};
use crate::report::cause::is_background_timer;
use crate::report::fleet::FleetTable;
use crate::report::run_details::RunDetails;
use crate::report::run_option::{RunOption, option};
use crate::report::schedule::RunSchedule;
use crate::report::suggestion::Suggestion;
use crate::report::unreplayable;
use crate::report::watch::WatchStatus;
use crate::run::recheck::is_poll;
use crate::run::recorded::{PauseCause, is_about_findings};
use crate::run::unfinished::steps;

/// Ways to inspect and fix the cause.
fn remedies(details: &RunDetails<'_>) -> Vec<RunOption> {
    let Some(cause) = details.situation().cause() else {
        return Vec::new();
    };
    let look = cause.look.map(|command| option(&command, "shows what is wrong; changes nothing"));
    let remedy = cause
        .remedy
        .map(|remedy| format!("fix the cause: {remedy}. The run notices a fix by itself"))
        .map(RunOption::plain);
    look.into_iter().chain(remedy).collect()
}

/// All options for an open run, in order: fix the cause, continue, override a step, cancel.
pub fn of_run(details: &RunDetails<'_>) -> Vec<RunOption> {
    let state = &details.run.view.state;
    let adviser = details.adviser();
    if let Some(close) = close_copy(details) {
        return vec![close];
    }
    if let Some(PauseCause::Restored { only_ends }) = PauseCause::of_run(state) {
        let effect = if only_ends {
            "ends the run, and reverts nothing; then start or apply it again"
        } else {
            "asks the cluster again, then continues the run; --end ends it"
        };
        return Vec::from_iter(adviser.option(Suggestion::Recover, effect));
    }
    if unreplayable::is_parked(state) && !adviser.is_away() {
        return unreplayable::options(details.run);
    }
    if details.run.overtaking().is_some() {
        return super::overtaken::options(details.run);
    }
    if let Some(watch) = details.watch_status() {
        return of_watch(details, &watch);
    }
    let mut options = remedies(details);
    options.extend(adviser.option(Suggestion::Unpause, "lets new steps start again"));
    options.extend(moving(details));
    if details.required_replica_error().is_some() {
        let effect = "if the required replica is lost: goes on without it; stop any runner first";
        options.extend(adviser.option(Suggestion::GiveUpReplica, effect));
    }
    if let Some(hook) = hook_after_cancel(details) {
        let stop = Suggestion::SetTimeout(hook.command, "1s");
        options.extend(adviser.option(stop, "stops the hook now, if it hangs"));
    }
    if RunSchedule::of(&details.run.view).awaited_step().is_some()
        && details.run.next_blocker().is_none()
    {
        let effect = "starts now, outside of the window";
        options.extend(adviser.option(Suggestion::ResumeNow, effect));
    }
    if details.fleet.is_some() {
        // A fleet is steered by cluster, not by step.
        let effect = "starts no new cluster, and pauses those under way";
        options.extend(adviser.option(Suggestion::Pause, effect));
    } else {
        options.extend(
            details
                .situation()
                .steps()
                .into_iter()
                .filter(|step| !is_poll(step) && !is_background_timer(step))
                // No override of this wait brings the nodes back, or resumes the health checks.
                .filter(|step| !steps::is::<AwaitNodesAtRest>(step))
                .filter(|step| may_need_override(details, step))
                .flat_map(|step| of_step(details, step)),
        );
    }
    if !state.cancelling {
        let effect = if Aftermath::of(details.run, Stop::End).warnings.is_empty() {
            format!("ends the run and reverts what it safely can; {}", what_goes_on(details.run))
        } else {
            "is no way back: it ends the run, and leaves the work unfinished".to_owned()
        };
        options.extend(adviser.option(Suggestion::Cancel, &effect));
    } else if details.fleet.is_none()
        && (!details.run.is_driven || details.run.obstacle().is_some())
    {
        let effect = "if its cluster is gone: ends the run without reverting anything";
        options.extend(adviser.option(Suggestion::Abandon, effect));
    }
    options
}

/// Its effect is obvious, unless it accepts findings.
pub(super) fn approval(details: &RunDetails<'_>, gate: &GateView) -> Option<RunOption> {
    let digest = gate.digest();
    let approve = Suggestion::Approve { gate: &gate.name, digest: Some(&digest) };
    if is_about_findings(&gate.name) {
        let effect = "accepts the findings, and cures nothing";
        return details.adviser().option(approve, effect);
    }
    Some(RunOption { effect: None, ..details.adviser().option(approve, "")? })
}

/// For an open copy of a run that has ended without this journal.
pub(super) fn close_copy(details: &RunDetails<'_>) -> Option<RunOption> {
    details.adviser().option(Suggestion::CloseCopy, "closes this copy")
}

/// A watch has no step to override. It advises no change to a cluster that it does not see.
fn of_watch(details: &RunDetails<'_>, watch: &WatchStatus<'_>) -> Vec<RunOption> {
    let state = &details.run.view.state;
    let adviser = details.adviser();
    let mut options = Vec::new();
    if watch.cause().is_some() {
        options.extend(remedies(details));
    }
    if watch.sees_cluster() {
        for warning in &watch.log.warnings {
            let effect = match warning.kind {
                WarningKind::NotPaused => "pauses the pool; a node that has started still finishes",
                WarningKind::HealthChecks => "pauses the health checks; undo it after the update",
                WarningKind::HeldByPolicy => "lifts the policy: unpaused pools drain and reboot",
                WarningKind::Forgotten
                | WarningKind::DeadlineAhead
                | WarningKind::DeadlineNear
                | WarningKind::DeadlinePassed => "unpauses the pool: its nodes drain and reboot",
            };
            options.push(option(&warning.remedy, effect));
        }
        options.dedup();
    }
    options.extend(adviser.option(Suggestion::Unpause, "watches again"));
    if state.parked.is_some() || details.run.obstacle().is_none() {
        options.extend(adviser.option(Suggestion::Resume, "watches again"));
    }
    options.extend(history(details));
    options.extend(adviser.option(Suggestion::Cancel, "ends the watch; an update goes on"));
    options
}

/// The command that shows what has happened.
pub(super) fn history(details: &RunDetails<'_>) -> Option<RunOption> {
    let adviser = details.adviser();
    match details.run.watch.stage {
        Some(_) => adviser.option(Suggestion::NodeHistory, "shows the times of each node"),
        None => adviser.option(Suggestion::History, "shows every step"),
    }
}

/// The hook that a cancelled run waits for.
pub(super) fn hook_after_cancel<'a>(details: &RunDetails<'a>) -> Option<&'a StepView> {
    if !details.run.view.state.cancelling || !details.run.is_driven {
        return None;
    }
    details.run.view.current().find(|step| {
        let is_hook =
            matches!(&step.kind, StepKind::Activity { input, .. } if input.to::<HookStep>().is_ok());
        is_hook && step.state == StepState::Running
    })
}

/// No override helps a step that runs as planned, or a wait that ends once its cause is fixed.
fn may_need_override(details: &RunDetails<'_>, step: &StepView) -> bool {
    let situation = details.situation();
    let is_running = step.state == StepState::Running
        && step.error.is_none()
        && details.run.is_driven
        && details.run.obstacle().is_none();
    !is_running
        || match situation.cause() {
            Some(cause) => cause.remedy.is_none(),
            None => situation.overdue(step).is_some() || situation.doubt(step).is_some(),
        }
}

/// The command that continues the run from its current state.
fn moving(details: &RunDetails<'_>) -> Option<RunOption> {
    let adviser = details.adviser();
    if let Some(cancel) = adviser.listed_cancel() {
        return Some(cancel);
    }
    // A worker that reports an obstacle keeps trying.
    if details.run.is_driven || details.run.obstacle().is_some() {
        let follow = adviser.option(Suggestion::FollowHistory, "follows the run");
        return follow.filter(|_| !details.run.view.state.is_suspended());
    }
    let effect = match &details.run.view.state.parked {
        Some(ParkReason::RetriesExhausted { .. }) => {
            "once the cause is fixed; tries this step again"
        }
        Some(ParkReason::InDoubt { .. }) => {
            "checks again; continues once the cluster gives a clear answer"
        }
        Some(ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. }) => return None,
        None if details.fleet.as_ref().is_some_and(FleetTable::needs_person) => {
            "afterwards, to continue; a cluster that needs a person stays as it is"
        }
        None => "continues from the exact step it reached",
    };
    adviser.option(Suggestion::Resume, effect)
}

/// The overrides valid in a step's current state.
fn of_step(details: &RunDetails<'_>, step: &StepView) -> Vec<RunOption> {
    let adviser = details.adviser();
    let name = || step.command.to_string();
    let mut options = Vec::new();
    // An interrupted wait restarts with the next worker.
    let cut_off = step.state == StepState::Running && !details.run.is_driven;
    if !cut_off && fits(details, Action::Retry { step: name() }).is_ok() {
        let effect = match step.state {
            StepState::InDoubt => "checks again now whether it took effect",
            StepState::RetryDue { .. } => "tries again now",
            StepState::Running
            | StepState::Waiting
            | StepState::Done
            | StepState::Skipped
            | StepState::Failed
            | StepState::GivenUp => "stops this attempt and starts a new one",
        };
        options.extend(adviser.option(Suggestion::RetryStep(step.command), effect));
    }
    if may_be_skipped(details, step) {
        let effect = "marks the step as done without running it; later steps rely on it";
        options.extend(adviser.option(Suggestion::SkipStep(step.command), effect));
    }
    let mark_done = |needs_result| Suggestion::MarkDone { step: step.command, needs_result };
    match fits(details, Action::MarkDone { step: name(), evidence: "…".to_owned(), output: None })
    {
        Ok(_) => options.extend(adviser.option(
            mark_done(false),
            "marks the step as done, with your evidence on record; later steps rely on it",
        )),
        Err(Refusal::NeedsOutput { .. }) => options.extend(
            adviser.option(mark_done(true), "marks the step as done; later steps need its result"),
        ),
        Err(_) => {}
    }
    if fits(details, Action::SetTimeout { step: name(), seconds: 1 }).is_ok() {
        options.extend(adviser.option(
            Suggestion::SetTimeout(step.command, "2h"),
            "sets the timeout of each attempt",
        ));
    }
    options
}

/// A timer alongside another step is its deadline: skipping it would end the wait, not the work.
fn may_be_skipped(details: &RunDetails<'_>, step: &StepView) -> bool {
    let beside =
        matches!(step.kind, StepKind::Timer { .. }) && details.run.view.current().count() > 1;
    !beside && fits(details, Action::Skip { step: step.command.to_string() }).is_ok()
}

/// Validates the action with the engine, as the command would.
fn fits(details: &RunDetails<'_>, what: Action) -> Result<Vec<Event>, Refusal> {
    let state = &details.run.view.state;
    let driven = details.run.is_driven;
    let began = |command: CommandId| {
        details.run.view.step(command).is_some_and(|step| step.state == StepState::Running)
    };
    let context = DecisionContext {
        registry: details.registry,
        under_way: &|command| driven && began(command),
    };
    let request =
        Request { run: state.run, by: String::new(), reason: Some("…".to_owned()), what };
    decide(Some(state), &request, &context)
}
