//! Pausing, unpausing and cancelling from the command line.

use futures::StreamExt as _;
use windlass_cluster::lease::StopKind;
use windlass_engine::control::{Action, Request};
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Pause, RunId};
use windlass_history::report::format::count;
use windlass_history::report::stop::describe_lasting;
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::PauseCause;
use windlass_history::run::standing::RunOwner;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::stops::{StopDelivery, StopReach, Unpaused, came_with, is_pause_of, model_of};
use windlass_runner::{Delivery, Failure, RunModels, user_request};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::located::Located;
use crate::steer::{print_done, print_next, print_recorded};

/// A fleet's clusters that are asked at once.
const AT_ONCE: usize = 32;

/// An old copy does not know what the run has started since.
const UNKNOWN_WORK: &str = "warning: no runner is active. Nodes that have started will finish, and \
    a pool that is not paused goes on rolling: check with `oc get mcp`, and pause it with `oc patch \
    mcp POOL --type merge -p '{\"spec\":{\"paused\":true}}' --field-manager=admin`";

/// Sends a pause or a cancel, wherever the run goes on. `done` is for a run of this journal.
pub(crate) async fn send(
    found: &Located<'_>,
    reason: Option<String>,
    what: Action,
    done: &str,
) -> Outcome {
    let app = found.app();
    let run = found.run;
    let pauses = matches!(what, Action::Pause);
    let request = user_request(run, reason, what);
    let (kind, listed) =
        if pauses { (StopKind::Pause, "paused") } else { (StopKind::Cancel, "cancelled") };
    if let Some((visit, other)) = found.visit().zip(found.elsewhere()) {
        let by = app.runner.user_name();
        visit.stop(&Request { by, ..request }).await?;
        let when = match &other.driver {
            Some(_) => "obeys within 15 s",
            None => "is not active, and will obey before it does anything else",
        };
        let machine = other.machine();
        let done = format!("{listed} on the cluster; its runner on {machine} {when}");
        print_done(app, run, &done);
        let takes_hold = model_of(other).is_none_or(|it| print_unstopped(app, &it, kind));
        return Ok(Exit::of_stop(takes_hold));
    }
    // An active runner leaves its step at once, even if it can't reach the cluster.
    let mut before = models(app, &[run]).pop();
    let children = open_children(app, run);
    let mut takes_hold = true;
    match app.runner.stop(request, &app.clock()).await? {
        StopDelivery::Recorded(delivery) => {
            print_done(app, run, done);
            if let Some(before) = &mut before {
                before.is_driven = delivery != Delivery::Offline;
                takes_hold = print_unstopped(app, before, kind);
            }
            takes_hold &= print_unstopped_children(app, children, kind).await;
            if !pauses {
                print_next(app, run, delivery);
            }
        }
        StopDelivery::Listed(standing) => {
            let done = match standing.owner_name() {
                Some(who) => format!(
                    "{listed} on the cluster; it was taken over by {who}, and begins nothing more there"
                ),
                None => format!("{listed} on the cluster; {}, and obeys", standing.next()),
            };
            print_done(app, run, &done);
            let is_driven = matches!(standing.owner, RunOwner::Other { is_live: true, .. });
            if !is_driven {
                app.ui.notice(UNKNOWN_WORK);
            }
        }
        StopDelivery::Queued(Pause { by, reason, .. }) => {
            let done = format!("your pause is added to that of {by}: {reason}");
            print_done(app, run, &done);
            if let Some(before) = &mut before {
                before.is_driven = app.runner.driver_of(&before.view.state).await.is_some();
                takes_hold = print_unstopped(app, before, kind);
            }
        }
    }
    Ok(Exit::of_stop(takes_hold))
}

/// Those of these runs that are open. A stop must not fail because of what it prints, and only a run
/// that may have work to finish is worth the time to read its steps.
fn models(app: &App, runs: &[RunId]) -> Vec<RunModel> {
    let Ok(journal) = app.runner.view() else {
        return Vec::new();
    };
    let mut open = journal.open_runs().runs;
    open.retain(|state| runs.contains(&state.run));
    let (whole, brief): (Vec<_>, Vec<_>) = open.into_iter().partition(Unfinished::is_possible);
    let read = RunModels::read(&app.runner, &journal, &whole);
    let whole = whole.iter().filter_map(|it| read.get(it.run).cloned());
    let brief = brief.into_iter().map(RunView::of_state).map(RunModel::new);
    whole.chain(brief).collect()
}

