//! Sending a request to a run from the command line.

use windlass_activities::fleet::Withdrawal;
use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_engine::secrets::scrub;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::aftermath::{Aftermath, Stop, work_that_goes_on};
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::run::open_pool::open_pool_warning;
use windlass_history::run::standing::RunStanding;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::stops::unstopped;
use windlass_runner::{Delivery, Failure, RunModels, override_action, user_request};
use windlass_workflows::fleet::{ClusterAction, ClusterOverride};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::NEXT;

/// Sends a request and prints a confirmation.
pub(crate) async fn send(
    app: &App,
    run: RunId,
    reason: Option<String>,
    what: Action,
    done: &str,
) -> Outcome {
    // A note does not advance a run, so there is no next command.
    let moves = !matches!(what, Action::Note { .. });
    let delivery = app.runner.send(user_request(run, reason, what), &app.clock()).await?;
    print_recorded(app, run, done, delivery, moves)?;
    Ok(Exit::Done)
}

/// Confirms a request that is in the journal. If it `moves` the run, that needs a runner.
pub(crate) fn print_recorded(
    app: &App,
    run: RunId,
    done: &str,
    delivery: Delivery,
    moves: bool,
) -> Result<(), Failure> {
    print_done(app, run, done);
    if delivery == Delivery::Offline {
        let state = app.runner.view()?.run(run)?.view.state;
        if let Some(warning) = open_pool_warning(&state) {
            app.ui.notice(&app.hints(run).complete(&warning));
        }
    }
    if moves {
        print_next(app, run, delivery);
    }
    Ok(())
}

/// Says what a stop leaves on these runs' clusters. If that must be finished, a terminal asks first;
/// a script goes on. Returns whether to send the stop.
pub(crate) async fn agrees_to(
    app: &App,
    runs: &[RunId],
    standing: Option<&RunStanding>,
    stop: Stop,
) -> Result<bool, Failure> {
    let journal = app.runner.view()?;
    let mut open = journal.named(journal.open_runs()).runs;
    open.retain(|run| runs.contains(&run.run));
    // Of many runs, only what must be finished is worth a line.
    open.retain(|run| !run.held.is_empty() && (runs.len() == 1 || Unfinished::is_possible(run)));
    if open.is_empty() {
        return Ok(true);
    }
    let mut models = RunModels::read(&app.runner, &journal, &open);
    // A stop must neither fail nor wait for a runner because of what it prints.
    if open.iter().any(Unfinished::is_possible)
        && let Err(failure) = models.refresh(&app.runner, &journal, &open).await
    {
        let cause = failure.message;
        app.ui.notice(&format!("warning: can't tell whether a runner is active: {cause}"));
    }
    if let Some(standing) = standing {
        models.view_from(standing);
    }
    let mut is_grave = false;
    for model in open.iter().filter_map(|run| models.get(run.run)) {
        let Aftermath { warnings, notes } = Aftermath::of(model, stop);
        let title = app.runner.run_title(model.view.state.run);
        for warning in &warnings {
            app.ui.prose(&format!("warning: {title}: {warning}"));
            is_grave = true;
        }
        // The pause itself says what work goes on, once it is recorded.
        let is_said_later = stop == Stop::Pause && work_that_goes_on(model, false).is_some();
        if runs.len() == 1 && !is_said_later {
            for note in &notes {
                app.ui.hint(note);
            }
        }
    }
    if !is_grave || !app.ui.asks {
        return Ok(true);
    }
    let agrees = app.ui.confirm("Leave it unfinished? [y/N]").await;
    if !agrees {
        app.ui.info("nothing was changed");
    }
    Ok(agrees)
}

/// Skips or retries one cluster of a fleet.
pub(crate) async fn cluster(
    app: &App,
    run: RunId,
    fleet: &FleetTable,
    cluster: String,
    action: ClusterAction,
    reason: &str,
) -> Outcome {
    let done = match action {
        ClusterAction::Skip => format!("cluster {cluster} skipped"),
        ClusterAction::Retry => format!("retrying cluster {cluster}"),
    };
    let what = override_action(
        fleet,
        &ClusterOverride {
            cluster,
            action,
            by: app.runner.user_name(),
            reason: scrub(reason).into_owned(),
        },
    )?;
    to_fleet(app, run, fleet, None, what, &done).await
}

/// Sends a request to a fleet, and says what becomes of the runs that it stops. The fleet would
/// cancel them too, but it may be paused or have no worker.
pub(crate) async fn to_fleet(
    app: &App,
    run: RunId,
    fleet: &FleetTable,
    reason: Option<String>,
    what: Action,
    done: &str,
) -> Outcome {
    let children = fleet.withdrawn_by(&what);
    let ids: Vec<RunId> = children.iter().map(|(_, child)| *child).collect();
    if !agrees_to(app, &ids, None, Stop::End).await? {
        return Ok(Exit::NeedsPerson);
    }
    let clock = app.clock();
    let request = user_request(run, reason, what);
    let delivery = app.runner.send(request, &clock).await?;
    app.ui.info(&format!("run {run:#}: {done}"));
    for (cluster, child) in children {
        let send = |request| async { app.runner.stop(request, &clock).await.map(drop) };
        let state = app.runner.view()?.run(child)?.view.state;
        let begun = unstopped(&state, delivery != Delivery::Offline);
        let outcome = match app.runner.stop_child(run, child, send).await? {
            Withdrawal::Cancelled => "has changed nothing, and is cancelled".to_owned(),
            Withdrawal::Stopped | Withdrawal::GoesOn => {
                "had started, and is cancelled; once it has ended, `windlass leftovers` lists what \
                 it could not revert"
                    .to_owned()
            }
            Withdrawal::Ended => "has ended".to_owned(),
        };
        app.ui.info(&format!("{cluster}: run {child:#} {outcome}"));
        for work in begun {
            let work = app.hints(child).complete(&work);
            app.ui.notice(&format!("{cluster}: {work}"));
        }
    }
    print_next(app, run, delivery);
    Ok(Exit::Done)
}

/// Confirms a change to a run, and names its cluster.
pub(crate) fn print_done(app: &App, run: RunId, done: &str) {
    let done = app.hints(run).complete(done);
    app.ui.info(&format!("{}: {done}", app.runner.run_title(run)));
}

/// Prints what to type next, if the run does not continue by itself.
pub(crate) fn print_next(app: &App, run: RunId, delivery: Delivery) {
    if delivery != Delivery::Offline {
        return;
    }
    // The request is on record, also if the journal can't be read again.
    let journal = app.runner.view().ok();
    if let Some(state) = journal.and_then(|journal| journal.state(run)) {
        let next = format!("{NEXT}{}", Adviser::of_own(&state).next(Suggestion::Resume));
        app.ui.info(&app.hints(run).complete(&next));
    }
}
