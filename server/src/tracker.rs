//! The runs of the journal, kept current from the worker's updates. Secrets are redacted here, once
//! for all readers.

mod fleet;
mod freezes;
mod left;
mod load;
mod outage;
mod reverted;
mod scope;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::{Notify, broadcast, mpsc, oneshot};
use tokio::time::MissedTickBehavior;
use windlass_engine::control::text_digest;
use windlass_engine::journal::LockOwner;
use windlass_engine::secrets::scrub_json;
use windlass_engine::view::RunView;
use windlass_engine::{
    Clock, Event, OpenRun, Progress, Record, Registry, RunId, Timestamp, Update, WorkerHandle,
};
use windlass_history::report::interference::interference_in;
use windlass_history::report::list::{Item, ListEntry};
use windlass_history::report::logbook::{HistoryLine, Logbook, Tone};
use windlass_history::report::redact::RunRedactor;
use windlass_history::report::rows::run_log::node_lines;
use windlass_history::report::run_details::RunDetails;
use windlass_history::run::change::ChangeId;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::Need;
use windlass_history::run::note::Note;
use windlass_runner::{
    Failure, Runner, is_file_missing, no_such_run, offline_registry, retain_leftovers,
};

use crate::access::Caller;
use crate::drivers::RunDrivers;
use crate::files::ServedFiles;

pub(crate) use freezes::{SeenFreezes, freezable};

/// How many log lines of all runs are kept for the first screen.
const RECENT: usize = 10;

/// How many changes a slow listener may lag behind before it must read everything again.
const BACKLOG: usize = 1024;

/// How often the worker is asked which runs it can't drive.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// A worker that has been silent for this long is stuck, most likely on its disk.
const LONGEST_SILENCE: Duration = Duration::from_secs(30);

/// How many calls of [`Tracker::refresh`] may queue.
const REFRESHES: usize = 64;

/// Writes a line of the server's log.
pub type LogSink = Box<dyn Fn(&str) + Send + Sync>;

/// Shows only the runs that its caller may see.
#[derive(Clone)]
pub(crate) struct Tracker {
    shared: Arc<TrackerState>,
    caller: Arc<Caller>,
}

impl Deref for Tracker {
    type Target = TrackerState;

    fn deref(&self) -> &TrackerState {
        &self.shared
    }
}

pub(crate) struct TrackerState {
    runner: Runner,
    worker: WorkerHandle,
    pub(crate) drivers: RunDrivers,
    /// `None` if the server was given no maintenance files.
    pub(crate) files: Option<Arc<ServedFiles>>,
    registry: Registry,
    runs: Mutex<TrackedRuns>,
    has_ended_runs: AtomicBool,
    /// Held while they are read.
    reading_ended: tokio::sync::Mutex<()>,
    /// A page has shown the freezes of clusters without an open run.
    freezes_wanted: Notify,
    changes: broadcast::Sender<RunChange>,
    refreshes: mpsc::Sender<oneshot::Sender<()>>,
    log: LogSink,
}

/// What [`Tracker::follow`] reads.
pub(crate) struct TrackerInbox {
    updates: broadcast::Receiver<Update>,
    refreshes: mpsc::Receiver<oneshot::Sender<()>>,
}

#[derive(Default)]
struct TrackedRuns {
    open: BTreeMap<RunId, FollowedRun>,
    /// Their steps are read from the journal on demand.
    ended: BTreeMap<RunId, OpenRun>,
    /// Those of them that still matter, with their steps.
    left: BTreeMap<RunId, Arc<TrackedRun>>,
    /// By the cluster's id.
    freezes: BTreeMap<String, SeenFreezes>,
    recent: VecDeque<RecentLine>,
    /// When the worker last answered; `None` while the journal is first read.
    answered_at: Option<Instant>,
    /// Whether records are missing that etcd has not delivered yet.
    is_behind: bool,
}

