//! What is known of one run while it is watched.

use windlass_engine::view::{RunView, StepState, StepView};
use windlass_engine::{Progress, Record, Timestamp};
use windlass_runner::plan_in;
use windlass_workflows::PlannedStep;

use crate::render::cause::Situation;

/// One run, what its attempts reported last, and what its plan expects.
pub(crate) struct WatchedRun {
    pub(crate) view: RunView,
    /// What the workflow says it is doing.
    pub(crate) status: Option<String>,
    progress: Vec<Progress>,
    planned: Vec<PlannedStep>,
}

impl WatchedRun {
    /// A run as far as it has come.
    pub(crate) fn new(view: RunView) -> Self {
        Self { view, status: None, progress: Vec::new(), planned: Vec::new() }
    }

    /// Takes in the next record; one that is known already changes nothing.
    pub(crate) fn apply(&mut self, record: &Record) -> bool {
        if record.seq < self.view.state.next_seq {
            return false;
        }
        self.view.apply(record);
        if let Some(plan) = plan_in(&record.event) {
            self.planned = plan.steps;
        }
        let Self { view, progress, .. } = self;
        // An attempt that failed or was interrupted waits for nothing any more.
        let runs = |step: &StepView| matches!(step.state, StepState::Running | StepState::InDoubt);
        progress.retain(|progress| view.step(progress.command).is_some_and(runs));
        true
    }

    /// Takes in what an attempt reports.
    pub(crate) fn on_progress(&mut self, progress: &Progress) {
        self.progress.retain(|known| known.command != progress.command);
        self.progress.push(progress.clone());
    }

    /// The run at a moment.
    pub(crate) fn at(&self, now: Timestamp) -> Situation<'_> {
        Situation { view: &self.view, progress: &self.progress, planned: &self.planned, now }
    }

    /// Why the run needs a person now, with its name; the words stay the same for as long as it does. Nothing while it goes on by itself.
    pub(crate) fn needs_person(&self, now: Timestamp) -> Option<String> {
        let state = &self.view.state;
        self.at(now).needs_person().map(|why| format!("{} {:#}: {why}", state.workflow, state.run))
    }
}
