//! `windlass cancel`

use windlass_engine::control::Action;
use windlass_engine::{OpenRun, RunId};
use windlass_history::report::aftermath::Stop;
use windlass_history::report::run_option::RunOption;
use windlass_history::report::{change, unreplayable};
use windlass_history::run::kind::is_watch;
use windlass_runner::{Delivery, Failure, JournalView, is_named};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::located::{Located, Purpose};
use crate::output::ui::NEXT;
use crate::{steer, stop};

/// Cancel a run: it stops waiting, reverts what it safely can, and ends.
///
/// It also works for a run of another machine, with only a login to its cluster. No timer starts
/// that work again.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// The cluster is gone, a runbook has taken the run over, or this version can't replay it: end it
    /// now, and record what was not reverted; needs --reason
    #[arg(long, requires = "reason")]
    abandon: bool,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let select = |runs: &JournalView| select(runs, args.run.as_deref());
    // Only this journal's copy of a run can be abandoned.
    let found = if args.abandon {
        Located::here(app, select(&app.runs().await?)?)
    } else {
        let found = Located::find(app, Purpose::Stop, args.run.as_deref(), select).await?;
        found.refuse_ended()?;
        found
    };
    // Someone who tidies up an old copy must not end a colleague's next run.
    if let Some(old) = found.old_copy {
        let run = found.run;
        return Err(Failure::usage(
            format!(
                "this journal has an old copy of run {old:#}, and the cluster now has run {run:#}"
            ),
            format!(
                "`windlass resume {old:#}` closes the copy; `windlass cancel {run:#}` ends the new run"
            ),
        ));
    }
    let app = found.app();
    let run = found.run;
    let mut runs = vec![run];
    if let Some(fleet) = app.runner.fleet_table(run)? {
        runs.extend([fleet.open_children(false), fleet.open_children(true)].concat());
    }
    let stop = if args.abandon { Stop::Abandon } else { Stop::End };
    if !steer::agrees_to(app, &runs, found.standing(), stop).await? {
        return Ok(Exit::NeedsPerson);
    }
    if let Some(reason) = args.reason.as_deref().filter(|_| args.abandon) {
        let has_rest = app.runner.cannot_replay(run);
        let state = abandon(app, run, reason).await?;
        for change in state.held.values() {
            app.ui.notice(&format!("not reverted: {}", change::describe(change)));
        }
        if has_rest {
            let model = app.runner.model(run).await?.model;
            print_options(app, run, unreplayable::afterwards(&model).as_slice());
        }
        return Ok(Exit::Done);
    }
    // The cancel unparks the run, so its state is read first.
    let state = app.runner.view()?.state(run);
    let stays_parked =
        found.elsewhere().is_none() && state.is_some_and(|it| app.runner.stays_parked(&it));
    let exit = stop::send(&found, args.reason, Action::Cancel, "cancellation recorded").await?;
    stop::print_lasting_pauses(app, &runs).await;
    if stays_parked {
        app.ui.prose(&app.hints(run).complete(&format!(
            "warning: this build can't replay the run, so only the build that recorded it can \
             revert its changes. Without that build, `windlass cancel {run:#} --abandon --reason \
             '…'` ends it"
        )));
        return Ok(Exit::NeedsPerson);
    }
    // Only now, so that the cluster's answer does not delay the cancel.
    if found.elsewhere().is_none()
        && let Err(failure) = super::resume::overtaken::explain(app, run).await
    {
        app.ui.notice(&format!("warning: can't tell what is left: {}", failure.message));
    }
    Ok(exit)
}

/// Ends a run as it is, and says how the runs of a fleet come to their end.
pub(super) async fn abandon(app: &App, run: RunId, reason: &str) -> Result<OpenRun, Failure> {
    let state = app.runner.abandon(run, reason).await?;
    steer::print_done(app, run, "abandoned");
    if let Some(fleet) = app.runner.fleet_table(run)? {
        for child in [fleet.open_children(false), fleet.open_children(true)].concat() {
            steer::print_done(app, child, "cancellation recorded");
            if app.runner.worker().await.is_none() {
                steer::print_next(app, child, Delivery::Offline);
            }
        }
    }
    Ok(state)
}

pub(super) fn print_options(app: &App, run: RunId, options: &[RunOption]) {
    for option in options {
        let line = app.hints(run).complete(&option.commented());
        app.ui.notice(&format!("{NEXT}{line}"));
    }
}

/// Other commands prefer a run to a watch. Here that guess could end an update by mistake.
fn select(journal: &JournalView, text: Option<&str>) -> Result<RunId, Failure> {
    let run = journal.resolve_or_open(text)?;
    for other in journal.named(journal.open_runs()).runs {
        if is_watch(&other) && other.run != run && text.is_none_or(|name| is_named(&other, name)) {
            return Err(Failure::usage(
                format!("both run {run:#} and the watch {:#} are open", other.run),
                "name the one to cancel by its id",
            ));
        }
    }
    Ok(run)
}
