//! The way out of a run that people have overtaken, or that this build can't replay: end it, then plan what is left.

use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_history::report::aftermath::Stop;
use windlass_history::report::overtaken::{commands, headline, rest_command, what_is_left};
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::model::RunModel;
use windlass_history::run::overtaken::Rest;
use windlass_runner::stops::StopDelivery;
use windlass_runner::{Delivery, Failure, ResumeOptions, Resumed, WorkflowInput, user_request};

use crate::app::App;
use crate::args::replica::ReplicaArgs;
use crate::commands::{cancel, leftovers, start};
use crate::exit::{Exit, Outcome};
use crate::live::drive::{drive, follow_handed_over};
use crate::output::ui::NEXT;

/// Says what people did, what is left, and what to type. It prints nothing for any other run.
pub(crate) async fn explain(app: &App, run: RunId) -> Result<(), Failure> {
    let model = app.runner.model(run).await?.model;
    if model.overtaking().is_some() {
        print_findings(app, &model);
        print_commands(app, &model);
    }
    Ok(())
}

/// The same as questions. No approval of the old run carries over, and `--yes` answers none of them.
pub(super) async fn offer(app: &App, run: RunId, replica: &ReplicaArgs) -> Outcome {
    let model = app.runner.model(run).await?.model;
    print_findings(app, &model);
    if app.runner.cannot_replay(run) {
        return offer_to_abandon(app, run, replica).await;
    }
    Box::pin(replace(app, &model, Stop::End, replica)).await
}

/// The same for a run that this build can't replay, and so can't revert. It asks only if no runner
/// is in the way.
pub(super) async fn offer_to_abandon(app: &App, run: RunId, replica: &ReplicaArgs) -> Outcome {
    if !app.runner.is_shared() && app.runner.worker().await.is_some() {
        return Ok(Exit::NeedsPerson);
    }
    let mut model = app.runner.model(run).await?.model;
    model.rest = app.runner.rest_if_abandoned(&model).await?;
    app.ui.prose(if model.fleet.is_some() {
        "This build can't replay the fleet. It can only end it, and cancel the runs of its clusters."
    } else {
        "This build can't replay the run. It can only end it, without reverting anything."
    });
    if let Some(line) = what_is_left(&model) {
        app.ui.prose(&line);
    }
    Box::pin(replace(app, &model, Stop::Abandon, replica)).await
}

/// Plans the rest, asks, ends the run in this way, and starts the rest.
async fn replace(app: &App, model: &RunModel, stop: Stop, replica: &ReplicaArgs) -> Outcome {
    let run = model.view.state.run;
    let rest = match &model.rest {
        Some(Rest::Work { input, .. }) => input.as_ref(),
        Some(Rest::Nothing(_)) | None => None,
    };
    let rest = rest.map(|(workflow, input)| WorkflowInput::read(workflow, input));
    let rest = rest.transpose()?;
    let state = &model.view.state;
    let question = match rest.clone() {
        None if stop == Stop::Abandon => format!("End run {run:#} as it is? [y/N]"),
        None => format!("End run {run:#}, and clean up? [y/N]"),
        Some(input) => match Box::pin(start::rest::check(app, state, input)).await {
            Ok(()) => format!("End run {run:#}, and plan the rest with the same options? [y/N]"),
            // The run's own changes may be in the way, so its end is still on offer.
            Err(failure) => {
                let why = failure.message;
                app.ui.prose(&format!("The rest can't be planned now: {why}"));
                app.ui.notice(&format!("{NEXT}{}", failure.next));
                format!("End run {run:#} all the same, and try that plan again? [y/N]")
            }
        },
    };
    if stop == Stop::Abandon {
        if !app.ui.confirm(&question).await {
            app.ui.info("the run stays open");
            return Ok(Exit::NeedsPerson);
        }
        cancel::abandon(app, run, "this build can't replay it").await?;
    } else if model.rest.is_none() || !app.ui.confirm(&question).await {
        print_commands(app, model);
        return Ok(Exit::NeedsPerson);
    } else if !end(app, run, replica).await? {
        return Ok(Exit::NeedsPerson);
    }
    let mut exit = Ok(Exit::NeedsPerson);
    if let Some(input) = rest {
        exit = Box::pin(start::rest::ask_and_start(app, state, input, replica)).await;
        let cluster = state.cluster.as_deref().unwrap_or_default();
        let newest = app.runner.view()?.runs_on(cluster).runs.pop();
        if newest.is_some_and(|it| it.started_at > state.last_at) {
            return exit;
        }
    }
    // No new run has taken over what the old one leaves.
    let listed = Box::pin(leftovers::run(app, &leftovers::Args {})).await?;
    let Some(command) = rest_command(model) else {
        return Ok(listed);
    };
    let next = model.hints.complete(&command);
    app.ui.notice(&format!("{NEXT}{next}"));
    exit
}

/// Cancels the run and has it revert its changes. Returns whether it has ended.
async fn end(app: &App, run: RunId, replica: &ReplicaArgs) -> Result<bool, Failure> {
    let reason = "the cluster has moved on without it".to_owned();
    let cancel = user_request(run, Some(reason), Action::Cancel);
    let delivery = app.runner.stop(cancel, &app.clock()).await?;
    let options = ResumeOptions {
        run: Some(run.to_string()),
        replica: replica.options(),
        ..ResumeOptions::default()
    };
    let has_ended = || Ok::<_, Failure>(app.runner.view()?.run(run)?.view.state.ended.is_some());
    if matches!(delivery, StopDelivery::Recorded(Delivery::Offline))
        && let Resumed::Ready(session) = app.runner.resume(&app.cluster_access(), &options).await?
    {
        let outcome = drive(app, *session).await?;
        // The advice with which it ends rests on its outdated history.
        if !has_ended()? {
            outcome.conclude(app)?;
        }
    } else {
        follow_handed_over(app, run, false).await?;
    }
    has_ended()
}

fn print_findings(app: &App, model: &RunModel) {
    let state = &model.view.state;
    if state.is_overtaken() {
        let title = app.runner.run_title(state.run);
        app.ui.prose(&format!("{title} is held"));
    }
    let alarms = Alarm::of(model, state.last_at).into_iter();
    let lines = alarms.map(|alarm| alarm.text).chain(headline(model));
    for line in lines.chain(what_is_left(model)) {
        app.ui.prose(&line);
    }
}

fn print_commands(app: &App, model: &RunModel) {
    let mut options = commands(model);
    if model.view.state.cancelling {
        // `cancel` has said how the run ends.
        options.remove(0);
    }
    cancel::print_options(app, model.view.state.run, &options);
}
