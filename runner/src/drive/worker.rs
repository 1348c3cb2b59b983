//! Driving a session: the supervisor and the tasks around it.

use tokio::task::{AbortHandle, JoinHandle};
use windlass_engine::journal::{Journal, RecoveryNote};
use windlass_engine::{OpenRun, Until, WorkerGroup, WorkerHandle};

use crate::drive::front::WorkerFront;
use crate::drive::session::Session;
use crate::drive::supervisor::{DrivenRun, MetricSink, Supervisor, SupervisorSetup};
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::inspect::workers::offline_registry;
use crate::journal::refuse_unfinished_import;
use crate::replica::ReplicaOptions;
use crate::runner::{Runner, RunnerFuture};
use crate::shared::{JournalMember, SoundRuns, on_own_thread};

/// What the worker does when a run waits for approval.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GatePolicy {
    /// Stop once no run can continue without a person.
    Stop,
    /// Keep running until the decision arrives.
    Wait,
}

#[derive(Clone, Default)]
pub struct ServeOptions {
    pub replica: ReplicaOptions,
    pub metrics: Option<MetricSink>,
}

/// A worker that runs in this process.
#[must_use = "`finish` waits until the replica is flushed and the leases are released"]
pub struct ActiveWorker {
    handle: WorkerHandle,
    member: Option<JournalMember>,
    task: JoinHandle<Result<Vec<DrivenRun>, Failure>>,
    outcome: Option<Result<Vec<DrivenRun>, Failure>>,
}

impl Runner {
    /// Drives every open run and each new one, on all known clusters, until the worker is stopped.
    /// Creates the journal if there is none.
    pub fn serve(&self, options: ServeOptions) -> RunnerFuture<'_, ActiveWorker> {
        Box::pin(async move {
            refuse_unfinished_import(self.journal_dir()?, None)?;
            self.update_from_replica(&options.replica).await?;
            // The runs that it is about to hold.
            self.update_copies(&self.unheld()?.1).await?;
            let clock = self.own_clock();
            let mut session = Session::open(self, &clock, None, &options.replica)?;
            session.replicas.attach_directory(&clock).await?;
            // The relay lists those of a shared journal.
            if session.member.is_none() {
                let open = session.journal.runs()?.into_iter();
                let open = open.filter(|head| !head.ended);
                session.runs = open.map(|head| head.run).collect();
            }
            session.supervise(Until::Stopped, options.metrics)
        })
    }
}

impl Session {
    /// Spawns the worker on the current runtime, and opens its control socket.
    pub fn drive(self, gates: GatePolicy) -> Result<ActiveWorker, Failure> {
        let until = if gates == GatePolicy::Stop { Until::Settled } else { Until::Ended };
        self.supervise(until, None)
    }

    fn supervise(
        mut self,
        until: Until,
        metrics: Option<MetricSink>,
    ) -> Result<ActiveWorker, Failure> {
        self.report_recovery();
        let runner = self.runner.clone();
        let clock_of = move |cluster: Option<&str>| runner.clock_of(cluster);
        let member = self.member;
        let journal: Box<dyn Journal> = match &member {
            Some(member) => Box::new(SoundRuns::of(self.journal, member, &self.runner)),
            None => self.journal,
        };
        let group = WorkerGroup::new(journal, offline_registry(), clock_of)?;
        let mut front = match &member {
            None => WorkerFront::of_folder(&self.runner, group.handle())?,
            Some(member) => {
                let is_server = until == Until::Stopped;
                let runs = &mut self.runs;
                WorkerFront::of_member(&self.runner, member, group.handle(), runs, is_server)?
            }
        };
        let handle = front.handle.clone();
        let stopping = self.runner.stop_after_restore(handle.clone());
        front.background.spawn(stopping);
        let ending = self.runner.clone();
        let setup = SupervisorSetup {
            runner: self.runner,
            journal: self.id,
            member: member.clone(),
            clusters: tokio::runtime::Handle::current(),
            handle: handle.clone(),
            replicas: self.replicas.clone(),
            until,
            metrics,
        };
        let mut supervisor = Supervisor::new(setup, group);
        let work = async move {
            supervisor.hold_restored(&mut self.runs).await?;
            supervisor.begin(&self.runs, self.claim)?;
            supervisor.run().await
        };
        // An append may wait for etcd without end, while this thread renews leases and sees signals.
        let work: RunnerFuture<'static, _> = if member.is_some() {
            Box::pin(on_own_thread("worker", work)?)
        } else {
            Box::pin(work)
        };
        let task = tokio::spawn(async move {
            let runs = work.await;
            let closed = front.close().await;
            self.replicas.finish().await;
            ending.conclude(closed.and(runs), until).await
        });
        Ok(ActiveWorker { handle, member, task, outcome: None })
    }

    fn report_recovery(&self) {
        // A new journal always has to build its index.
        let is_new = self.journal.incarnation() == 1;
        for note in self.journal.recovery() {
            if !(is_new && matches!(note, RecoveryNote::StoreRebuilt { .. })) {
                self.runner.report(RunnerEvent::JournalRecovered(note));
            }
        }
    }
}

impl ActiveWorker {
    /// Watches the runs, sends them requests, and stops the worker.
    pub fn handle(&self) -> &WorkerHandle {
        &self.handle
    }

    /// Ends the worker as a crash would: nothing is recorded, and no lease is released.
    pub fn abort_handle(&self) -> AbortHandle {
        self.task.abort_handle()
    }

    /// With a journal in etcd.
    pub fn member(&self) -> Option<&JournalMember> {
        self.member.as_ref()
    }

    /// Waits until the worker has stopped. Cancel safe.
    pub async fn stopped(&mut self) {
        if self.outcome.is_none() {
            let ended = (&mut self.task).await;
            self.outcome = Some(ended.unwrap_or_else(|error| Err(crashed(&error))));
        }
    }

    /// Waits until the worker has stopped, flushed the replica and released the leases. Returns the
    /// runs that it took on; a server leaves out the ended ones.
    pub fn finish_each(mut self) -> RunnerFuture<'static, Vec<DrivenRun>> {
        Box::pin(async move {
            self.stopped().await;
            self.outcome.unwrap_or(Ok(Vec::new()))
        })
    }

    /// As [`finish_each`](Self::finish_each), but fails if any run was given up.
    pub fn finish(self) -> RunnerFuture<'static, Vec<OpenRun>> {
        Box::pin(async move {
            let runs = self.finish_each().await?.into_iter();
            runs.map(|run| run.failure.map_or(Ok(run.state), Err)).collect()
        })
    }
}

/// The error for a crashed worker task.
fn crashed(error: &tokio::task::JoinError) -> Failure {
    let next =
        "`windlass resume`; no progress was lost. This is a bug in windlass, please report it";
    Failure::new(FailureClass::Failed, format!("the runner crashed: {error}"), next)
}
