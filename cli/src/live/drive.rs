//! Showing runs while a worker drives them, and their final status.

use futures::future::LocalBoxFuture;
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_engine::view::{RunStatus, RunView};
use windlass_engine::{OpenRun, RunEnd, RunId};
use windlass_history::local_time;
use windlass_history::report::adviser::Adviser;
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::result::{alerts, follow_up, interference, left_out, work_done};
use windlass_history::report::run_option::RunOption;
use windlass_history::report::schedule::RunSchedule;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::report::unfinished::Alarm;
use windlass_history::report::worse;
use windlass_history::report::{backups, change, format, list, logbook, unreplayable};
use windlass_history::run::kind::RunKind;
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::{
    START_HOLD, after_cancelled, fleet_of, is_about_findings, split_continuation, starts_held,
};
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::{
    ActiveWorker, DrivenRun, Failure, FailureClass, GatePolicy, Session, Started, is_file_missing,
};
use windlass_workflows::{hook_and_stage, hook_of_run};

use crate::app::{App, RunViewer};
use crate::exit::{Exit, Outcome};
use crate::live::notify::Notifier;
use crate::live::{Feed, LiveView, RequestSink, WatchEnd, unattended, watch_remote};
use crate::output::ui::{NEXT, Ui};

/// The runs after their worker has stopped.
pub(crate) struct DriveOutcome {
    ending: WatchEnd,
    runs: Vec<DrivenRun>,
}

impl DriveOutcome {
    /// Fails if a cluster was given up, after the status of the other runs.
    pub(crate) fn conclude(self, app: &App) -> Outcome {
        let mut failures: Vec<Failure> = Vec::new();
        let mut runs = Vec::new();
        for DrivenRun { state, failure } in self.runs {
            match failure {
                None => runs.push(state),
                Some(failure) if failures.contains(&failure) => {}
                Some(failure) => failures.push(failure),
            }
        }
        let is_exposed = |run: &OpenRun| {
            run.ended.is_none() && run.held.keys().any(|key| key.ends_with("/paused"))
        };
        if runs.iter().any(is_exposed) {
            let text = "what the run has paused stays paused; but without a runner, such as \
                 `windlass serve`, nothing restores a pause that someone else lifts";
            app.ui.prose(text);
        }
        for run in runs.iter().filter(|run| run.ended.is_none()) {
            warn_of_hooks_in_force(app, run);
        }
        let exit = conclude(app, &runs, self.ending);
        let last = failures.pop();
        for failure in &failures {
            app.ui.fail(failure);
        }
        last.map_or(Ok(exit), Err)
    }

    /// The runs that other processes handed to the worker don't affect the exit code. Their
    /// failures were reported when they happened.
    pub(crate) fn conclude_one(mut self, app: &App, run: RunId) -> Outcome {
        let others = self.runs.extract_if(.., |driven| driven.state.run != run);
        let others = others.filter(|other| other.failure.is_none());
        let states: Vec<OpenRun> = others.map(|other| other.state).collect();
        conclude(app, &states, self.ending);
        self.conclude(app)
    }
}

/// Only a worker undoes the hooks of a window or a step.
fn warn_of_hooks_in_force(app: &App, run: &OpenRun) {
    let keys = run.held.keys().filter(|key| hook_of_run(key).is_none());
    for (hook, stage) in keys.filter_map(|key| hook_and_stage(key)) {
        app.ui.notice(&format!(
            "hook {hook} of {stage} stays in force until a runner drives run {:#} again, also after \
             a window closes; `windlass leftovers` says how to undo it",
            run.run
        ));
    }
}

/// Drives until every run has ended, is parked, or waits for input that is not available here.
pub(crate) async fn drive(app: &App, session: Session) -> Result<DriveOutcome, Failure> {
    let (ending, runs) = app.viewer.drive(app, session).await?;
    let mut outcome = DriveOutcome { ending, runs };
    if outcome.ending == WatchEnd::Settled && gate_policy(&app.ui) == GatePolicy::Stop {
        leave_windows(app, &mut outcome).await?;
    }
    for DrivenRun { state, .. } in &mut outcome.runs {
        // People may have ended an outage that the history still has.
        if state.ended.is_some() && Unfinished::is_possible(state) {
            state.held = app.runner.model(state.run).await?.model.view.state.held;
        }
    }
    let runs = outcome.runs.iter().map(|driven| &driven.state);
    for fleet in runs.filter(|run| RunKind::of(run) == RunKind::Fleet && run.ended.is_none()) {
        name_other_drivers(app, fleet.run).await?;
    }
    Ok(outcome)
}

