//! The runs of the journal, kept current from the worker's updates.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunView;
use windlass_engine::{
    Clock, OpenRun, Progress, Record, Registry, RunId, Timestamp, Update, WorkerHandle,
};
use windlass_runner::report::logbook::{Logbook, Tone};
use windlass_runner::report::run_details::RunDetails;
use windlass_runner::report::watched::WatchedRun;
use windlass_runner::{Failure, Runner, no_such_run, offline_registry};

/// How many log lines of all runs are kept for the first screen.
const RECENT: usize = 10;

/// How many changes a slow listener may lag behind before it must read everything again.
const BACKLOG: usize = 1024;

/// How often the worker is asked which runs it can't drive.
const ASK_EVERY: Duration = Duration::from_secs(1);

pub(crate) struct Tracker {
    runner: Runner,
    worker: WorkerHandle,
    owner: LockOwner,
    registry: Registry,
    runs: Mutex<TrackedRuns>,
    changes: broadcast::Sender<RunChange>,
}

#[derive(Default)]
struct TrackedRuns {
    open: BTreeMap<RunId, (Arc<TrackedRun>, Logbook)>,
    /// Their steps are read from the journal on demand.
    ended: BTreeMap<RunId, OpenRun>,
    recent: VecDeque<RecentLine>,
}

/// A run with all its steps.
#[derive(Clone)]
pub(crate) struct TrackedRun {
    pub(crate) watched: WatchedRun,
    /// The kubeconfig context of its cluster, or else the cluster's id.
    pub(crate) cluster: String,
    /// Why the worker can't drive it although it could continue: the cluster is away, or taken.
    pub(crate) obstacle: Option<String>,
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

    /// The time on its cluster's clock, which is faster for a simulated one.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }
}

impl Tracker {
    /// Reads the journal. Subscribe to the worker first, and pass that to [`follow`](Self::follow).
    pub(crate) fn load(
        runner: Runner,
        worker: WorkerHandle,
        owner: LockOwner,
    ) -> Result<Self, Failure> {
        let tracker = Self {
            runner,
            worker,
            owner,
            registry: offline_registry(),
            runs: Mutex::default(),
            changes: broadcast::Sender::new(BACKLOG),
        };
        tracker.catch_up()?;
        Ok(tracker)
    }

    /// Applies updates until the worker has stopped.
    pub(crate) async fn follow(
        &self,
        mut updates: broadcast::Receiver<Update>,
    ) -> Result<(), Failure> {
        let mut ticks = tokio::time::interval(ASK_EVERY);
        loop {
            tokio::select! {
                biased;
                update = updates.recv() => match update {
                    Ok(Update::Recorded(record)) => self.on_record(record),
                    Ok(Update::Progress(progress)) => self.on_progress(&progress),
                    Ok(Update::Status { run, text }) => {
                        self.change(run, |tracked| tracked.watched.status = Some(text));
                    }
                    Err(RecvError::Lagged(_)) => self.catch_up()?,
                    Err(RecvError::Closed) => return Ok(()),
                },
                _ = ticks.tick() => if !self.ask_for_obstacles().await {
                    // The last events of a worker that stops are not announced.
                    return self.catch_up();
                },
            }
        }
    }

    pub(crate) fn runner(&self) -> &Runner {
        &self.runner
    }

    pub(crate) fn worker(&self) -> &WorkerHandle {
        &self.worker
    }

    /// A slow listener loses changes and delays nobody.
    pub(crate) fn subscribe(&self) -> broadcast::Receiver<RunChange> {
        self.changes.subscribe()
    }

    /// The open runs, oldest first.
    pub(crate) fn open(&self) -> Vec<Arc<TrackedRun>> {
        let runs = self.lock();
        runs.open.values().map(|(run, _)| run.clone()).collect()
    }

    /// The ended runs, oldest first.
    pub(crate) fn ended(&self) -> Vec<OpenRun> {
        self.lock().ended.values().cloned().collect()
    }

    /// The last log lines of all runs, newest last.
    pub(crate) fn recent(&self) -> Vec<RecentLine> {
        self.lock().recent.iter().cloned().collect()
    }

