//! Exclusive access to a journal, and the runs to drive.

use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::AcquireMode;
use windlass_engine::control::{Request, record_offline};
use windlass_engine::journal::{DiskJournal, Journal as _};
use windlass_engine::{Clock, RunId};

use crate::claim::ClusterClaim;
use crate::failure::Failure;
use crate::journal::open_for_writing;
use crate::ownership::{self, Ownership};
use crate::replica::{ReplicaOptions, Replicas};
use crate::runner::{Runner, RunnerFuture};

/// A locked journal, ready to [`drive`](Self::drive). If its runs are on one cluster, it holds
/// that cluster's lease; other clusters are claimed as their runs need them.
#[must_use = "a dropped session keeps the lease until it expires"]
pub struct Session {
    pub(crate) runner: Runner,
    pub(crate) journal: DiskJournal,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) claim: Option<ClusterClaim>,
    pub(crate) runs: Vec<RunId>,
    only: Option<RunId>,
}

impl Session {
    /// The run that the user named or started, if it is just one.
    pub fn only_run(&self) -> Option<RunId> {
        self.only
    }

    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    /// Releases everything without driving. The runs stay resumable.
    pub fn close(self) -> RunnerFuture<'static, ()> {
        Box::pin(async move {
            Box::new(self.journal).close()?;
            if let Some(claim) = self.claim {
                claim.release(&self.runner).await;
            }
            self.replicas.finish().await;
            Ok(())
        })
    }

    pub(crate) fn open(
        runner: &Runner,
        clock: &Arc<dyn Clock>,
        only: Option<RunId>,
        replica: &ReplicaOptions,
    ) -> Result<Self, Failure> {
        let mut journal = open_for_writing(runner.unchecked_dir()?, clock)?;
        Ok(Self {
            runner: runner.clone(),
            replicas: Arc::new(Replicas::new(runner, &mut journal, replica)),
            journal,
            clock: clock.clone(),
            claim: None,
            runs: only.into_iter().collect(),
            only,
        })
    }

    /// Acquires the lease if it is free, then attaches the replica.
    pub(crate) async fn claim(&mut self, cluster: &Arc<Cluster>) -> Result<(), Failure> {
        let id = self.journal.id();
        let ownership =
            ownership::acquire(&self.runner, cluster, id, &AcquireMode::IfFree, &[]).await?;
        self.attach_replica(cluster, Some(ownership)).await
    }

    /// The session keeps the lease, or releases it if the replica can't be attached.
    pub(crate) async fn attach_replica(
        &mut self,
        cluster: &Arc<Cluster>,
        ownership: Option<Ownership>,
    ) -> Result<(), Failure> {
        let Self {
            runner,
            replicas,
            clock,
            ..
        } = self;
        let claim =
            ClusterClaim::replicated(runner, replicas, cluster.clone(), clock.clone(), ownership);
        self.claim = Some(claim.await?);
        Ok(())
    }

    pub(crate) fn refusal_to_drive(&self, run: RunId) -> Option<Failure> {
        self.claim.as_ref()?.refusal_to_drive(run)
    }

    pub(crate) fn record(&mut self, request: &Request) -> Result<(), Failure> {
        record_offline(&mut self.journal, request, self.clock.now())??;
        Ok(())
    }
}