/// Shows runs live, takes answers from the terminal, and handles the signals of the process.
pub(crate) struct LiveViewer;

impl RunViewer for LiveViewer {
    fn drive<'a>(
        &'a self,
        app: &'a App,
        session: Session,
    ) -> LocalBoxFuture<'a, Result<(WatchEnd, Vec<DrivenRun>), Failure>> {
        Box::pin(async move {
            let outcome = drive_session(app, session).await?;
            Ok((outcome.ending, outcome.runs))
        })
    }

    fn follow<'a>(&'a self, app: &'a App, run: RunId) -> LocalBoxFuture<'a, Outcome> {
        Box::pin(async move {
            let (ending, run) = watch_remote(app, run).await?;
            Ok(conclude_watched(app, run, ending).await)
        })
    }
}

async fn drive_session(app: &App, session: Session) -> Result<DriveOutcome, Failure> {
    let dir = app.journal()?;
    let journal = app.runner.view().ok();
    let live = LiveView::new(&app.ui, journal, session.clock().clone(), session.only_run())
        .with_hints_of(&app.runner)
        .with_sitting(session.runs())
        .notifying(Notifier::driving(&app.ui, &app.notify, &dir));
    show(live, session.drive(gate_policy(&app.ui))?).await
}

/// Undoes the hooks that would otherwise stay in force past the close of their window.
async fn leave_windows(app: &App, outcome: &mut DriveOutcome) -> Result<(), Failure> {
    let access = app.cluster_access();
    for driven in outcome.runs.iter_mut().filter(|it| it.failure.is_none()) {
        let run = driven.state.run;
        let session = match app.runner.leave_window(&access, &driven.state).await {
            Ok(Some(session)) => session,
            Ok(None) => continue,
            Err(failure) => {
                let why = failure.with_next();
                app.ui.notice(&format!("run {run:#} can't leave its window: {why}"));
                continue;
            }
        };
        app.ui.notice(&format!(
            "run {run:#} leaves its window, because this command does not stay until the close; the \
             hooks that it undoes run again before its next disruptive step"
        ));
        let (ending, left) = app.viewer.drive(app, session).await?;
        if let Some(now) = left.into_iter().find(|it| it.state.run == run) {
            *driven = now;
        }
        outcome.ending = ending;
        if outcome.ending != WatchEnd::Settled {
            break;
        }
    }
    Ok(())
}

/// In a shared journal, the runs of a fleet go on in other workers after this one has stopped.
async fn name_other_drivers(app: &App, fleet: RunId) -> Result<(), Failure> {
    if !app.runner.is_shared() {
        return Ok(());
    }
    let table = app.runner.fleet_table(fleet)?;
    for run in table.iter().flat_map(FleetTable::open_runs).chain([fleet]) {
        // One that is about to start has no record yet.
        let Ok(read) = app.runner.view()?.run(run) else {
            continue;
        };
        let state = read.view.state;
        if let Some(worker) = app.runner.driver_of(&state).await.filter(|_| state.ended.is_none()) {
            let name = app.runner.run_label(&state);
            let pid = worker.pid;
            let host = worker.host;
            app.ui.info(&format!("{name}: run {run:#} goes on in pid {pid} on {host}"));
        }
    }
    Ok(())
}

pub(crate) fn gate_policy(ui: &Ui) -> GatePolicy {
    if ui.asks { GatePolicy::Wait } else { GatePolicy::Stop }
}

pub(crate) async fn show(
    mut live: LiveView<'_>,
    mut worker: ActiveWorker,
) -> Result<DriveOutcome, Failure> {
    let handle = worker.handle().clone();
    let ending = live
        .watch(Feed::Local(handle.watch()), &RequestSink::Local(handle), Some(&mut worker))
        .await?;
    let runs = worker.finish_each().await;
    live.notify_stop(|run| match &runs {
        Ok(runs) => runs.iter().any(|driven| driven.state.run == run),
        Err(_) => true,
    });
    live.notified().await;
    Ok(DriveOutcome { ending, runs: runs? })
}