struct FollowedRun {
    tracked: Arc<TrackedRun>,
    logbook: Logbook,
    redactor: RunRedactor,
    /// Whether a secret was found that earlier events may contain too.
    has_new_secret: bool,
}

/// A run with all its steps.
#[derive(Clone)]
pub(crate) struct TrackedRun {
    pub(crate) watched: RunModel,
    /// The kubeconfig context of its cluster, or else the cluster's id.
    pub(crate) cluster: String,
    /// `None` if workers leave it alone, as they do while the run is parked or paused.
    driver: Option<LockOwner>,
    /// The digest of each gate's text as it was recorded, before redaction.
    pub(crate) gate_digests: BTreeMap<String, String>,
    clock: Arc<dyn Clock>,
}

#[derive(Clone)]
pub(crate) struct RecentLine {
    pub(crate) run: RunId,
    pub(crate) cluster: String,
    pub(crate) at: Timestamp,
    pub(crate) tone: Tone,
    pub(crate) text: String,
}

/// A run has a new event, new progress, or a new obstacle.
#[derive(Clone, Debug)]
pub(crate) struct RunChange {
    pub(crate) run: RunId,
    /// The run's last event.
    pub(crate) seq: u64,
    /// The event, if that is what is new.
    pub(crate) record: Option<Arc<Record>>,
}

impl TrackedRun {
    pub(crate) fn state(&self) -> &OpenRun {
        &self.watched.view.state
    }

    /// Why the worker can't drive it although it could continue: the cluster is away, or taken.
    pub(crate) fn obstacle(&self) -> Option<&str> {
        self.watched.obstacle()
    }

    /// What a person is needed for now, if anything.
    pub(crate) fn need(&self) -> Option<Need> {
        self.watched.need_at(self.now())
    }

    #[cfg(test)]
    pub(crate) fn new(watched: RunModel, clock: Arc<dyn Clock>) -> Self {
        Self {
            watched,
            cluster: "east".to_owned(),
            driver: None,
            gate_digests: BTreeMap::new(),
            clock,
        }
    }

    /// The time on its cluster's clock, which is faster for a simulated one.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Seconds on that clock for each real one.
    pub(crate) fn speed(&self) -> f64 {
        self.clock.speed()
    }
}

impl Tracker {
    /// Reads the journal. [`follow`](Self::follow) keeps it current.
    pub(crate) async fn load(
        runner: Runner,
        worker: WorkerHandle,
        drivers: RunDrivers,
        files: Option<Arc<ServedFiles>>,
        log: LogSink,
    ) -> Result<(Self, TrackerInbox), Failure> {
        // Subscribe first, so that no event falls between the journal and the updates.
        let updates = worker.watch();
        let (sender, refreshes) = mpsc::channel(REFRESHES);
        let shared = TrackerState {
            runner,
            worker,
            drivers,
            files,
            registry: offline_registry(),
            runs: Mutex::default(),
            has_ended_runs: AtomicBool::new(false),
            reading_ended: tokio::sync::Mutex::default(),
            freezes_wanted: Notify::new(),
            changes: broadcast::Sender::new(BACKLOG),
            refreshes: sender,
            log,
        };
        let tracker =
            Self { shared: Arc::new(shared), caller: Arc::new(Caller::unlimited(String::new())) };
        tracker.catch_up()?;
        tracker.redact_again()?;
        tracker.drop_reverted().await;
        tracker.ask_for_progress().await;
        tracker.on_obstacles(&tracker.worker.undriven().await.unwrap_or_default());
        tracker.lock().answered_at = Some(Instant::now());
        Ok((tracker, TrackerInbox { updates, refreshes }))
    }

    /// Applies updates until the worker has stopped.
    pub(crate) async fn follow(&self, inbox: TrackerInbox) -> Result<(), Failure> {
        tokio::select! {
            followed = self.apply_updates(inbox) => followed,
            () = self.keep_looking_at_unfinished() => Ok(()),
            () = self.keep_looking_at_freezes() => Ok(()),
        }
    }

