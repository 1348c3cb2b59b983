//! Driving runs in this process: the worker, its socket, and the view of both.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_engine::control::{Request, What, text_digest};
use windlass_engine::journal::{DiskJournal, Journal, RecoveryNote};
use windlass_engine::remote::Listener;
use windlass_engine::view::RunStatus;
use windlass_engine::{
    Clock, Event, OpenRun, Registry, RunEnd, RunId, Scrutiny, Until, Update, Worker, WorkerHandle, WorkerOptions, WorkerReport,
};

use crate::app::App;
use crate::books::{Books, worker_of};
use crate::failure::{Exit, Failure, Kind, Outcome};
use crate::live::{Ending, Feed, Stage, Teller, watch_remote};
use crate::mirror::Mirror;
use crate::notify::Notifier;
use crate::ownership::{self, Ownership};
use crate::render::result::{follow_up, result, way_on};
use crate::render::{change, logbook};
use crate::ui::Ui;
use crate::{tell, words};

/// What is driven, and with what.
pub(crate) struct Drive<'a> {
    pub(crate) app: &'a App,
    pub(crate) dir: PathBuf,
    pub(crate) journal: DiskJournal,
    pub(crate) registry: Registry,
    pub(crate) clock: Arc<dyn Clock>,
    /// The cluster that the worker works on.
    pub(crate) cluster: String,
    /// Only this run; all open runs of the cluster if absent.
    pub(crate) only: Option<RunId>,
    /// Not these: another journal goes on with them.
    pub(crate) leave: BTreeSet<RunId>,
    /// The hold on that cluster; a simulated one needs none.
    pub(crate) ownership: Option<Ownership>,
    /// Whether time jumps from event to event.
    pub(crate) jumping: bool,
    /// Whether every gate is approved after a while, as if a patient person sat there.
    pub(crate) stand_in: bool,
    /// The second place for the records.
    pub(crate) mirror: Option<Mirror>,
}

/// What became of it.
pub(crate) struct Driven {
    pub(crate) ending: Ending,
    pub(crate) report: WorkerReport,
}

impl Driven {
    /// Says how one run stands; those that others handed over are theirs to ask about.
    pub(crate) fn conclude_one(&self, app: &App, run: RunId) -> Exit {
        let ours: Vec<OpenRun> = self.report.runs.iter().filter(|one| one.run == run).cloned().collect();
        conclude(app, &ours, self.ending)
    }
}

impl Drive<'_> {
    /// Drives until every run has ended, is parked, or waits for a person who is not here.
    pub(crate) async fn run(self) -> Result<Driven, Failure> {
        say_recovery(&self.app.ui, &self.journal);
        let listener = Listener::bind(&self.dir).map_err(|e| Failure::io("opening the socket in", &self.dir, &e))?;
        let until = if self.app.ui.asks || self.stand_in { Until::Ended } else { Until::Settled };
        let options = WorkerOptions {
            build: env!("CARGO_PKG_VERSION").to_owned(),
            host: tell::host(),
            until,
            cluster: Some(self.cluster.clone()),
            only: self.only,
            leave: self.leave,
            epoch: self.ownership.as_ref().map(Ownership::epoch),
            scrutiny: Scrutiny::default(),
            barrier: self.mirror.as_ref().and_then(Mirror::barrier),
            hook: None,
        };
        let mut stage = Stage::new(&self.app.ui, &self.dir, self.clock.clone(), self.only);
        if self.jumping {
            stage = stage.jumping();
        }
        // A rehearsal owns no cluster, and calls nobody.
        if self.ownership.is_some() {
            stage = stage.notifying(Notifier::driving(self.app, &self.dir));
        }
        let worker = Worker::new(Box::new(self.journal), self.registry, self.clock.clone(), options);
        let handle = worker.handle();
        if self.stand_in {
            tokio::spawn(approve_all(handle.clone(), self.clock));
        }
        let stopping = self.ownership.as_ref().map(|held| tokio::spawn(held.stop_when_lost(handle.clone())));
        let feed = Feed::Local(handle.watch());
        let serving = tokio::spawn(listener.serve(handle.clone(), Some(self.cluster)));
        let mut working = tokio::spawn(worker.run());
        let watched = stage.watch(feed, &Teller::Local(handle), Some(&mut working)).await;
        serving.abort();
        let (ending, report) = match watched? {
            (ending, Some(report)) => (ending, report),
            (ending, None) => (ending, working.await.map_err(|e| broke_down(&e))?),
        };
        if let Some(mirror) = self.mirror {
            mirror.finish(self.app).await;
        }
        if let Some(stopping) = stopping {
            stopping.abort();
        }
        let lost = match self.ownership {
            Some(held) => held.release(&self.app.ui).await,
            None => None,
        };
        stage.notified().await;
        let report = report.map_err(|windlass_engine::WorkerError::Journal(error)| error)?;
        match lost {
            // Whoever came after the last step of all took nothing away.
            Some(lost) if report.runs.iter().any(|run| run.ended.is_none()) => Err(ownership::ousted(&lost)),
            Some(_) | None => Ok(Driven { ending, report }),
        }
    }
}

