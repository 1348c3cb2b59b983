//! Starts the work that an ended run has left, from that run's own input.

use windlass_engine::OpenRun;
use windlass_history::run::overtaken::Rest;
use windlass_runner::{
    CalendarSource, Failure, FailureClass, Planner, PreparedRun, RestOfRun, WorkflowInput,
    combine_calendars,
};

use super::{Args, Consent, ProposedRun, confirm_and_start};
use crate::app::App;
use crate::args::replica::ReplicaArgs;
use crate::exit::{Exit, Outcome};
use crate::output::progress::ReadProgress;

/// `windlass start --rest-of RUN`
pub(super) async fn run(app: &App, args: &Args, run: &str) -> Outcome {
    if let Some(subject) = &args.workflow {
        let message = format!(
            "--rest-of already names the workflow; {} can't be given as well",
            subject.name()
        );
        return Err(Failure::usage(message, "leave out the workflow or --rest-of"));
    }
    let run = app.runs().await?.resolve(run)?;
    let RestOfRun { ended, rest, new_local_use } = app.runner.rest_of(run).await?;
    let input = match rest {
        Rest::Nothing(why) => {
            app.ui.info(&format!("nothing to do: {why}"));
            return Ok(Exit::Done);
        }
        Rest::Work { what, command, input } => input.ok_or_else(|| {
            let message =
                format!("the options of run {run:#} can't be used for what is left: {what}");
            Failure::new(FailureClass::NeedsPerson, message, command)
        })?,
    };
    let source = format!("The options of run {run:#}");
    let local = &args.consent.inherit.local;
    local.require(&app.ui, &source, &new_local_use).await?;
    Box::pin(start(app, &ended, WorkflowInput::read(input.0, &input.1)?, &args.consent)).await
}

/// For `resume` at a terminal, which approves nothing in advance.
pub(in crate::commands) async fn ask_and_start(
    app: &App,
    ended: &OpenRun,
    input: WorkflowInput,
    replica: &ReplicaArgs,
) -> Outcome {
    let consent = Consent { replica: replica.clone(), ..Consent::default() };
    Box::pin(start(app, ended, input, &consent)).await
}

/// Fails unless the rest of a run that is still open has a plan without blockers. Changes nothing.
pub(in crate::commands) async fn check(
    app: &App,
    open: &OpenRun,
    input: WorkflowInput,
) -> Result<(), Failure> {
    let access = app.runner.access_to_run(app.cluster_access(), open).await?;
    let planner = app.runner.planner(&access).await?;
    plan(app, &planner, input).await?.refuse_blocked()
}

async fn start(app: &App, ended: &OpenRun, input: WorkflowInput, consent: &Consent) -> Outcome {
    let access = app.runner.access_to_run(app.cluster_access(), ended).await?;
    let starter = app.runner.starter(&access).await?;
    starter.refuse_open_run(&input)?;
    let prepared = plan(app, starter.planner(), input).await?;
    let mut consent = consent.clone();
    let reason = format!("the rest of run {:#}", ended.run);
    consent.reason.get_or_insert(reason);
    let args = Args { workflow: None, plan: None, signer: Vec::new(), rest_of: None, consent };
    let proposed = ProposedRun { starter, prepared, drift: Vec::new(), reason: None };
    confirm_and_start(app, &args, proposed).await
}

/// The configuration may have blackouts that the run's calendar lacks.
async fn plan(
    app: &App,
    planner: &Planner,
    mut input: WorkflowInput,
) -> Result<PreparedRun, Failure> {
    let own = input.calendar_mut().take().map(CalendarSource::Whole);
    let sources = [Vec::from_iter(own), app.config()?.blackouts()?].concat();
    *input.calendar_mut() = combine_calendars(&sources)?;
    let _reading = ReadProgress::of(planner.cluster(), &app.ui);
    planner.plan_rest(input).await
}