    async fn apply_updates(&self, mut inbox: TrackerInbox) -> Result<(), Failure> {
        let mut ticks = tokio::time::interval(ASK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut looks = tokio::time::interval(reverted::LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let waiting = tokio::select! {
                update = inbox.updates.recv() => match update {
                    Err(RecvError::Closed) => break,
                    update => {
                        self.on_update(update.ok()).await?;
                        continue;
                    }
                },
                _ = ticks.tick() => None,
                _ = looks.tick() => {
                    self.drop_reverted().await;
                    continue;
                }
                waiting = inbox.refreshes.recv() => waiting,
            };
            let Ok(undriven) = self.worker.undriven().await else {
                break;
            };
            for _ in 0..inbox.updates.len() {
                match inbox.updates.try_recv() {
                    Err(TryRecvError::Empty | TryRecvError::Closed) => break,
                    update => self.on_update(update.ok()).await?,
                }
            }
            self.read_what_is_missing()?;
            self.on_obstacles(&undriven);
            self.lock().answered_at = Some(Instant::now());
            if let Some(waiting) = waiting {
                // Its client may have hung up.
                let _ = waiting.send(());
            }
        }
        // The last events of a worker that stops are not announced. With etcd, others show them.
        if self.drivers.member.is_some() {
            return Ok(());
        }
        self.catch_up()
    }

    /// Returns once everything that the worker has recorded so far is applied, or it has stopped.
    pub(crate) async fn refresh(&self) {
        let (waiting, done) = oneshot::channel();
        if self.refreshes.send(waiting).await.is_ok() {
            // Dropped unanswered if the worker stops.
            let _ = done.await;
        }
    }

    pub(crate) fn is_worker_responsive(&self) -> bool {
        let answered_at = self.lock().answered_at;
        let has_answered = answered_at.is_some_and(|at| at.elapsed() < LONGEST_SILENCE);
        has_answered && !self.refreshes.is_closed() && self.drivers.outage().is_none()
    }

    pub(crate) fn log(&self, line: &str) {
        (self.log)(line);
    }

    pub(crate) fn runner(&self) -> &Runner {
        &self.runner
    }

    pub(crate) fn worker(&self) -> &WorkerHandle {
        &self.worker
    }

    /// A slow listener loses changes and delays nothing.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<RunChange> {
        self.changes.subscribe()
    }

    /// The open runs, oldest first.
    pub(crate) fn open(&self) -> Vec<Arc<TrackedRun>> {
        let runs = self.lock();
        let mut open: Vec<_> = runs.open.values().map(|run| run.tracked.clone()).collect();
        drop(runs);
        open.retain(|run| self.shows(run.state()));
        open
    }

    /// The ended runs, oldest first, without the temporary changes that a later run took over. See
    /// [`read_ended`](Self::read_ended).
    pub(crate) fn ended(&self) -> Vec<OpenRun> {
        let mut ended: Vec<_> = self.lock().ended.values().cloned().collect();
        ended.retain(|run| self.shows(run));
        ended
    }

    /// The last log lines of all runs, newest last.
    pub(crate) fn recent(&self) -> Vec<RecentLine> {
        let mut recent: Vec<_> = self.lock().recent.iter().cloned().collect();
        recent.retain(|line| self.shows_run(line.run));
        recent
    }

    /// A run whose steps are in memory: an open one, or an ended one that still matters.
    pub(crate) fn followed(&self, run: RunId) -> Option<Arc<TrackedRun>> {
        let runs = &mut *self.lock();
        match runs.open.get(&run) {
            Some(followed) => Some(followed.tracked.clone()),
            None => runs.left_run(run),
        }
    }

    /// A run from memory, or else from the journal.
    pub(crate) fn run(&self, run: RunId) -> Result<Arc<TrackedRun>, Failure> {
        self.refuse_hidden(run)?;
        if let Some(followed) = self.followed(run) {
            return Ok(followed);
        }
        let mut tracked = self.fold(run, &self.records(run)?)?;
        if let Some(known) = self.lock().ended.get(&run) {
            let state = &mut tracked.watched.view.state;
            retain_leftovers(state, |key| known.held.contains_key(key));
        }
        Ok(Arc::new(tracked))
    }