/// Empty unless the run is a fleet.
fn open_children(app: &App, run: RunId) -> Vec<RunModel> {
    let Ok(Some(fleet)) = app.runner.fleet_table(run) else {
        return Vec::new();
    };
    models(app, &[false, true].map(|it| fleet.open_children(it)).concat())
}

/// Names the pauses that outlast these runs, which were just cancelled.
pub(crate) async fn print_lasting_pauses(app: &App, runs: &[RunId]) {
    for answer in app.runner.listed_pauses(runs).await {
        match answer {
            Ok(pauses) => {
                for pause in &pauses {
                    let hints = app.hints(pause.run.unwrap_or(runs[0]));
                    let text = format!("warning: {}", describe_lasting(pause));
                    app.ui.notice(&hints.complete(&text));
                }
            }
            Err(Failure { message, .. }) => app.ui.notice(&format!(
                "warning: not checked whether a pause outlasts the run: {message}"
            )),
        }
    }
}

/// Returns whether the stop takes hold.
fn print_unstopped(app: &App, run: &RunModel, stop: StopKind) -> bool {
    let hints = app.hints(run.view.state.run);
    let reach = StopReach::of(run, stop);
    for line in &reach.lines {
        app.ui.notice(&hints.complete(line));
    }
    reach.takes_hold
}

/// The same for the runs of a fleet. It names only those on which the stop does not take hold.
async fn print_unstopped_children(app: &App, children: Vec<RunModel>, stop: StopKind) -> bool {
    let is_driven = !children.is_empty() && app.runner.worker().await.is_some();
    let mut takes_hold = true;
    for mut child in children {
        child.is_driven = is_driven;
        let reach = StopReach::of(&child, stop);
        if !reach.takes_hold {
            takes_hold = false;
            let run = child.view.state.run;
            let (title, hints) = (app.runner.run_title(run), app.hints(run));
            for line in &reach.lines {
                app.ui.notice(&format!("{title}: {}", hints.complete(line)));
            }
        }
    }
    takes_hold
}

pub(crate) async fn unpause(app: &App, run: RunId, reason: Option<String>) -> Outcome {
    let request = user_request(run, reason, Action::Unpause);
    let Unpaused { delivery, of_other, remaining } =
        app.runner.unpause(request, None, None, &app.clock()).await?;
    if let Some(Pause { by, reason, .. }) = of_other {
        app.ui.info(&format!("lifted the pause of {by}: {reason}"));
    }
    if remaining.is_none() {
        match delivery {
            Some(delivery) => print_recorded(app, run, "no longer paused", delivery, true)?,
            None => print_done(app, run, "not paused"),
        }
        return Ok(Exit::Done);
    }
    print_remaining(app, run, remaining.as_ref());
    Ok(Exit::NeedsPerson)
}

fn print_remaining(app: &App, run: RunId, pause: Option<&Pause>) {
    if let Some(Pause { by, reason, .. }) = pause {
        let text = format!(
            "{}: still paused by {by}: {reason}; `windlass unpause {run:#}` lifts that pause",
            app.runner.run_title(run)
        );
        app.ui.notice(&app.hints(run).complete(&text));
    }
}

/// The open runs of a fleet that are `paused`, or that are not. `None` for any other run, and for a
/// fleet that has ended without leaving such a run.
pub(crate) fn runs_of_fleet(
    app: &App,
    run: RunId,
    paused: bool,
) -> Result<Option<Vec<RunId>>, Failure> {
    let Some(table) = app.runner.fleet_table(run)? else {
        return Ok(None);
    };
    let runs = table.open_children(paused);
    let is_open = app.runner.view()?.run(run)?.view.state.ended.is_none();
    Ok((is_open || !runs.is_empty()).then_some(runs))
}

fn children(app: &App, fleet: RunId, paused: bool) -> Result<Vec<RunId>, Failure> {
    Ok(runs_of_fleet(app, fleet, paused)?.unwrap_or_default())
}

