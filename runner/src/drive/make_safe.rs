//! The only steps that change a cluster outside the engine: pausing a pool that a round before 0.8
//! has left open, and starting a VM that a run has left off.
//!
//! Both only end a disruption, so they need no approval, window or lease. Unlike any other step, the
//! write comes first and its record second: a journal that is busy or broken must not keep nodes
//! rebooting. The record is a note, which moves neither a workflow nor its position on the lease.

use std::sync::Arc;

use windlass_activities::card::ClusterActivity;
use windlass_activities::openshift::pool::{ListPools, PausePool};
use windlass_activities::vsphere::{PowerOnVm, StartLeftVms};
use windlass_cluster::{Cluster, NodeName};
use windlass_engine::control::{Action, Request};
use windlass_engine::{Clock, Effect, OpenRun, RunId, WorkerHandle};
use windlass_history::run::open_pool::OpenPool;
use windlass_workflows::VSPHERE_HARDWARE;
use windlass_workflows::vsphere::VsphereHardware;

use crate::drive::direct::run_directly;
use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::plan::{Survey, survey_failure};
use crate::runner::Runner;

const AUTHOR: &str = "windlass";

pub(crate) struct MakeSafe {
    pub(crate) runner: Runner,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
}

/// A write that its run's history lacks so far. Dropping it reports that.
#[must_use = "record it once all writes are made"]
pub(crate) struct SafeWrite {
    runner: Runner,
    run: RunId,
    text: String,
    /// `None` once it is recorded.
    obstacle: Option<String>,
}

impl MakeSafe {
    pub(crate) fn on(runner: &Runner, cluster: &Arc<Cluster>) -> Self {
        Self {
            runner: runner.clone(),
            cluster: cluster.clone(),
            clock: runner.clock_of(Some(cluster.id().as_str())),
        }
    }

    /// Pauses the pool if it is rolling.
    pub(crate) async fn pause_pool(&self, open: &OpenPool) -> Result<Option<SafeWrite>, Failure> {
        let Self { cluster, clock, .. } = self;
        let OpenPool { run, pool } = open;
        let pools = Survey { cluster, clock }.read(ListPools {}).await?;
        let found = pools.iter().find(|it| it.name == *pool);
        if found.is_none_or(|it| it.paused || it.target == it.rolled_out) {
            return Ok(None);
        }
        let pause = PausePool { pool: pool.clone(), even_required: false };
        if self.write(*run, pause).await?.already {
            return Ok(None);
        }
        self.runner.report(RunnerEvent::PoolClosed(pool.as_str()));
        let text = format!("paused pool {pool}, which an interrupted round had left open");
        Ok(Some(SafeWrite::new(&self.runner, *run, text)))
    }

    /// A failure is only reported: without the lease, nothing could try again.
    pub(crate) async fn pause_pools(&self, pools: &[OpenPool]) -> Vec<SafeWrite> {
        let mut writes = Vec::new();
        for open in pools {
            match self.pause_pool(open).await {
                Ok(write) => writes.extend(write),
                Err(failure) => self.runner.report(RunnerEvent::PoolNotClosed {
                    pool: open.pool.as_str(),
                    cause: &failure.message,
                }),
            }
        }
        writes
    }

    /// Starts the VM if it is off.
    pub(crate) async fn start_vm(
        &self,
        run: RunId,
        power_on: PowerOnVm,
    ) -> Result<Option<SafeWrite>, Failure> {
        let node = power_on.0.boot.node.clone();
        let was_off = self.write(run, power_on).await?;
        Ok(was_off.then(|| self.vm_started(run, &node)))
    }

    /// For a history that may lack its last steps, of a run that no other worker drives. A failure is
    /// only reported.
    pub(crate) async fn start_left_vms(&self, run: &OpenRun) -> Vec<SafeWrite> {
        if run.workflow != VSPHERE_HARDWARE {
            return Vec::new();
        }
        let Ok(input) = run.input.to::<VsphereHardware>() else {
            return Vec::new();
        };
        let run = run.run;
        let vcenters = input.goal.vcenters;
        match Box::pin(self.write(run, StartLeftVms { run, vcenters })).await {
            Ok(nodes) => nodes.iter().map(|node| self.vm_started(run, node)).collect(),
            Err(failure) => {
                self.runner.report(RunnerEvent::RunSkipped(&failure));
                Vec::new()
            }
        }
    }