    /// A run's history, from the journal.
    pub(crate) fn records(&self, run: RunId) -> Result<Vec<Record>, Failure> {
        self.refuse_hidden(run)?;
        let runs = self.lock();
        let clean = runs.open.get(&run).filter(|run| !run.redactor.has_found);
        let clean_below = clean.map_or(0, |run| run.tracked.state().next_seq);
        drop(runs);
        self.drivers.refuse_if_away()?;
        self.read(run, clean_below)
    }

    /// The notes that a run has got after its end, without the secrets that its history gives away.
    pub(crate) fn notes_after_end(&self, run: RunId) -> Result<Vec<Note>, Failure> {
        self.refuse_hidden(run)?;
        self.drivers.refuse_if_away()?;
        let notes = self.runner.notes_after_end(run)?;
        if notes.is_empty() {
            return Ok(notes);
        }
        let records = self.runner.view()?.records_of(run);
        let mut records: Vec<Record> = records.collect::<Result<_, _>>()?;
        let length = records.len();
        records.extend(notes.into_iter().map(|Note { by, text, at }| Record {
            global: 0,
            run,
            seq: 0,
            at,
            event: windlass_engine::Event::NoteAdded { by, text },
        }));
        RunRedactor::default().history(&mut records);
        Ok(records[length..].iter().filter_map(Note::of).collect())
    }

    /// Skips the costly search for secrets if all records are below `clean_below`.
    fn read(&self, run: RunId, clean_below: u64) -> Result<Vec<Record>, Failure> {
        let records = self.runner.view()?.records_of(run);
        let mut records: Vec<Record> = records.collect::<Result<_, _>>()?;
        if records.last().is_some_and(|last| last.seq >= clean_below) {
            RunRedactor::default().history(&mut records);
        }
        Ok(records)
    }

    /// A run as `list` has it. `damage` is what this server has found in its history.
    pub(crate) fn item(&self, run: &OpenRun, damage: Option<&str>) -> Item {
        let followed = self.followed(run.run);
        let entry = ListEntry {
            run,
            model: followed.as_ref().map(|tracked| &tracked.watched),
            obstacle: damage.or_else(|| followed.as_ref()?.obstacle()),
            now: followed.as_ref().map_or(run.last_at, |it| it.now()),
        };
        entry.item(self.drivers.of(run).as_ref())
    }

    /// What `status` and `explain` are made from.
    pub(crate) fn details<'a>(&'a self, run: &'a TrackedRun) -> RunDetails<'a> {
        RunDetails {
            worker: run.driver.as_ref(),
            fleet: self.fleet_outlook(run),
            other_alarms: self.other_alarms(run.state()),
            last_look: match run.watched.watch.stage {
                Some(_) => self.runner.last_look(run.state()),
                None => None,
            },
            is_missing: is_file_missing,
            ..RunDetails::new(&run.watched, &self.registry, run.now())
        }
    }

    /// `None` stands for updates that were lost.
    async fn on_update(&self, update: Option<Update>) -> Result<(), Failure> {
        match update {
            Some(Update::Recorded(record)) => {
                if !self.on_record(record) {
                    self.fall_behind()?;
                }
            }
            Some(Update::Progress(progress)) => self.on_progress(progress),
            Some(Update::Status { run, mut text }) => self.change(run, |tracked, redactor| {
                redactor.text(&mut text);
                tracked.watched.status = Some(text);
            }),
            None => {
                self.fall_behind()?;
                self.ask_for_progress().await;
            }
        }
        Ok(())
    }

