//! The replicas that a worker keeps: one directory for all clusters, or one in each cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::Mutex;
use windlass_cluster::Cluster;
use windlass_cluster::lease::RunPositions;
use windlass_engine::Clock;
use windlass_engine::journal::{JournalId, LogTail};
use windlass_engine::replica::Barrier;

use super::attached::{AttachedReplica, ReplicaLag, needs_lease};
use super::configure::ReplicaSetup;
use super::options::ReplicaOptions;
use super::state_file::StateFile;
use super::status::is_replica_chosen;
use crate::failure::Failure;
use crate::runner::Runner;

pub(crate) struct Replicas {
    runner: Runner,
    journal: String,
    /// `None` for a journal in etcd, which has no replica.
    tail: Option<LogTail>,
    options: ReplicaOptions,
    directory: Mutex<Option<AttachedReplica>>,
    /// The clusters whose own replica has had the options applied.
    configured: Mutex<BTreeSet<String>>,
    file: Arc<StateFile>,
}

/// How the runs of one cluster are replicated.
#[derive(Default)]
pub(crate) struct ClusterReplication {
    in_cluster: Option<AttachedReplica>,
    directory: Option<ReplicaLag>,
    pub(crate) barrier: Option<Barrier>,
}

impl Replicas {
    pub(crate) fn new(
        runner: &Runner,
        journal: JournalId,
        tail: Option<LogTail>,
        options: &ReplicaOptions,
    ) -> Self {
        Self {
            runner: runner.clone(),
            journal: journal.to_string(),
            tail,
            options: options.clone(),
            directory: Mutex::default(),
            configured: Mutex::default(),
            file: Arc::default(),
        }
    }

    /// Attaches a replica that needs no cluster, so that a bad one is refused at the start.
    pub(crate) async fn attach_directory(&self, clock: &Arc<dyn Clock>) -> Result<(), Failure> {
        let absent = Arc::new(Cluster::absent());
        self.attach(&absent, clock, false).await.map(drop)
    }

    /// As [`attach`](Self::attach), under a lease. The default replica refuses a restored journal.
    /// If the lease confirms the restore, the runs are held instead. Once a person has dealt with
    /// that, the replica starts over.
    pub(crate) async fn attach_under(
        &self,
        cluster: &Arc<Cluster>,
        clock: &Arc<dyn Clock>,
        positions: &RunPositions,
    ) -> Result<ClusterReplication, Failure> {
        let attached = self.attach(cluster, clock, true).await;
        if attached.is_ok() || is_replica_chosen(self.runner.journal_dir()?) {
            return attached;
        }
        self.runner.refuse_stale_runs(positions)?;
        let setup =
            ReplicaSetup { dir: self.runner.journal_dir()?, id: &self.journal, cluster, clock };
        if !self.runner.was_restored()? || setup.delete_open_runs().await.is_err() {
            return attached;
        }
        self.attach(cluster, clock, true).await
    }

    /// Attaches the given, saved or default replica, before any run of the cluster is driven. The
    /// default one writes to the cluster, and so only under its lease.
    pub(crate) async fn attach(
        &self,
        cluster: &Arc<Cluster>,
        clock: &Arc<dyn Clock>,
        has_lease: bool,
    ) -> Result<ClusterReplication, Failure> {
        let Some(tail) = &self.tail else {
            return Ok(ClusterReplication::default());
        };
        if cluster.is_none() && needs_lease(self.runner.journal_dir()?, &self.options)? {
            return Ok(ClusterReplication::default());
        }
        let setup =
            ReplicaSetup { dir: self.runner.journal_dir()?, id: &self.journal, cluster, clock };
        let replication = self.attach_chosen(&setup, tail, has_lease).await?;
        // Only now, so that a replica that is refused does not cost the one that there is.
        if has_lease {
            let _file = self.file.lock().await;
            setup.leave_default(&self.runner).await?;
        }
        Ok(replication)
    }

    async fn attach_chosen(
        &self,
        setup: &ReplicaSetup<'_>,
        tail: &LogTail,
        has_lease: bool,
    ) -> Result<ClusterReplication, Failure> {
        let mut directory = self.directory.lock().await;
        // A replica that is named may start over, so the options apply only once.
        let id = setup.cluster.id().to_string();
        let is_configured = directory.is_some() || self.configured.lock().await.contains(&id);
        let options = &ReplicaOptions {
            target: self.options.named(setup.dir).filter(|_| !is_configured).map(str::to_owned),
            required: self.options.required && !is_configured,
            lost: self.options.lost.clone(),
            defaults_to_cluster: self.options.defaults_to_cluster && has_lease,
        };
        let saved = {
            let _file = self.file.lock().await;
            setup.configure(options).await?
        };
        let Some(saved) = saved else {
            return Ok(ClusterReplication::default());
        };
        let is_in_cluster = saved.is_in_cluster();
        let start = || AttachedReplica::start(&self.runner, setup, saved, tail.fork(), &self.file);
        if is_in_cluster {
            drop(directory);
            let replica = start().attached(&self.runner, options).await?;
            self.configured.lock().await.insert(id);
            return Ok(ClusterReplication {
                barrier: replica.as_ref().and_then(AttachedReplica::barrier),
                in_cluster: replica,
                directory: None,
            });
        }
        if directory.is_none() {
            *directory = start().attached(&self.runner, options).await?;
        }
        Ok(ClusterReplication {
            in_cluster: None,
            directory: directory.as_ref().map(|replica| replica.lag(tail.fork())),
            barrier: directory.as_ref().and_then(AttachedReplica::barrier),
        })
    }

    /// Flushes the last records to the directory, with a timeout.
    pub(crate) async fn finish(&self) {
        if let Some(replica) = self.directory.lock().await.take() {
            replica.finish(&self.runner).await;
        }
    }
}

impl ClusterReplication {
    pub(crate) const fn is_in_cluster(&self) -> bool {
        self.in_cluster.is_some()
    }

    /// Flushes the cluster's records, so that the next holder of its lease finds them.
    pub(crate) async fn finish(self, runner: &Runner) {
        if let Some(lag) = self.directory {
            lag.closed().await;
        }
        if let Some(replica) = self.in_cluster {
            replica.finish(runner).await;
        }
    }
}
