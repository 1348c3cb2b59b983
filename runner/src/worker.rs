//! Driving a session: the engine's worker and the tasks around it.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::{JoinHandle, JoinSet};
use windlass_engine::control::{Action, Request, text_digest};
use windlass_engine::journal::{Journal as _, RecoveryNote};
use windlass_engine::remote::Listener;
use windlass_engine::{
    Clock, DeterminismCheck, Event, OpenRun, Registry, Until, Update, Worker, WorkerError,
    WorkerHandle, WorkerOptions, WorkerReport,
};

use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::identity::{BUILD, hostname};
use crate::ownership::Ownership;
use crate::replica::AttachedReplica;
use crate::runner::RunnerFuture;
use crate::session::{Session, SessionResources};

/// What the worker does when a run waits for approval.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GatePolicy {
    /// Stop once no run can continue without a person.
    Stop,
    /// Keep running until the decision arrives.
    Wait,
    /// Approve each gate after a delay. Only in rehearsals; elsewhere the same as `Wait`.
    AutoApprove,
}

/// A worker that runs in this process.
#[must_use = "`finish` flushes the replica and releases the lease"]
pub struct ActiveWorker {
    handle: WorkerHandle,
    task: JoinHandle<Result<WorkerReport, WorkerError>>,
    outcome: Option<Result<Result<WorkerReport, WorkerError>, Failure>>,
    /// The control socket, the lease watch and automatic approvals; aborted on drop.
    background: JoinSet<()>,
    resources: SessionResources,
}

impl Session {
    /// Spawns the worker on the current runtime, and opens its control socket.
    pub fn drive(self, gates: GatePolicy) -> Result<ActiveWorker, Failure> {
        self.report_recovery();
        let dir = self.resources.runner.unchecked_dir()?;
        let listener =
            Listener::bind(dir).map_err(|e| Failure::io("opening the socket in", dir, &e))?;
        let options = self.worker_options(gates);
        let registry = windlass_workflows::register(Registry::new(), &self.cluster);
        let worker = Worker::new(
            Box::new(self.journal),
            registry,
            self.clock.clone(),
            options,
        );
        let handle = worker.handle();
        let mut background = JoinSet::new();
        if let Some(ownership) = &self.resources.ownership {
            background.spawn(ownership.stop_when_lost(handle.clone()));
        } else if gates == GatePolicy::AutoApprove {
            background.spawn(approve_all(handle.clone(), self.clock));
        }
        background.spawn(listener.serve(handle.clone(), Some(self.cluster.id().to_string())));
        Ok(ActiveWorker {
            handle,
            task: tokio::spawn(worker.run()),
            outcome: None,
            background,
            resources: self.resources,
        })
    }

    fn worker_options(&self, gates: GatePolicy) -> WorkerOptions {
        WorkerOptions {
            build: BUILD.to_owned(),
            host: hostname(),
            until: if gates == GatePolicy::Stop {
                Until::Settled
            } else {
                Until::Ended
            },
            cluster: Some(self.cluster.id().to_string()),
            only: self.only,
            leave: self.excluded.clone(),
            epoch: self.resources.ownership.as_ref().map(Ownership::epoch),
            scrutiny: DeterminismCheck::default(),
            barrier: self
                .resources
                .replica
                .as_ref()
                .and_then(AttachedReplica::barrier),
            hook: None,
        }
    }

    fn report_recovery(&self) {
        // A new journal always has to build its index.
        let is_new = self.journal.incarnation() == 1;
        for note in self.journal.recovery() {
            if !(is_new && matches!(note, RecoveryNote::StoreRebuilt { .. })) {
                self.resources
                    .runner
                    .report(RunnerEvent::JournalRecovered(note));
            }
        }
    }
}

impl ActiveWorker {
    /// Watches the runs, sends them requests, and stops the worker.
    pub fn handle(&self) -> &WorkerHandle {
        &self.handle
    }

    /// Waits until the worker has stopped. Cancel safe.
    pub async fn stopped(&mut self) {
        if self.outcome.is_none() {
            self.outcome = Some((&mut self.task).await.map_err(|error| crashed(&error)));
        }
    }

    /// Waits until the worker has stopped, flushes the replica and releases the lease. Returns the
    /// runs that were driven.
    pub fn finish(self) -> RunnerFuture<'static, Vec<OpenRun>> {
        Box::pin(async move {
            let outcome = match self.outcome {
                Some(outcome) => outcome?,
                None => self.task.await.map_err(|error| crashed(&error))?,
            };
            drop(self.background);
            let lease_lost = self.resources.release().await;
            let report = outcome.map_err(|WorkerError::Journal(error)| error)?;
            match lease_lost {
                // Losing the lease after the last step does no harm.
                Some(failure) if report.runs.iter().any(|run| run.ended.is_none()) => Err(failure),
                Some(_) | None => Ok(report.runs),
            }
        })
    }
}

/// Simulated time a user spends at a gate in a rehearsal.
const APPROVAL_DELAY: Duration = Duration::from_secs(15 * 60);

/// Approves every gate that opens, after a while.
async fn approve_all(handle: WorkerHandle, clock: Arc<dyn Clock>) {
    let mut updates = handle.watch();
    while let Ok(update) = updates.recv().await {
        let Update::Recorded(record) = update else {
            continue;
        };
        let run = record.run;
        let by = "rehearsal".to_owned();
        if let Event::GateOpened { gate, text, .. } = &record.event {
            clock.sleep_until(record.at.plus(APPROVAL_DELAY)).await;
            let what = Action::Approve {
                gate: gate.clone(),
                in_advance: false,
                seen: Some(text_digest(text)),
                plan: None,
            };
            // A pre-approved gate is already closed.
            let _ = handle
                .send(Request {
                    run,
                    by,
                    reason: Some("approved by the rehearsal".to_owned()),
                    what,
                })
                .await;
        }
    }
}

/// The error for a crashed worker task.
fn crashed(error: &tokio::task::JoinError) -> Failure {
    let next =
        "`windlass resume`; no progress was lost. This is a bug in windlass, please report it";
    Failure::new(
        FailureClass::Failed,
        format!("the worker crashed: {error}"),
        next,
    )
}