/// Pauses a fleet and its open children. Where another person has paused one, the pauses add up.
pub(crate) async fn pause_fleet(app: &App, run: RunId, reason: String) -> Outcome {
    let paused = children(app, run, true)?;
    let before = open_children(app, run);
    let fleet = app.runner.view()?.run(run)?.view.state;
    let clock = app.clock();
    let pause = |run| user_request(run, Some(reason.clone()), Action::Pause);
    let mut sent = Vec::new();
    if fleet.ended.is_none() && fleet.paused.is_none() {
        sent.push(app.runner.send_unconfirmed(pause(run), &clock).await?);
        print_done(app, run, "paused");
    }
    let unpaused = children(app, run, false)?;
    let runner = app.runner.following(&unpaused)?;
    let mut open = runner.view()?.open_runs().runs;
    open.retain(|state| unpaused.contains(&state.run));
    Box::pin(runner.update_before_requests(&open)).await;
    let requests = unpaused.iter().copied().map(pause).collect();
    let answers = runner.send_each(requests, &clock).await?;
    let mut changed = 0;
    let mut refused = Vec::new();
    for (child, answer) in unpaused.into_iter().zip(answers) {
        match answer {
            Ok(request) => {
                sent.push(request);
                changed += 1;
            }
            Err(failure) => refused.push((child, failure)),
        }
    }
    runner.confirm_decisions(&sent).await;
    if !refused.is_empty() {
        // Any other has just ended.
        let unpaused = children(app, run, false)?;
        if let Some((_, failure)) = refused.iter().find(|(child, _)| unpaused.contains(child)) {
            return Err(failure.clone());
        }
    }
    let mut open = app.runner.view()?.open_runs().runs;
    open.retain(|state| paused.contains(&state.run));
    let queue = async |state: &OpenRun| app.runner.queue_pause(state, &pause(state.run)).await;
    let queued = futures::stream::iter(&open).map(queue);
    for answer in queued.buffer_unordered(AT_ONCE).collect::<Vec<_>>().await {
        match answer {
            Ok(other) => changed += usize::from(other.is_some()),
            Err(failure) => app.ui.notice(&format!("warning: {}", failure.with_next())),
        }
    }
    let runs = count(changed, "run");
    app.ui.info(&format!("{runs} of its clusters: paused"));
    let takes_hold = print_unstopped_children(app, before, StopKind::Pause).await;
    let earlier = fleet.paused.filter(|_| fleet.ended.is_none());
    let Some(Pause { by, reason, .. }) = earlier.filter(|it| !is_pause_of(it, &pause(run).by))
    else {
        return Ok(Exit::of_stop(takes_hold));
    };
    app.ui.notice(&format!(
        "the fleet itself is already paused by {by}: {reason}; once that is lifted, it starts \
         further clusters, unless you freeze them"
    ));
    Ok(Exit::NeedsPerson)
}

/// Unpauses a fleet, and lifts the pauses of its children that came with its own. For a fleet that
/// has ended, those are this person's.
pub(crate) async fn unpause_fleet(app: &App, run: RunId, reason: Option<String>) -> Outcome {
    let fleet = app.runner.view()?.run(run)?.view.state;
    // Any other hold, such as a plan that awaits its approval, was not passed on to the clusters.
    let is_passed_on =
        fleet.ended.is_some() || PauseCause::of_run(&fleet) == Some(PauseCause::Person);
    if !is_passed_on || children(app, run, true)?.is_empty() {
        return unpause(app, run, reason).await;
    }
    let clock = app.clock();
    let request = |run| user_request(run, reason.clone(), Action::Unpause);
    let fleets = fleet.paused.filter(|_| fleet.ended.is_none());
    let people = [fleets.as_ref().map_or(request(run).by, |it| it.by.clone())];
    if fleets.is_some() {
        let exit = unpause(app, run, reason.clone()).await?;
        if exit != Exit::Done {
            return Ok(exit);
        }
    }
    let mut open = app.runner.view()?.open_runs().runs;
    let mut paused = children(app, run, true)?;
    open.retain(|state| paused.contains(&state.run));
    for state in &open {
        // Behind the pause of another person, the fleet's may still wait for its turn.
        if let Some((own, fleets)) = state.paused.as_ref().zip(fleets.as_ref())
            && is_pause_of(own, &fleets.by)
            && !came_with(own, fleets)
        {
            print_remaining(app, state.run, Some(own));
            paused.retain(|child| *child != state.run);
        }
    }
    let lift = async |child| {
        let lifted = app.runner.unpause(request(child), Some(&people), fleets.as_ref(), &clock);
        (child, lifted.await)
    };
    let lifted = futures::stream::iter(paused).map(lift);
    let mut changed = 0;
    for (child, answer) in lifted.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match answer {
            Ok(Unpaused { remaining, .. }) => {
                changed += usize::from(remaining.is_none());
                print_remaining(app, child, remaining.as_ref());
            }
            Err(failure) if children(app, run, true)?.contains(&child) => return Err(failure),
            // It has just ended.
            Err(_) => {}
        }
    }
    let runs = count(changed, "run");
    app.ui.info(&format!("{runs} of its clusters: no longer paused"));
    Ok(Exit::Done)
}
