//! Feeds the notifier: with the runs that the view shows, and with the others that its process
//! drives, such as the clusters of a fleet.

use std::collections::BTreeMap;

use windlass_engine::view::RunView;
use windlass_engine::{RunId, Timestamp, Update};
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::{fleet_of, is_fleet_child};
use windlass_runner::Runner;

use super::LiveView;
use crate::live::notify::Notifier;
use crate::live::signals::ProcessSignal;

impl LiveView<'_> {
    pub(super) fn notify(&mut self) {
        self.notify_each(|_| true, Notifier::poll);
        self.beside.retain(|_, run| run.view.state.ended.is_none());
    }

    /// Notifies about the runs that the worker of this process has left although they could go on.
    pub(crate) fn notify_stop(&mut self, is_left: impl Fn(RunId) -> bool) {
        if !self.is_attended() {
            self.notify_each(is_left, Notifier::stopped);
            self.notify_last();
        }
    }

    /// Makes the calls that are held for later, since this process is about to exit.
    pub(crate) fn notify_last(&mut self) {
        if !self.is_attended() {
            self.notify_each(|_| true, Notifier::left);
        }
    }

    /// Whoever has pressed Ctrl-C is at the terminal.
    fn is_attended(&self) -> bool {
        self.stopped_by == Some(ProcessSignal::Interrupt)
    }

    fn notify_each(
        &mut self,
        is_wanted: impl Fn(RunId) -> bool,
        poll: impl Fn(&mut Notifier, &RunModel, Timestamp) -> Vec<String>,
    ) {
        let Some(notifier) = &mut self.notifier else {
            return;
        };
        let now = self.clock.now();
        let is_shared = self.runner.is_some_and(Runner::is_shared);
        let mut lines = Vec::new();
        for (run, model) in self.boards.iter().chain(&self.beside) {
            // In a shared journal another runner may have a fleet's cluster, and calls for it.
            let last_runner = model.view.resumes.last().map(|it| it.pid);
            let is_elsewhere = is_shared
                && self.beside.contains_key(run)
                && last_runner.is_some_and(|pid| pid != std::process::id());
            if is_wanted(*run) && !is_elsewhere {
                lines.extend(poll(notifier, model, now));
            }
        }
        for line in lines {
            self.print(&line);
        }
    }

    /// Takes in an update of a run beside the focus. The worker reports only those that it drives.
    pub(super) fn follow_beside(&mut self, update: &Update) {
        match update {
            Update::Recorded(record) => match self.beside.get_mut(&record.run) {
                Some(model) if record.seq <= model.view.state.next_seq => {
                    model.apply_live(record);
                }
                Some(_) | None => self.read_beside(record.run, |_| true),
            },
            Update::Progress(progress) => {
                if let Some(model) = self.beside.get_mut(&progress.run) {
                    model.on_progress(progress);
                }
            }
            Update::Status { .. } => {}
        }
    }

    /// Reads what was recorded before the view began, or what it has missed.
    pub(super) fn catch_up_beside(&mut self) {
        let (Some(journal), Some(focus)) = (&self.journal, self.focus) else {
            return;
        };
        let mut runs: Vec<RunId> = self.beside.keys().copied().collect();
        if self.boards.get(&focus).is_some_and(|it| it.fleet.is_some()) {
            let open = journal.open_runs();
            runs.extend(open.runs.iter().map(|it| it.run).filter(|it| is_fleet_child(*it)));
        }
        for run in runs {
            self.read_beside(run, |view| fleet_of(&view.by) == Some(focus));
        }
    }

    /// Brings a run up to date. One that is not followed yet must pass `is_ours`.
    fn read_beside(&mut self, run: RunId, is_ours: impl Fn(&RunView) -> bool) {
        let is_driving = self.notifier.as_ref().is_some_and(|it| it.is_driving);
        let is_shown = self.focus.is_none_or(|focus| focus == run);
        let (Some(journal), Some(runner)) = (&self.journal, self.runner) else {
            return;
        };
        if !is_driving || is_shown {
            return;
        }
        for record in journal.records_of(run).map_while(Result::ok) {
            if let Some(model) = self.beside.get_mut(&run) {
                model.apply_live(&record);
                continue;
            }
            let Some(mut view) = RunView::begin(&record).filter(&is_ours) else {
                return;
            };
            let first = runner.first_state(run);
            view.state.labels = first.map_or_default(|first| first.labels);
            let hints = runner.hints(&view.state);
            self.beside.insert(run, RunModel::with_hints(view, hints));
        }
    }

    pub(super) fn note_obstacles_beside(
        &mut self,
        undriven: &BTreeMap<RunId, Option<String>>,
        now: Timestamp,
    ) {
        for (run, model) in &mut self.beside {
            model.on_obstacle(undriven.get(run).cloned().flatten(), now);
            model.is_replica_full =
                self.runner.is_some_and(|it| it.is_replica_full(&model.view.state));
        }
    }
}
