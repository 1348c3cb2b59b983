//! Feeds a runner's notifier as the live view does, but without waking up every second.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use windlass_engine::view::RunView;
use windlass_engine::{Record, RunId, Timestamp, Update, WorkerHandle};
use windlass_history::run::model::RunModel;
use windlass_runner::JournalView;
use windlass_server::notify::{CallPolicy, CommandNotifier, NotifyEvent};

use super::machine::Machine;

const TICK: Duration = Duration::from_secs(120);

/// It does nothing unless its machine notifies.
pub(super) struct Pager {
    machine: Arc<Machine>,
    worker: WorkerHandle,
    runs: BTreeMap<RunId, RunModel>,
    notifier: CommandNotifier,
}

impl Pager {
    pub(super) fn new(machine: &Arc<Machine>, worker: &WorkerHandle) -> Self {
        Self {
            machine: machine.clone(),
            worker: worker.clone(),
            runs: BTreeMap::new(),
            notifier: CommandNotifier::new(None, CallPolicy::default(), Some(&machine.journal())),
        }
    }

    pub(super) async fn run(&mut self) -> Infallible {
        if self.machine.state().notifies {
            self.follow().await;
        }
        std::future::pending().await
    }

    async fn follow(&mut self) {
        let mut updates = self.worker.watch();
        let mut ticks = tokio::time::interval(TICK);
        self.catch_up();
        loop {
            tokio::select! {
                biased;
                update = updates.recv() => match update {
                    Ok(update) => self.apply(update),
                    Err(_) => return,
                },
                _ = ticks.tick() => self.ask_for_obstacles().await,
            }
            self.notify();
        }
    }

    /// Reads the records from before the runner's start, or from its shutdown.
    fn catch_up(&mut self) {
        if !self.machine.state().notifies {
            return;
        }
        let journal = JournalView::open(&self.machine.journal()).unwrap();
        for record in journal.records() {
            self.record(&record.unwrap());
        }
        self.notify();
    }

    /// Sends what is held for later, as a runner does that exits.
    pub(super) fn leave(&mut self) {
        self.catch_up();
        self.send(CommandNotifier::poll_last);
    }

    fn apply(&mut self, update: Update) {
        match update {
            Update::Recorded(record) => self.record(&record),
            Update::Progress(progress) => {
                if let Some(model) = self.runs.get_mut(&progress.run) {
                    model.on_progress(&progress);
                }
            }
            Update::Status { run, text } => {
                if let Some(model) = self.runs.get_mut(&run) {
                    model.status = Some(text);
                }
            }
        }
    }

    fn record(&mut self, record: &Record) {
        if let Some(model) = self.runs.get_mut(&record.run) {
            model.apply(record);
        } else if let Some(view) = RunView::begin(record) {
            self.runs.insert(record.run, RunModel::new(view));
        }
    }

    async fn ask_for_obstacles(&mut self) {
        let Ok(mut undriven) = self.worker.undriven().await else {
            return;
        };
        for (run, model) in &mut self.runs {
            model.on_obstacle(undriven.remove(run).flatten(), self.machine.clock().now());
        }
    }

    fn notify(&mut self) {
        self.send(CommandNotifier::poll);
    }

    fn send(
        &mut self,
        poll: impl Fn(&mut CommandNotifier, &RunModel, Timestamp) -> Vec<(NotifyEvent, String)>,
    ) {
        let now = self.machine.clock().now();
        for model in self.runs.values() {
            for (event, text) in poll(&mut self.notifier, model, now) {
                let line = format!("{}: {text}", event.as_str());
                self.machine.notifications.lock().push((now, line));
            }
        }
    }
}