    /// An open run from memory, or an ended one from the journal.
    pub(crate) fn run(&self, run: RunId) -> Result<Arc<TrackedRun>, Failure> {
        if let Some((tracked, _)) = self.lock().open.get(&run) {
            return Ok(tracked.clone());
        }
        let records = self.records(run)?;
        let mut tracked = records
            .first()
            .and_then(|first| self.begin(first))
            .ok_or_else(|| no_such_run(&format!("{run:#}")))?;
        for record in &records {
            tracked.watched.apply(record);
        }
        Ok(Arc::new(tracked))
    }

    /// A run's history, from the journal.
    pub(crate) fn records(&self, run: RunId) -> Result<Vec<Record>, Failure> {
        let records = self.runner.view()?.records_of(run);
        Ok(records.collect::<Result<_, _>>()?)
    }

    /// What `status` and `explain` are made from.
    pub(crate) fn details<'a>(&'a self, run: &'a TrackedRun) -> RunDetails<'a> {
        RunDetails {
            view: &run.watched.view,
            worker: Some(&self.owner),
            obstacle: run.obstacle.as_deref(),
            progress: &run.watched.progress,
            planned: &run.watched.planned,
            registry: &self.registry,
            replica: None,
            now: run.now(),
        }
    }

    fn catch_up(&self) -> Result<(), Failure> {
        for record in self.runner.view()?.records() {
            self.on_record(Arc::new(record?));
        }
        Ok(())
    }

    fn begin(&self, first: &Record) -> Option<TrackedRun> {
        let view = RunView::begin(first)?;
        let cluster = view.state.cluster.as_deref();
        Some(TrackedRun {
            cluster: self.runner.cluster_label(cluster),
            clock: self.runner.clock_of(cluster),
            obstacle: None,
            watched: WatchedRun::new(view),
        })
    }

    /// Ignores a record that is known already.
    fn on_record(&self, record: Arc<Record>) {
        let run = record.run;
        let mut runs = self.lock();
        let TrackedRuns {
            open,
            ended,
            recent,
        } = &mut *runs;
        let is_first = !open.contains_key(&run) && !ended.contains_key(&run);
        if is_first && let Some(tracked) = self.begin(&record) {
            open.insert(run, (Arc::new(tracked), Logbook::plain()));
        }
        let Some((tracked, logbook)) = open.get_mut(&run) else {
            return;
        };
        if !is_first && !Arc::make_mut(tracked).watched.apply(&record) {
            return;
        }
        if let Some((tone, text)) = logbook.describe(&record) {
            let cluster = tracked.cluster.clone();
            recent.push_back(RecentLine {
                run,
                cluster,
                at: record.at,
                tone,
                text,
            });
            recent.drain(..recent.len().saturating_sub(RECENT));
        }
        if tracked.state().ended.is_some() {
            ended.insert(run, tracked.state().clone());
            open.remove(&run);
        }
        self.announce(run, record.seq, Some(record));
    }

    fn on_progress(&self, progress: &Progress) {
        self.change(progress.run, |tracked| {
            tracked.watched.on_progress(progress)
        });
    }

    /// Returns `false` if the worker has stopped.
    async fn ask_for_obstacles(&self) -> bool {
        let Ok(undriven) = self.worker.undriven().await else {
            return false;
        };
        for tracked in self.open() {
            let run = tracked.state().run;
            let obstacle = undriven.get(&run).cloned().flatten();
            if obstacle != tracked.obstacle {
                self.change(run, |tracked| tracked.obstacle = obstacle);
            }
        }
        true
    }

    fn change(&self, run: RunId, change: impl FnOnce(&mut TrackedRun)) {
        if let Some((tracked, _)) = self.lock().open.get_mut(&run) {
            change(Arc::make_mut(tracked));
            self.announce(run, tracked.state().next_seq - 1, None);
        }
    }

    fn announce(&self, run: RunId, seq: u64, record: Option<Arc<Record>>) {
        // Having no listener is fine.
        let _ = self.changes.send(RunChange { run, seq, record });
    }

    fn lock(&self) -> MutexGuard<'_, TrackedRuns> {
        // A run is replaced whole or not at all.
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