/// For `--detach`. Also fails if there is no place for a journal, or if its etcd does not answer.
pub(crate) async fn require_worker(app: &App) -> Result<(), Failure> {
    app.journal()?;
    match app.runner.etcd() {
        Err(failure) if failure.kind != FailureClass::NotFound => Err(failure),
        Ok(_) | Err(_) if app.runner.worker().await.is_some() => Ok(()),
        Ok(_) | Err(_) => Err(Failure::usage(
            "--detach needs a runner, and this journal has none",
            "start `windlass serve` first, or leave out --detach",
        )),
    }
}

/// Drives a run that has just started, or follows it in its worker.
pub(crate) async fn follow_started(
    app: &App,
    run: RunId,
    driver: Started,
    detach: bool,
) -> Outcome {
    app.ui.info(&format!("run {run:#}"));
    if starts_held(run) {
        app.ui.notice(&format!("it waits: {START_HOLD}"));
    }
    Ok(match driver {
        Started::Here(session) => {
            unattended::print_hint(app)?;
            drive(app, *session).await?.conclude_one(app, run)?
        }
        Started::HandedOver if starts_held(run) && detach => Exit::Done,
        Started::HandedOver if starts_held(run) => Exit::NeedsPerson,
        Started::HandedOver => follow_handed_over(app, run, detach).await?,
        Started::Recorded => {
            app.ui.notice("the runner stopped before it took the run");
            app.ui.notice(&format!("{NEXT}windlass resume {run:#}"));
            Exit::NeedsPerson
        }
    })
}

/// Follows a run that was just given to the worker of another process.
pub(crate) async fn follow_handed_over(app: &App, run: RunId, detach: bool) -> Outcome {
    match app.runner.await_claim(run).await {
        Err(failure) if !detach => app.ui.notice(&failure.with_next()),
        claimed => claimed?,
    }
    let state = app.runner.view()?.run(run)?.view.state;
    let Some(owner) = app.runner.driver_of(&state).await else {
        // It has ended or stopped already.
        let state = app.runner.view()?.run(run)?.view.state;
        return Ok(conclude(app, &[state], WatchEnd::Interrupted));
    };
    let pid = owner.pid;
    app.ui.info(&if app.runner.is_shared() {
        format!("run {run:#} is handed to the active runners")
    } else {
        format!("run {run:#} is driven by the runner with pid {pid}")
    });
    if detach {
        let next = format!("{NEXT}windlass status --watch {run:#}");
        app.ui.info(&app.runner.hints(&state).complete(&next));
        return Ok(Exit::Done);
    }
    follow(app, run).await
}

/// Follows a run that the worker of another process drives.
pub(crate) async fn follow(app: &App, run: RunId) -> Outcome {
    app.viewer.follow(app, run).await
}

/// Reports the status of a run driven by another process. Detaching does not stop it.
async fn conclude_watched(app: &App, run: Option<OpenRun>, ending: WatchEnd) -> Exit {
    let Some(run) = run else {
        return Exit::NeedsPerson;
    };
    let is_open = ending == WatchEnd::Interrupted && run.ended.is_none();
    if is_open && app.runner.driver_of(&run).await.is_some() {
        app.ui.info(&format!("run {:#} continues in its runner", run.run));
        let next = format!("{NEXT}windlass status --watch {:#}", run.run);
        app.ui.info(&app.runner.hints(&run).complete(&next));
        return Exit::NeedsPerson;
    }
    conclude(app, &[run], ending)
}

/// Shows a run live while another process drives it; `false` if none does, or if it has ended.
pub(crate) async fn watch(app: &App, run: RunId) -> Result<bool, Failure> {
    let state = app.runner.view()?.run(run)?.view.state;
    if state.ended.is_some() || app.runner.driver_of(&state).await.is_none() {
        return Ok(false);
    }
    follow(app, run).await.map(|_| true)
}

/// Prints each run's status and next command. The worst status sets the exit code.
pub(crate) fn conclude(app: &App, runs: &[OpenRun], ending: WatchEnd) -> Exit {
    let mut exit = Exit::Done;
    for run in runs {
        let (line, mut next, one) = conclusion(app, run, ending);
        if one == Exit::RunFailed && read_model(app, run).is_some_and(|it| it.has_outdated_advice())
        {
            next = vec![Adviser::of_own(run).next(Suggestion::History)];
        }
        let hints = app.runner.hints(run);
        let name = labels::name(run).filter(|_| runs.len() > 1);
        let name = name.map_or_default(|name| format!("{name}: "));
        let unfinished = unfinished(app, run);
        for alarm in unfinished.iter().flat_map(|it| Alarm::of(it, run.last_at)) {
            app.ui.prose(&format!("{name}{}", alarm.line()));
        }
        app.ui.prose(&format!("{name}{}", hints.complete(&line)));
        for line in worse_than_before(app, run) {
            app.ui.prose(&line);
        }
        if let Some(before) = needed_before(app, run) {
            app.ui.prose(&format!("resume it {before}, or it misses its window"));
        }
        if run.ended.is_some() {
            for line in left_by(run, unfinished.as_ref(), &next) {
                app.ui.prose(&hints.complete(&line));
            }
        }
        for line in [left_out(run), follow_up(run), interference(run), alerts(run)].concat() {
            app.ui.prose(&hints.complete(&line));
        }
        for line in backups_of(app, run) {
            app.ui.prose(&line);
        }
        for command in next {
            app.ui.notice(&format!("{NEXT}{}", hints.complete(&command)));
        }
        exit = worst(exit, one);
    }
    exit
}