/// How long the person of a rehearsal takes to do what a gate asks for.
const DECIDING: Duration = Duration::from_secs(15 * 60);

/// Approves every gate that opens, after a while.
async fn approve_all(handle: WorkerHandle, clock: Arc<dyn Clock>) {
    let mut updates = handle.watch();
    while let Ok(update) = updates.recv().await {
        let Update::Recorded(record) = update else { continue };
        let (run, by) = (record.run, "rehearsal".to_owned());
        if let Event::GateOpened { gate, text, .. } = &record.event {
            clock.sleep_until(record.at.plus(DECIDING)).await;
            let what = What::Approve { gate: gate.clone(), in_advance: false, seen: Some(text_digest(text)), plan: None };
            // One that was approved in advance is open no longer.
            let _ = handle.tell(Request { run, by, reason: Some("approved by the rehearsal".to_owned()), what }).await;
        }
    }
}

/// What to say when the worker's task itself ended badly.
pub(crate) fn broke_down(error: &tokio::task::JoinError) -> Failure {
    let next = "`windlass resume`; no progress was lost. This is a bug in windlass, please report it";
    Failure::new(Kind::Failed, format!("the worker crashed: {error}"), next)
}

/// Follows a run that the worker of another process drives.
pub(crate) async fn follow(app: &App, dir: &Path, run: RunId) -> Outcome {
    let (ending, run) = watch_remote(app, dir, run).await?;
    Ok(conclude_watched(app, dir, run, ending).await)
}

/// Says how a run stands that another process drives. To stop watching stops nothing.
async fn conclude_watched(app: &App, dir: &Path, run: Option<OpenRun>, ending: Ending) -> Exit {
    let Some(run) = run else { return Exit::NeedsPerson };
    if ending == Ending::Interrupted && run.ended.is_none() && worker_of(dir).await.is_some() {
        app.ui.talk(&format!("run {:#} continues in its worker", run.run));
        app.ui.talk(&format!("next: windlass status --watch {:#}", run.run));
        return Exit::NeedsPerson;
    }
    conclude(app, &[run], ending)
}

/// Shows a run live while another process drives it; `false` if none does, or if it has ended.
pub(crate) async fn watch(app: &App, run: &str) -> Result<bool, Failure> {
    let books = Books::open(&app.journal()?)?;
    let run = books.resolve(run)?;
    if books.worker().await.is_none() || books.run(run)?.view.state.ended.is_some() {
        return Ok(false);
    }
    follow(app, &books.dir, run).await.map(|_| true)
}

