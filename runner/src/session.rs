//! Exclusive access to a journal and a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::AcquireMode;
use windlass_engine::control::{Request, record_offline};
use windlass_engine::journal::{DiskJournal, Journal as _};
use windlass_engine::{Clock, RunId};

use crate::failure::Failure;
use crate::journal::open_for_writing;
use crate::ownership::{self, Ownership};
use crate::replica::{self, AttachedReplica, ReplicaOptions};
use crate::runner::{Runner, RunnerFuture};

/// A locked journal with its cluster's lease and its replica, ready to [`drive`](Self::drive).
#[must_use = "a dropped session keeps the lease until it expires"]
pub struct Session {
    pub(crate) journal: DiskJournal,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) resources: SessionResources,
    pub(crate) only: Option<RunId>,
    /// Runs that another journal has adopted.
    pub(crate) excluded: BTreeSet<RunId>,
}

/// Resources to release after the journal is closed.
pub(crate) struct SessionResources {
    pub(crate) runner: Runner,
    pub(crate) ownership: Option<Ownership>,
    pub(crate) replica: Option<AttachedReplica>,
}

impl Session {
    /// The run that will be driven; `None` for all open runs of the cluster.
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
            self.resources.release().await;
            Ok(())
        })
    }

    pub(crate) fn open(
        runner: &Runner,
        cluster: Arc<Cluster>,
        clock: &Arc<dyn Clock>,
        only: Option<RunId>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            journal: open_for_writing(runner.unchecked_dir()?, clock)?,
            cluster,
            clock: clock.clone(),
            resources: SessionResources {
                runner: runner.clone(),
                ownership: None,
                replica: None,
            },
            only,
            excluded: BTreeSet::new(),
        })
    }

    /// Acquires the lease if it is free, then attaches the replica.
    pub(crate) async fn claim(&mut self, options: &ReplicaOptions) -> Result<(), Failure> {
        let id = self.journal.id();
        let ownership = ownership::acquire(
            &self.resources.runner,
            &self.cluster,
            id,
            &AcquireMode::IfFree,
            &[],
        )
        .await?;
        self.attach_replica(options, Some(ownership)).await
    }

    /// The session keeps the lease, or releases it if the replica can't be attached.
    pub(crate) async fn attach_replica(
        &mut self,
        options: &ReplicaOptions,
        ownership: Option<Ownership>,
    ) -> Result<(), Failure> {
        let runner = &self.resources.runner;
        let dir = runner.journal_dir()?;
        match replica::attach(
            runner,
            dir,
            &mut self.journal,
            options,
            &self.cluster,
            &self.clock,
        )
        .await
        {
            Ok(replica) => {
                self.resources.replica = replica;
                self.resources.ownership = ownership;
                Ok(())
            }
            Err(failure) => {
                if let Some(ownership) = ownership {
                    ownership.release(runner).await;
                }
                Err(failure)
            }
        }
    }

    pub(crate) fn exclude_runs_adopted_elsewhere(&mut self) {
        self.excluded = self
            .resources
            .ownership
            .as_ref()
            .map(Ownership::elsewhere)
            .unwrap_or_default();
    }

    pub(crate) fn record(&mut self, request: &Request) -> Result<(), Failure> {
        record_offline(&mut self.journal, request, self.clock.now())??;
        Ok(())
    }
}

impl SessionResources {
    /// Flushes the replica first, because one in the cluster needs the lease. Returns a failure if
    /// the lease had been lost.
    pub(crate) async fn release(self) -> Option<Failure> {
        if let Some(replica) = self.replica {
            replica.finish(&self.runner).await;
        }
        let lost = self.ownership?.release(&self.runner).await?;
        Some(ownership::lease_lost(&lost))
    }
}