    /// Folds each run with a new secret again, as far as it has been announced.
    fn redact_again(&self) -> Result<(), Failure> {
        let is_due = |(run, followed): (&RunId, &FollowedRun)| {
            let next_seq = followed.tracked.state().next_seq;
            followed.has_new_secret.then_some((*run, next_seq))
        };
        let due: Vec<_> = self.lock().open.iter().filter_map(is_due).collect();
        for (run, next_seq) in due {
            let Some(TrackedRun { watched, .. }) = self.refold(run, next_seq)? else {
                continue;
            };
            let TrackedRuns { open, recent, .. } = &mut *self.lock();
            let Some(followed) = open.get_mut(&run) else {
                continue;
            };
            let tracked = Arc::make_mut(&mut followed.tracked);
            tracked.watched.view = watched.view;
            tracked.watched.planned = watched.planned;
            tracked.watched.fleet = watched.fleet;
            for line in recent.iter_mut().filter(|line| line.run == run) {
                followed.redactor.text(&mut line.text);
            }
            followed.has_new_secret = false;
        }
        Ok(())
    }

    fn fold(&self, run: RunId, records: &[Record]) -> Result<TrackedRun, Failure> {
        let first = records.first().and_then(|first| self.begin(first));
        let mut tracked = first.ok_or_else(|| no_such_run(&format!("{run:#}")))?;
        for record in records {
            tracked.apply(record);
        }
        Ok(tracked)
    }

    fn begin(&self, first: &Record) -> Option<TrackedRun> {
        let mut view = RunView::begin(first)?;
        self.runner.add_names([&mut view.state]);
        let hints = self.runner.hints(&view.state);
        let mut tracked = TrackedRun {
            cluster: self.runner.run_label(&view.state),
            clock: self.runner.clock_of_run(&view.state),
            driver: self.drivers.of(&view.state),
            gate_digests: BTreeMap::new(),
            watched: RunModel::with_hints(view, hints),
        };
        tracked.watched.is_driven = tracked.driver.is_some();
        Some(tracked)
    }

    /// Ignores a record that is known already. Returns `false` if earlier ones are missing.
    fn on_record(&self, raw: Arc<Record>) -> bool {
        let run = raw.run;
        let runs = &mut *self.lock();
        let expected = runs.open.get(&run).map_or(1, |run| run.tracked.state().next_seq);
        if runs.ended.contains_key(&run) || raw.seq < expected {
            return true;
        }
        if raw.seq > expected {
            return false;
        }
        let Some((mut followed, record)) = self.advance(runs.open.remove(&run), raw) else {
            return true;
        };
        if record.seq == 1 {
            let watched = &mut Arc::make_mut(&mut followed.tracked).watched;
            watched.learn_from_fleet(|fleet| Some(&runs.open.get(&fleet)?.tracked.watched));
        }
        if runs.answered_at.is_some() {
            for line in node_lines(&followed.tracked.watched) {
                self.log(&format!("{}: run {run:#}: {line}", followed.tracked.cluster));
            }
        }
        if let Some(HistoryLine { tone, text, .. }) = followed.logbook.line(&record) {
            let cluster = followed.tracked.cluster.clone();
            if runs.answered_at.is_some() && is_notable(&record.event, tone) {
                let headline = text.lines().next().unwrap_or_default();
                self.log(&format!("{cluster}: run {run:#}: {headline}"));
            }
            let at = record.at;
            runs.recent.push_back(RecentLine { run, cluster, at, tone, text });
            runs.recent.drain(..runs.recent.len().saturating_sub(RECENT));
        }
        if let Event::ChangeHeld { key, .. } = &record.event {
            let taken = ChangeId::of(followed.tracked.state(), key);
            for earlier in runs.ended.values_mut() {
                if earlier.held.contains_key(key) && ChangeId::of(earlier, key) == taken {
                    retain_leftovers(earlier, |left| left != key);
                }
            }
        }
        if followed.tracked.state().ended.is_some() {
            runs.ended.insert(run, followed.tracked.state().clone());
            if left::still_matters(followed.tracked.state()) {
                runs.left.insert(run, followed.tracked);
            }
        } else {
            runs.open.insert(run, followed);
        }
        self.announce(run, record.seq, Some(record));
        true
    }

