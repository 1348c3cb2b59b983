//! The user's options for a run: inspecting and fixing the cause, then commands. Omits anything the
//! engine would refuse.

use windlass_activities::hooks::HookStep;
use windlass_activities::update::watch::WarningKind;
use windlass_engine::control::{Action, DecisionContext, Refusal, Request, decide};
use windlass_engine::view::{StepKind, StepState, StepView};
use windlass_engine::{CommandId, Event, ParkReason};

use crate::replica::GIVE_UP_REPLICA;
use crate::report::aftermath::{Aftermath, Stop};
use crate::report::run_details::RunDetails;
use crate::report::run_option::{OptionPurpose, RunOption, option};
use crate::report::schedule::RunSchedule;
use crate::report::watch::WatchStatus;
use crate::run::recorded::PauseCause;

/// Ways to inspect and fix the cause.
fn remedies(details: &RunDetails<'_>) -> Vec<RunOption> {
    let Some(cause) = details.situation().cause() else {
        return Vec::new();
    };
    let look = cause
        .look
        .map(|command| option(&command, "shows what is wrong; changes nothing"));
    let remedy = cause
        .remedy
        .map(|remedy| format!("fix the cause: {remedy}. The run notices a fix by itself"))
        .map(RunOption::plain);
    look.into_iter().chain(remedy).collect()
}

/// All options for an open run, in order: fix the cause, continue, override a step, cancel.
pub fn of_run(details: &RunDetails<'_>) -> Vec<RunOption> {
    let state = &details.run.view.state;
    let run = state.run;
    let pause = PauseCause::of_run(state);
    if let Some(PauseCause::Restored { only_ends }) = pause {
        let effect = if only_ends {
            "ends the run, and reverts nothing; then start or apply it again"
        } else {
            "asks the cluster again, then continues the run; --end ends it"
        };
        return vec![option(&format!("windlass recover {run:#}"), effect)];
    }
    if details.run.overtaking().is_some() {
        return super::overtaken::options(details.run);
    }
    if let Some(watch) = details.watch_status() {
        return of_watch(details, &watch);
    }
    let mut options = remedies(details);
    if pause.is_some_and(|cause| cause != PauseCause::PlanUnapproved) {
        options.push(option(
            &format!("windlass unpause {run:#}"),
            "lets new steps start again",
        ));
    }
    options.extend(moving(details));
    if details.required_replica_error().is_some() {
        let effect = "if the required replica is lost: goes on without it; stop any runner first";
        options.push(option(GIVE_UP_REPLICA, effect));
    }
    if let Some(hook) = hook_after_cancel(details) {
        let step = hook.command.0;
        let command = format!("windlass set-timeout {run:#} {step} 1s --reason '…'");
        options.push(option(&command, "stops the hook now, if it hangs"));
    }
    if RunSchedule::of(&details.run.view).awaited_step().is_some() {
        let command = format!("windlass resume {run:#} --now --reason '…'");
        options.push(
            option(&command, "starts now, outside of the window")
                .with_purpose(OptionPurpose::Resume),
        );
    }
    if details.fleet.is_some() {
        // A fleet is steered by cluster, not by step.
        let pause = format!("windlass pause {run:#} --reason '…'");
        let effect = "starts no new cluster; --children also pauses those under way";
        options.extend(state.paused.is_none().then(|| option(&pause, effect)));
    } else if !matches!(
        state.parked,
        Some(ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. })
    ) {
        options.extend(
            details
                .situation()
                .steps()
                .into_iter()
                .filter(|step| !goes_well(details, step))
                .flat_map(|step| of_step(details, step)),
        );
    }
    if !state.cancelling {
        let effect = if Aftermath::of(details.run, Stop::End).warnings.is_empty() {
            "ends the run and reverts what it safely can; a rollout goes on"
        } else {
            "is no way back: it ends the run, and leaves the work unfinished"
        };
        options.push(option(&format!("windlass cancel {run:#}"), effect));
    } else if details.fleet.is_none()
        && (!details.run.is_driven || details.run.obstacle().is_some())
    {
        options.push(option(
            &format!("windlass cancel {run:#} --abandon --reason '…'"),
            "if its cluster is gone: ends the run without reverting anything",
        ));
    }
    options
}

/// A watch has no step to override. It advises no change to a cluster that it does not see.
fn of_watch(details: &RunDetails<'_>, watch: &WatchStatus<'_>) -> Vec<RunOption> {
    let state = &details.run.view.state;
    let run = state.run;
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
    if state.paused.is_some() {
        options.push(option(
            &format!("windlass unpause {run:#}"),
            "watches again",
        ));
    } else if state.parked.is_some() || (!details.run.is_driven && details.run.obstacle().is_none())
    {
        options.push(
            option(&format!("windlass resume {run:#}"), "watches again")
                .with_purpose(OptionPurpose::Resume),
        );
    }
    options.push(history(details));
    if !state.cancelling {
        let effect = "ends the watch; an update goes on";
        options.push(option(&format!("windlass cancel {run:#}"), effect));
    }
    options
}