/// The backups that an ended run leaves.
fn backups_of(app: &App, run: &OpenRun) -> Vec<String> {
    if run.ended.is_none() {
        return Vec::new();
    }
    match app.runner.view().and_then(|journal| journal.run(run.run)) {
        Ok(read) if RunStatus::of(run) == RunStatus::Completed && !app.ui.verbose() => {
            backups::places(&read.view, is_file_missing)
        }
        Ok(read) => backups::lines(&read.view, is_file_missing),
        Err(failure) => vec![format!("its backups, if any, can't be listed: {failure}")],
    }
}

/// The model of a run that has something unfinished, now that this process leaves it.
fn unfinished(app: &App, run: &OpenRun) -> Option<RunModel> {
    if !Unfinished::is_possible(run) {
        return None;
    }
    read_model(app, run).filter(|model| !Unfinished::of(model).is_empty())
}

/// The status says all that is known of a journal that can't be read.
fn read_model(app: &App, run: &OpenRun) -> Option<RunModel> {
    let journal = app.runner.view().ok()?;
    let mut records = journal.records_of(run.run);
    let view = RunView::begin(&records.next()?.ok()?)?;
    let mut model = RunModel::with_hints(view, app.runner.hints(run));
    for record in records {
        model.apply(&record.ok()?);
    }
    journal.reverted().apply_to_model(&mut model);
    model.is_driven = false;
    Some(model)
}

fn left_by(run: &OpenRun, unfinished: Option<&RunModel>, next: &[String]) -> Vec<String> {
    if let Some(model) = unfinished {
        return change::left_by(model);
    }
    // Prefer suggesting a run that finishes the rest; `windlass leftovers` lists the manual commands.
    let rest = Adviser::of_own(run).command(Suggestion::StartRest);
    let suggests_rest = rest.is_some_and(|rest| next.iter().any(|it| it.starts_with(&rest)));
    let lines = if suggests_rest { 1 } else { usize::MAX };
    let of_change = |held| change::not_reverted(held).into_iter().take(lines);
    run.held.values().flat_map(of_change).collect()
}

/// With its heading.
fn worse_than_before(app: &App, run: &OpenRun) -> Vec<String> {
    let found = read_model(app, run).map(|it| worse::lines(&it.worse.now, false));
    let mut lines: Vec<String> = found.iter().flatten().map(|it| format!("  {it}")).collect();
    if !lines.is_empty() {
        lines.insert(0, format!("{}:", worse::WORSE));
    }
    lines
}

/// When a run that waits for a window needs a worker again.
fn needed_before(app: &App, run: &OpenRun) -> Option<String> {
    if run.needs_input() {
        return None;
    }
    // The status above says all that is known of a journal that can't be read.
    let view = app.runner.view().ok()?.run(run.run).ok()?.view;
    RunSchedule::of(&view).needed_before(app.runner.clock_of_run(run).now())
}

fn worst(one: Exit, other: Exit) -> Exit {
    match (one, other) {
        (Exit::NeedsPerson, _) | (_, Exit::NeedsPerson) => Exit::NeedsPerson,
        (Exit::RunFailed, _) | (_, Exit::RunFailed) => Exit::RunFailed,
        (Exit::Done, Exit::Done) => Exit::Done,
    }
}

