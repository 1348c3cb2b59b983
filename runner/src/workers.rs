//! What a command can learn about the journal's workers.

use std::collections::BTreeMap;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::LockOwner;
use windlass_engine::remote::Remote;
use windlass_engine::{OpenRun, Progress, Registry, RunId, WorkerHandle};
use windlass_workflows::FLEET;

use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::journal::find_worker;
use crate::plan::{BlockingRun, WorkflowInput};
use crate::runner::Runner;
use crate::shared::{JournalBoard, JournalRelay, RequestRules, unblocked};

impl Runner {
    /// A worker that takes on new runs: the holder of a folder, or any server of a shared journal.
    pub async fn worker(&self) -> Option<LockOwner> {
        if self.is_shared() {
            return self.board().await?.server().cloned();
        }
        find_worker(self.unchecked_dir().ok()?).await
    }

    /// The worker that has a run, or is going to take it.
    pub async fn driver_of(&self, run: &OpenRun) -> Option<LockOwner> {
        if self.is_shared() {
            return self.board().await?.driver_of(run).cloned();
        }
        self.worker().await
    }

    /// The open runs that no worker drives, with the obstacle if one is trying. For a folder it is
    /// empty if no worker answers.
    pub async fn undriven(&self) -> BTreeMap<RunId, Option<String>> {
        let asked = async {
            if self.is_shared() {
                return Some(self.board().await?.undriven());
            }
            self.remote().await?.undriven().await.ok()
        };
        asked.await.unwrap_or_default()
    }

    /// The latest progress of the attempts in flight. Empty if no worker answers.
    pub async fn progress(&self) -> Vec<Progress> {
        let asked = async {
            if self.is_shared() {
                return Some(self.board().await?.progress());
            }
            self.remote().await?.progress().await.ok()
        };
        asked.await.unwrap_or_default()
    }

    /// A handle for all runs of a shared journal, without a worker in this process. `None` for a
    /// folder, whose worker has a socket.
    pub fn follow(&self) -> Result<Option<WorkerHandle>, Failure> {
        let Some(store) = self.etcd()? else {
            return Ok(None);
        };
        let runner = self.clone();
        let report = move |event: RunnerEvent<'_>| runner.report(event);
        let (relay, handle) = JournalRelay::open(&store, self.request_rules(), None, report)?;
        let runner = self.clone();
        tokio::spawn(async move {
            if let Err(failure) = relay.run(std::future::pending()).await {
                runner.report(RunnerEvent::JournalCallFailed(&failure));
            }
        });
        Ok(Some(handle))
    }

    /// The worker that `resume` must leave the named run to, or all runs. Of a shared journal it may
    /// take any run that is not claimed and that no server is going to claim.
    pub(crate) async fn rival_of(&self, named: Option<&OpenRun>) -> Option<LockOwner> {
        if !self.is_shared() {
            return self.worker().await;
        }
        let run = named?;
        let board = self.board().await?;
        let is_blocked = matches!(board.undriven().get(&run.run), Some(Some(_)));
        let server = || board.server().filter(|_| !is_blocked);
        board.holder_of(run).or_else(server).cloned()
    }

    /// Reports the runs that other workers have claimed, and returns the rest.
    pub(crate) async fn leave_claimed(&self, mut open: Vec<OpenRun>) -> Vec<OpenRun> {
        let board = self.board().await.unwrap_or_default();
        open.retain(|run| {
            let driven = board.holder_of(run).map(|holder| {
                let id = run.run;
                let message = format!("run {id:#} is driven by {holder}");
                let next = format!("windlass status --watch {id:#}");
                Failure::new(FailureClass::Busy, message, next)
            });
            let driven = driven.or_else(|| self.unbound(run));
            if let Some(driven) = &driven {
                self.report(RunnerEvent::RunSkipped(driven));
            }
            driven.is_none()
        });
        open
    }

    /// No claim on a cluster would fence such a run.
    fn unbound(&self, run: &OpenRun) -> Option<Failure> {
        let is_unbound = self.is_shared() && run.cluster.is_none() && run.workflow != FLEET;
        is_unbound.then(|| {
            Failure::usage(
                format!(
                    "run {:#} names no cluster, so it can't continue in etcd",
                    run.run
                ),
                "move it to a directory with `windlass journal copy`, and resume it there",
            )
        })
    }

    /// Asks the running worker to drive a run. The workers of a shared journal watch for it.
    pub(crate) async fn offer(&self, run: &OpenRun) -> Result<(), Failure> {
        let undriven = if self.is_shared() {
            self.undriven().await
        } else {
            let mut worker = Remote::connect(self.unchecked_dir()?).await?;
            worker.offer(run.run).await?;
            worker.undriven().await?
        };
        if undriven.get(&run.run) != Some(&None) {
            return Ok(());
        }
        let (message, next) = if self.is_shared() {
            (
                "the worker that has claimed the cluster leaves this run alone",
                "retry when it is done",
            )
        } else {
            ("the worker on this journal is stopping", "retry")
        };
        Err(Failure::new(FailureClass::Busy, message, next))
    }

    pub(crate) fn request_rules(&self) -> RequestRules {
        let runner = self.clone();
        RequestRules {
            registry: offline_registry,
            clock_of: Arc::new(move |cluster| runner.clock_of(cluster)),
            excludes,
        }
    }

    /// `None` also if etcd does not answer, which the command's next read of the journal reports.
    pub(crate) async fn board(&self) -> Option<JournalBoard> {
        let store = self.etcd().ok()??;
        unblocked(move || JournalBoard::read(&store)).await.ok()
    }

    async fn remote(&self) -> Option<Remote> {
        Remote::connect(self.unchecked_dir().ok()?).await.ok()
    }
}

fn excludes(open: &OpenRun, request: &Request) -> bool {
    let Action::Start {
        workflow, input, ..
    } = &request.what
    else {
        return false;
    };
    let input = WorkflowInput::read(workflow, input);
    !input.is_ok_and(|input| BlockingRun::of(open, None).allows(&input))
}

/// This binary's workflows and activities, without a cluster.
pub fn offline_registry() -> Registry {
    windlass_workflows::register(Registry::new(), &Arc::new(Cluster::absent()))
}