/// Says what opening the journal had to repair.
fn say_recovery(ui: &Ui, journal: &DiskJournal) {
    for note in journal.recovery() {
        match note {
            RecoveryNote::TailCut { segment, bytes, last_good } => ui.talk(&format!(
                "journal: removed an incomplete last write from {} ({bytes} bytes after record {last_good}); no progress was lost",
                segment.display()
            )),
            // A new journal has no store yet; that is no news.
            RecoveryNote::StoreRebuilt { .. } if journal.incarnation() == 1 => {}
            RecoveryNote::StoreRebuilt { reason, records, moved_to } => {
                let moved = moved_to.as_ref().map(|path| format!("; the old one was moved to {}", path.display())).unwrap_or_default();
                ui.talk(&format!("journal: rebuilt the index of {records} records: {reason}{moved}"));
            }
            RecoveryNote::StoreLost { reason } => {
                ui.talk(&format!("journal: the index can't be used, reading runs takes longer: {reason}"));
            }
            RecoveryNote::StoreCaughtUp { records } => {
                tracing::debug!(records, "added the last records, which the store lacked");
            }
        }
    }
}

/// Says how the runs stand and what to type next; the exit code is that of the worst.
pub(crate) fn conclude(app: &App, runs: &[OpenRun], ending: Ending) -> Exit {
    let mut exit = Exit::Done;
    for run in runs {
        let (line, next, one) = conclusion(run, ending);
        app.ui.prose(&line);
        for held in run.held.iter().filter(|_| run.ended.is_some()) {
            // Where a run can finish what is left, that is the advice; `windlass leftovers` has the commands for doing it by hand.
            let lines = if next.iter().any(|command| command.starts_with("windlass start")) { 1 } else { usize::MAX };
            for line in change::not_reverted(held.1).iter().take(lines) {
                app.ui.insist(line);
            }
        }
        for line in follow_up(run) {
            app.ui.insist(&line);
        }
        for command in next {
            app.ui.insist(&format!("next: {command}"));
        }
        exit = worst(exit, one);
    }
    exit
}

fn worst(one: Exit, other: Exit) -> Exit {
    match (one, other) {
        (Exit::NeedsPerson, _) | (_, Exit::NeedsPerson) => Exit::NeedsPerson,
        (Exit::RunFailed, _) | (_, Exit::RunFailed) => Exit::RunFailed,
        (Exit::Done, Exit::Done) => Exit::Done,
    }
}

fn conclusion(run: &OpenRun, ending: Ending) -> (String, Vec<String>, Exit) {
    let id = run.run;
    let took = words::duration(run.last_at.since(run.started_at));
    match RunStatus::of(run) {
        RunStatus::Completed => {
            let output = if let Some(RunEnd::Completed(output)) = &run.ended { result(output) } else { None };
            let output = output.map(|output| format!(": {output}")).unwrap_or_default();
            (format!("run {id:#} completed after {took}{output}"), Vec::new(), Exit::Done)
        }
        status @ (RunStatus::Failed | RunStatus::Cancelled) => {
            let error = match &run.ended {
                Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => error.clone(),
                Some(RunEnd::Completed(_)) | None => String::new(),
            };
            let (error, again) = way_on(&error);
            let again = again.map(|command| format!("{command}    # finishes the paused pools"));
            let error = if error == status.as_str() { String::new() } else { format!(": {}", words::local_times(&error)) };
            let next = std::iter::once(format!("windlass history {id:#}")).chain(again).collect();
            (format!("run {id:#} {status} after {took}{error}"), next, Exit::RunFailed)
        }
        RunStatus::Parked => {
            let why = logbook::standstill(run).unwrap_or_default();
            (
                format!("run {id:#} is parked: {}", words::local_times(&why)),
                vec![format!("windlass explain {id:#}")],
                Exit::NeedsPerson,
            )
        }
        RunStatus::Running | RunStatus::Waiting if ending == Ending::Interrupted => {
            let step = crate::render::list::step(run).map(|step| format!(" at: {step}")).unwrap_or_default();
            (format!("run {id:#} stopped{step}. Progress is saved"), vec![format!("windlass resume {id:#}")], Exit::NeedsPerson)
        }
        RunStatus::Running | RunStatus::Waiting => {
            let gates: Vec<String> = run.open_gates().map(str::to_owned).collect();
            let mut next: Vec<String> =
                gates.iter().map(quote).map(|gate| format!("windlass approve {id:#} {gate} --reason '…'")).collect();
            next.push(format!("windlass resume {id:#}"));
            (format!("run {id:#} is waiting for approval at gate {}", gates.join(", ")), next, Exit::NeedsPerson)
        }
    }
}