    /// Records a write that was made without a session, like any other request.
    pub(crate) async fn record(&self, write: SafeWrite) {
        let recorded = async {
            // A note would fork a history that is behind. That of a held run has forked already.
            let run = write.run;
            let standing = self.runner.standing_on(&self.cluster, run).await;
            let is_held = self.runner.view()?.run(run)?.view.state.awaits_recovery();
            if !is_held && standing.is_ok_and(|it| !it.is_current()) {
                return Err(Failure::usage(
                    "the run has gone on without this journal",
                    format!("windlass explain {run:#}"),
                ));
            }
            self.runner.send(write.note(), &self.clock).await.map(drop)
        };
        let outcome = recorded.await;
        write.conclude(outcome);
    }

    async fn write<A: ClusterActivity>(&self, run: RunId, step: A) -> Result<A::Output, Failure> {
        const {
            assert!(matches!(A::EFFECT, Effect::Declare), "it must be safe to repeat");
        };
        let outcome = run_directly(&self.cluster, &self.clock, run, step).await;
        outcome.map_err(|error| survey_failure(&error))
    }

    fn vm_started(&self, run: RunId, node: &NodeName) -> SafeWrite {
        self.runner.report(RunnerEvent::VmStarted(node.as_str()));
        let text = format!("started the VM of node {node}, which the run had left off");
        SafeWrite::new(&self.runner, run, text)
    }
}

impl SafeWrite {
    fn new(runner: &Runner, run: RunId, text: String) -> Self {
        Self {
            runner: runner.clone(),
            run,
            text,
            obstacle: Some("the runner gave up before it could record that".to_owned()),
        }
    }

    /// It follows a step, an adoption or a hold, so it never makes a torn start look complete.
    pub(crate) fn note(&self) -> Request {
        Request {
            run: self.run,
            by: AUTHOR.to_owned(),
            reason: None,
            what: Action::Note { text: self.text.clone() },
        }
    }

    /// Takes the answer to its [note](Self::note).
    pub(crate) fn conclude(mut self, outcome: Result<(), Failure>) {
        self.obstacle = outcome.err().map(|failure| failure.message);
    }

    pub(crate) async fn record_through(self, worker: &WorkerHandle) {
        if let Ok(answer) = worker.send(self.note()).await {
            self.conclude(answer.map_err(Failure::from));
        }
    }
}

impl Drop for SafeWrite {
    fn drop(&mut self) {
        if let Some(cause) = &self.obstacle {
            self.runner.report(RunnerEvent::SafeWriteNotRecorded {
                run: self.run,
                what: &self.text,
                cause,
            });
        }
    }
}

#[cfg(test)]
mod tests {

    use parking_lot::Mutex;
    use windlass_engine::control::Refusal;

    use super::*;

    const RUN: RunId = RunId::from_bytes([1; 16]);

    fn reported_after(end: impl FnOnce(SafeWrite)) -> Vec<String> {
        let causes = Arc::new(Mutex::new(Vec::new()));
        let seen = causes.clone();
        let runner = Runner::new(None, move |event| {
            if let RunnerEvent::SafeWriteNotRecorded { cause, .. } = event {
                seen.lock().push(cause.to_owned());
            }
        });
        end(SafeWrite::new(&runner, RUN, "paused pool a".to_owned()));
        causes.lock().clone()
    }

    #[test]
    fn a_write_is_reported_unless_its_note_is_recorded() {
        assert!(reported_after(|write| write.conclude(Ok(()))).is_empty());
        let ended = Failure::from(Refusal::RunEnded { run: RUN });
        let refused = reported_after(|write| write.conclude(Err(ended.clone())));
        assert_eq!(refused, [ended.message]);
        assert_eq!(reported_after(drop).len(), 1);
    }
}