/// The command that shows what has happened.
pub(super) fn history(details: &RunDetails<'_>) -> RunOption {
    let command = format!("windlass history {:#}", details.run.view.state.run);
    match details.run.watch.stage {
        Some(_) => option(
            &format!("{command} --nodes"),
            "shows the times of each node",
        ),
        None => option(&command, "shows every step"),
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

/// A step that runs as planned needs no override.
fn goes_well(details: &RunDetails<'_>, step: &StepView) -> bool {
    let situation = details.situation();
    step.state == StepState::Running
        && step.error.is_none()
        && details.run.is_driven
        && details.run.obstacle().is_none()
        && situation.cause().is_none()
        && situation.overdue(step).is_none()
        && situation.doubt(step).is_none()
}

/// The command that continues the run from its current state.
fn moving(details: &RunDetails<'_>) -> Option<RunOption> {
    let run = details.run.view.state.run;
    let command = format!("windlass resume {run:#}");
    if details.run.view.state.paused.is_some() {
        return None;
    }
    // A worker that reports an obstacle keeps trying.
    if details.run.is_driven || details.run.obstacle().is_some() {
        let waits = details.run.view.state.parked.is_none();
        return waits.then(|| {
            option(
                &format!("windlass history {run:#} --follow"),
                "follows the run",
            )
        });
    }
    let effect = match &details.run.view.state.parked {
        Some(ParkReason::RetriesExhausted { .. }) => {
            "once the cause is fixed; tries this step again"
        }
        Some(ParkReason::InDoubt { .. }) => {
            "checks again; continues once the cluster gives a clear answer"
        }
        Some(ParkReason::Nondeterminism { .. }) => {
            "with the build that recorded the run, or a fixed one"
        }
        Some(ParkReason::Unsupported { .. }) => "with a build that has what is missing",
        None => "continues from the exact step it reached",
    };
    Some(option(&command, effect).with_purpose(OptionPurpose::Resume))
}

/// The overrides valid in a step's current state.
fn of_step(details: &RunDetails<'_>, step: &StepView) -> Vec<RunOption> {
    let run = details.run.view.state.run;
    let number = step.command.0;
    let named =
        |verb: &str, rest: &str| format!("windlass {verb} {run:#} {number}{rest} --reason '…'");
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
        options.push(
            option(&named("retry", ""), effect)
                .with_purpose(OptionPurpose::RetryStep(step.command)),
        );
    }
    if may_be_skipped(details, step) {
        options.push(option(
            &named("skip", ""),
            "marks the step as done without running it; later steps rely on it",
        ));
    }
    let attest = |output: Option<&str>| format!(" --evidence '…'{}", output.unwrap_or_default());
    match fits(
        details,
        Action::MarkDone {
            step: name(),
            evidence: "…".to_owned(),
            output: None,
        },
    ) {
        Ok(_) => options.push(option(
            &named("mark-done", &attest(None)),
            "marks the step as done, with your evidence on record; later steps rely on it",
        )),
        Err(Refusal::NeedsOutput { .. }) => {
            let command = named("mark-done", &attest(Some(" --result '{…}'")));
            options.push(option(
                &command,
                "marks the step as done; later steps need its result",
            ));
        }
        Err(_) => {}
    }
    if fits(
        details,
        Action::SetTimeout {
            step: name(),
            seconds: 1,
        },
    )
    .is_ok()
    {
        options.push(option(
            &named("set-timeout", " 2h"),
            "sets the timeout of each attempt",
        ));
    }
    options
}

/// A timer alongside another step is its deadline: skipping it would end the wait, not the work.
fn may_be_skipped(details: &RunDetails<'_>, step: &StepView) -> bool {
    let beside =
        matches!(step.kind, StepKind::Timer { .. }) && details.run.view.current().count() > 1;
    !beside
        && fits(
            details,
            Action::Skip {
                step: step.command.to_string(),
            },
        )
        .is_ok()
}

/// Validates the action with the engine, as the command would.
fn fits(details: &RunDetails<'_>, what: Action) -> Result<Vec<Event>, Refusal> {
    let state = &details.run.view.state;
    let driven = details.run.is_driven;
    let began = |command: CommandId| {
        details
            .run
            .view
            .step(command)
            .is_some_and(|step| step.state == StepState::Running)
    };
    let context = DecisionContext {
        registry: details.registry,
        under_way: &|command| driven && began(command),
    };
    let request = Request {
        run: state.run,
        by: String::new(),
        reason: Some("…".to_owned()),
        what,
    };
    decide(Some(state), &request, &context)
}
