//! Worker logs and metrics. Replays emit nothing, and inputs and results are never included.

use std::sync::Arc;
use std::time::Duration;

use crate::activity::ActivityError;
use crate::event::Event;
use crate::ids::RunId;
use crate::view::RunStatus;
use crate::worker::Worker;

/// Something to count or to time; see [`EngineBuilder::metrics`](crate::EngineBuilder::metrics).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Metric<'a> {
    /// The worker created a run.
    #[non_exhaustive]
    RunStarted {
        /// The workflow's name.
        workflow: &'a str,
    },
    /// A run ended.
    #[non_exhaustive]
    RunEnded {
        /// The workflow's name.
        workflow: &'a str,
        /// The final status.
        status: RunStatus,
        /// The time since the run started.
        duration: Duration,
    },
    /// A run needs a person: the one to alert on.
    #[non_exhaustive]
    RunParked {
        /// The workflow's name.
        workflow: &'a str,
        /// The run's id.
        run: RunId,
    },
    /// A step gave the workflow its result or its error.
    #[non_exhaustive]
    StepEnded {
        /// The workflow's name.
        workflow: &'a str,
        /// The step's name.
        step: &'a str,
        /// Whether it succeeded.
        ok: bool,
        /// The total over all attempts, including retry delays.
        duration: Duration,
    },
    /// An attempt failed, and another is due.
    #[non_exhaustive]
    StepRetried {
        /// The workflow's name.
        workflow: &'a str,
        /// The step's name.
        step: &'a str,
        /// The error's code.
        code: &'a str,
    },
    /// An attempt's outcome is unknown and will be checked.
    #[non_exhaustive]
    StepInDoubt {
        /// The workflow's name.
        workflow: &'a str,
        /// The step's name.
        step: &'a str,
    },
    /// Workflow code held up the worker for 500 ms or more.
    #[non_exhaustive]
    WorkflowBlocked {
        /// The workflow's name.
        workflow: &'a str,
        /// The run's id.
        run: RunId,
        /// How long it blocked.
        duration: Duration,
    },
    /// Events were made durable.
    #[non_exhaustive]
    Committed {
        /// The number of events in the commit.
        events: usize,
        /// The time spent writing and syncing.
        duration: Duration,
        /// How many runs are open now.
        open_runs: usize,
    },
}

pub(crate) type MetricsHook = Arc<dyn Fn(Metric<'_>) + Send + Sync>;

impl Worker {
    /// Calls `hook` for each [`Metric`], on the worker's thread: it must not block.
    #[must_use]
    pub fn with_metrics(mut self, hook: impl Fn(Metric<'_>) + Send + Sync + 'static) -> Self {
        self.metrics = Some(Arc::new(hook));
        self
    }

    pub(super) fn measure(&self, metric: Metric<'_>) {
        if let Some(hook) = &self.metrics {
            hook(metric);
        }
    }

    /// Reports an event just before it is applied.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other events are only for the history")]
    pub(super) fn observe(&self, run: RunId, event: &Event) {
        if let Event::RunStarted { workflow, .. } = event {
            tracing::info!(%run, workflow, "run started");
            return self.measure(Metric::RunStarted { workflow });
        }
        let Some(state) = self.state(run) else { return };
        let workflow = state.workflow.as_str();
        let name = |command| state.activity(command).map_or("", |activity| activity.name.as_str());
        let step_ended = |command, ok| {
            let duration = state
                .activity(command)
                .map_or(Duration::ZERO, |activity| self.now.since(activity.scheduled_at));
            Metric::StepEnded { workflow, step: name(command), ok, duration }
        };
        let run_ended = |status| {
            tracing::info!(%run, workflow, "run {status}");
            Metric::RunEnded { workflow, status, duration: self.now.since(state.started_at) }
        };
        self.measure(match event {
            Event::ActivityCompleted { command, .. } => step_ended(*command, true),
            // It did not start.
            Event::ActivityFailed { error, .. } if error.code == ActivityError::EXPIRED => return,
            Event::ActivityFailed { command, .. } => step_ended(*command, false),
            Event::ActivityRetryScheduled { command, error, attempt, .. } => {
                tracing::info!(%run, workflow, step = name(*command), attempt, code = error.code, "attempt failed, retrying");
                Metric::StepRetried { workflow, step: name(*command), code: &error.code }
            }
            Event::ActivityInDoubt { command, attempt, .. } => {
                tracing::warn!(%run, workflow, step = name(*command), attempt, "attempt in doubt, probing");
                Metric::StepInDoubt { workflow, step: name(*command) }
            }
            Event::RunParked { .. } => {
                tracing::warn!(%run, workflow, "run parked; its result or view says why");
                Metric::RunParked { workflow, run }
            }
            Event::RunCompleted { .. } => run_ended(RunStatus::Completed),
            Event::RunFailed { .. } => run_ended(RunStatus::Failed),
            Event::RunCancelled { .. } => run_ended(RunStatus::Cancelled),
            _ => return,
        });
    }
}