fn conclusion(app: &App, run: &OpenRun, ending: WatchEnd) -> (String, Vec<String>, Exit) {
    let id = run.run;
    let suggest = |wanted| Adviser::of_own(run).next(wanted);
    let took = format::duration(run.last_at.since(run.started_at));
    match RunStatus::of(run) {
        RunStatus::Completed => {
            let output = if let Some(RunEnd::Completed(output)) = &run.ended {
                work_done(output)
            } else {
                None
            };
            let output = output.map_or_default(|output| format!(": {output}"));
            (
                format!("run {id:#} completed after {took}{output}"),
                Vec::new(),
                LeftOutage::of(run).map_or(Exit::Done, |_| Exit::RunFailed),
            )
        }
        status @ (RunStatus::Failed | RunStatus::Cancelled) => {
            let error = match &run.ended {
                Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => error.clone(),
                Some(RunEnd::Completed(_)) | None => String::new(),
            };
            let (error, again) = split_continuation(&error);
            let again = again
                .filter(|_| !is_in_fleet(app, run))
                .map(|_| suggest(Suggestion::StartRest) + "    # finishes the paused pools");
            let error = local_time::local_times(&error);
            let error = if matches!(status, RunStatus::Cancelled) {
                after_cancelled(&error)
            } else {
                format!(": {error}")
            };
            let next = std::iter::once(suggest(Suggestion::History)).chain(again).collect();
            (format!("run {id:#} {status} after {took}{error}"), next, Exit::RunFailed)
        }
        RunStatus::Parked if run.is_overtaken() => {
            let seen = run.paused.as_ref().map_or("", |hold| &hold.reason);
            (
                format!("run {id:#} is held, since the cluster has moved on: {seen}"),
                vec![suggest(Suggestion::Resume) + "    # says what is left"],
                Exit::NeedsPerson,
            )
        }
        RunStatus::Parked => {
            let why = logbook::suspension_reason(run).unwrap_or_default();
            // The reason of a pause or a hold begins with that state.
            let state = if run.paused.is_some() { "" } else { "parked: " };
            (
                format!("run {id:#} is {state}{}", local_time::local_times(&why)),
                next_for_parked(app, run),
                Exit::NeedsPerson,
            )
        }
        RunStatus::Running | RunStatus::Waiting if ending == WatchEnd::Interrupted => {
            let read = app.runner.view().and_then(|journal| journal.run(id));
            let step = read
                .map_or_else(|_| list::step(run), |read| list::step_in(&read.view))
                .map_or_default(|step| format!(" at: {step}"));
            (
                format!("run {id:#} stopped{step}. Progress is saved"),
                vec![suggest(Suggestion::Resume)],
                Exit::NeedsPerson,
            )
        }
        RunStatus::Running | RunStatus::Waiting => awaiting_approval(run),
    }
}

fn next_for_parked(app: &App, run: &OpenRun) -> Vec<String> {
    let model = unreplayable::is_parked(run).then(|| read_model(app, run));
    match model.flatten() {
        Some(model) => unreplayable::options(&model).iter().map(RunOption::commented).collect(),
        None => vec![Adviser::of_own(run).next(Suggestion::Explain)],
    }
}

/// Its fleet continues such a run. If the journal can't tell, `--rest-of` says so itself.
fn is_in_fleet(app: &App, run: &OpenRun) -> bool {
    let read = app.runner.view().and_then(|journal| journal.run(run.run));
    read.is_ok_and(|read| fleet_of(&read.view.by).is_some())
}

fn awaiting_approval(run: &OpenRun) -> (String, Vec<String>, Exit) {
    let id = run.run;
    let adviser = Adviser::of_own(run);
    let gates: Vec<String> = run.open_gates().map(str::to_owned).collect();
    if RunKind::of(run) == RunKind::Fleet && gates.is_empty() {
        let next = [Suggestion::Explain, Suggestion::Resume].map(|wanted| adviser.next(wanted));
        let line = format!("run {id:#} is waiting for the runs of its clusters");
        return (line, next.into(), Exit::NeedsPerson);
    }
    if gates.is_empty() {
        let line = format!("run {id:#} stopped while it waited");
        return (line, vec![adviser.next(Suggestion::Explain)], Exit::NeedsPerson);
    }
    let approvals = run.open_gates().map(|gate| Suggestion::Approve { gate, digest: None });
    let wanted = approvals.chain([Suggestion::Resume]);
    let next = wanted.filter_map(|it| adviser.command(it)).collect();
    let line = if gates.iter().all(|gate| is_about_findings(gate)) {
        format!("run {id:#} is blocked until you fix or accept what the preflight has found")
    } else {
        format!("run {id:#} is waiting for approval at gate {}", gates.join(", "))
    };
    (line, next, Exit::NeedsPerson)
}
