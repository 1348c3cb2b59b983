//! Ending a run whose cluster is gone.

use windlass_engine::control::Refusal;
use windlass_engine::journal::LockOwner;
use windlass_engine::secrets::scrub;
use windlass_engine::{NewEvent, OpenRun, RunId};
use windlass_etcd::claim_unit;
use windlass_workflows::FLEET;

use crate::failure::{Failure, FailureClass};
use crate::identity::current_user;
use crate::journal::abandoned_event;
use crate::replica::ReplicaOptions;
use crate::runner::{Runner, RunnerFuture};
use crate::session::Session;

impl Runner {
    /// Ends a run without its workflow. Its temporary changes stay on record as not reverted.
    /// Refuses if the cluster answers, or if a worker has the run. Returns the run's last state.
    pub fn abandon<'a>(&'a self, run: RunId, reason: &'a str) -> RunnerFuture<'a, OpenRun> {
        Box::pin(async move {
            if reason.trim().is_empty() {
                return Err(Refusal::Blank {
                    what: "reason".to_owned(),
                }
                .into());
            }
            let state = self.open_state(run)?;
            self.refuse_live_cluster(&state).await?;
            let clock = self.clock_of_run(&state);
            let taken = |worker: &LockOwner| {
                Failure::new(
                    FailureClass::Busy,
                    format!("run {run:#} can't be abandoned while a worker has it: {worker}"),
                    format!(
                        "stop that worker (`kill {}` on {}) and retry; no run loses progress",
                        worker.pid, worker.host
                    ),
                )
            };
            if let Some(worker) = self.worker().await.filter(|_| !self.is_shared()) {
                return Err(taken(&worker));
            }
            let session = Session::open(self, &clock, None, &ReplicaOptions::default())?;
            let unit = claim_unit(run, state.cluster.as_deref());
            let reserved = session.reserving(&unit).await?;
            let mut session = reserved.map_err(|worker| taken(&worker))?;
            session.replicas.attach_directory(&clock).await?;
            // Only now can nothing else write to it.
            let end = NewEvent {
                run,
                seq: self.open_state(run)?.next_seq,
                at: clock.now(),
                event: abandoned_event(&current_user(), &scrub(reason)),
            };
            session.journal.append(&[end])?;
            session.close().await?;
            Ok(self.view()?.run(run)?.view.state)
        })
    }

    fn open_state(&self, run: RunId) -> Result<OpenRun, Failure> {
        let read = self.view()?.run(run)?;
        match (read.damage, read.view.state) {
            (Some(damage), _) => Err(damage.into()),
            (None, state) if state.ended.is_some() => Err(Refusal::RunEnded { run }.into()),
            (None, state) => Ok(state),
        }
    }

    async fn refuse_live_cluster(&self, state: &OpenRun) -> Result<(), Failure> {
        let run = state.run;
        if state.workflow == FLEET {
            return Err(Failure::usage(
                format!("run {run:#} is a fleet, which needs no cluster to end"),
                format!("abandon the run of the lost cluster; `windlass status {run:#}` names it"),
            ));
        }
        let Some(id) = state.cluster.as_deref() else {
            return Ok(());
        };
        // Any failure to reach it is what the user has just declared.
        let reached = self.reach(Some(id), self.candidates(id)).await;
        if reached.is_ok_and(|reached| reached.cluster.id().as_str() == id) {
            return Err(Failure::usage(
                format!("the cluster of run {run:#} answers, so its changes can be reverted"),
                format!("windlass cancel {run:#} && windlass resume {run:#}"),
            ));
        }
        Ok(())
    }
}

/// Adds the way out to the advice for a cluster that can't be reached, or is another one now.
pub(crate) fn or_abandon(mut failure: Failure, open: &[OpenRun]) -> Failure {
    if let [OpenRun { run, .. }] = open {
        failure.next = format!(
            "{}; if the run's cluster is gone: windlass cancel {run:#} --abandon --reason '…'",
            failure.next
        );
    }
    failure
}