    /// Redacts a run's next record and applies it.
    fn advance(
        &self,
        known: Option<FollowedRun>,
        raw: Arc<Record>,
    ) -> Option<(FollowedRun, Arc<Record>)> {
        let Some(mut followed) = known else {
            let mut redactor = RunRedactor::default();
            let redacted = redactor.record(&raw);
            let has_new_secret = redacted.is_some();
            let record = redacted.map_or(raw, Arc::new);
            let tracked = Arc::new(self.begin(&record)?);
            let name = windlass_history::run::labels::cluster(tracked.state()).map(str::to_owned);
            let followed = FollowedRun {
                tracked,
                logbook: Logbook::plain().with_files(is_file_missing).on_cluster(name),
                redactor,
                has_new_secret,
            };
            return Some((followed, record));
        };
        let tracked = Arc::make_mut(&mut followed.tracked);
        if let Event::GateOpened { gate, text, .. } = &raw.event {
            tracked.gate_digests.insert(gate.clone(), text_digest(text));
        }
        let redacted = followed.redactor.record(&raw);
        followed.has_new_secret |= redacted.is_some();
        let record = redacted.map_or(raw, Arc::new);
        tracked.apply(&record);
        Some((followed, record))
    }

    fn on_progress(&self, mut progress: Progress) {
        self.change(progress.run, |tracked, redactor| {
            redactor.text(&mut progress.text);
            progress.details = progress.details.map(scrub_json);
            tracked.watched.on_progress(&progress);
        });
    }

    async fn ask_for_progress(&self) {
        // The next tick notices a worker that has stopped.
        for progress in self.worker.progress().await.unwrap_or_default() {
            self.on_progress(progress);
        }
    }

    fn on_obstacles(&self, undriven: &BTreeMap<RunId, Option<String>>) {
        for (run, followed) in &mut self.lock().open {
            let mut obstacle = undriven.get(run).cloned().flatten();
            if let Some(text) = &mut obstacle {
                followed.redactor.text(text);
            }
            let known = &followed.tracked;
            let driver = self.drivers.of(known.state());
            let driver = driver.filter(|_| undriven.get(run) != Some(&None));
            let is_full = self.runner.is_replica_full(known.state());
            if obstacle.as_deref() != known.obstacle()
                || driver != known.driver
                || is_full != known.watched.is_replica_full
            {
                let tracked = Arc::make_mut(&mut followed.tracked);
                // The obstacle may have been that the cluster's context was unknown.
                tracked.cluster = self.runner.run_label(tracked.state());
                tracked.clock = self.runner.clock_of_run(tracked.state());
                tracked.watched.on_obstacle(obstacle, tracked.clock.now());
                tracked.watched.is_driven = driver.is_some();
                tracked.watched.is_replica_full = is_full;
                tracked.driver = driver;
                self.announce(*run, followed.tracked.state().next_seq - 1, None);
            }
        }
    }

    fn change(&self, run: RunId, change: impl FnOnce(&mut TrackedRun, &mut RunRedactor)) {
        if let Some(followed) = self.lock().open.get_mut(&run) {
            change(Arc::make_mut(&mut followed.tracked), &mut followed.redactor);
            self.announce(run, followed.tracked.state().next_seq - 1, None);
        }
    }

    fn announce(&self, run: RunId, seq: u64, record: Option<Arc<Record>>) {
        // Having no listener is fine.
        let _ = self.changes.send(RunChange { run, seq, record });
    }

    fn lock(&self) -> MutexGuard<'_, TrackedRuns> {
        // Only `follow` writes, and its panic ends the server.
        self.runs.lock()
    }
}

/// What people did, what needs them, what others undid, and how runs end.
fn is_notable(event: &Event, tone: Tone) -> bool {
    tone == Tone::Person
        || interference_in(event).is_some()
        || event.ends_run()
        || matches!(event, Event::RunParked { .. })
}
