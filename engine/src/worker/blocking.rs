//! Reports a workflow that blocks, since all workflows share the worker's thread.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::span::EnteredSpan;

use crate::ids::RunId;
use crate::journal::OperationalNote;
use crate::worker::{Metric, Worker};

/// Workflow code takes microseconds from one command to the next.
const LIMIT: Duration = Duration::from_millis(500);

/// The watchdog's interval, and its threshold for a hung workflow.
#[cfg(feature = "embed")]
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(2);

const ADVICE: &str = "and every other run with it; move what waits or computes into a step";

/// The workflow whose code runs at this moment.
#[derive(Default)]
pub(super) struct PollTracker(Mutex<CurrentPoll>);

#[derive(Default)]
struct CurrentPoll {
    workflow: String,
    since: Option<(RunId, Instant)>,
}

/// The time from an event to the workflow's next wait.
pub(super) struct PollGuard {
    run: RunId,
    started: Instant,
    _span: EnteredSpan,
}

impl PollTracker {
    pub(super) fn enter(&self, run: RunId, workflow: &str) -> PollGuard {
        let started = Instant::now();
        let mut current = self.0.lock();
        workflow.clone_into(&mut current.workflow);
        current.since = Some((run, started));
        PollGuard { run, started, _span: tracing::info_span!("run", %run, workflow).entered() }
    }
}

impl Worker {
    pub(super) fn leave(&mut self, PollGuard { run, started, .. }: PollGuard) {
        self.busy.0.lock().since = None;
        let duration = started.elapsed();
        if duration >= LIMIT {
            let workflow = self.busy.0.lock().workflow.clone();
            let text = format!(
                "workflow {workflow} (run {run:#}) blocked its thread for {} ms, {ADVICE}",
                duration.as_millis()
            );
            tracing::warn!("{text}");
            self.journal.note(OperationalNote { run, at: self.now, command: None, text });
            self.measure(Metric::WorkflowBlocked { workflow: &workflow, run, duration });
        }
    }

    /// Starts a thread that reports workflows that never yield. It ends with the worker.
    #[cfg(feature = "embed")]
    pub(crate) fn start_watchdog(&self) -> std::io::Result<()> {
        let busy = std::sync::Arc::downgrade(&self.busy);
        let logs = tracing::dispatcher::get_default(Clone::clone);
        let patrol = move || {
            while let Some(busy) = busy.upgrade() {
                std::thread::sleep(WATCHDOG_INTERVAL);
                let mut current = busy.0.lock();
                if let Some((run, _)) =
                    current.since.take_if(|(_, since)| since.elapsed() >= WATCHDOG_INTERVAL)
                {
                    let say = || {
                        tracing::error!(
                            "workflow {} (run {run:#}) is blocking its thread, {ADVICE}",
                            current.workflow
                        );
                    };
                    tracing::dispatcher::with_default(&logs, say);
                }
            }
        };
        std::thread::Builder::new().name("windlass-watchdog".to_owned()).spawn(patrol).map(drop)
    }
}
