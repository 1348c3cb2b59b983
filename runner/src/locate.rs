//! Finding the cluster of a run.

use std::sync::{Arc, PoisonError};

use windlass_cluster::Cluster;
use windlass_engine::{Clock, RunId, SystemClock};

use crate::access::ClusterAccess;
use crate::contexts::KnownContext;
use crate::failure::Failure;
use crate::runner::Runner;

/// A connection, and how it was made.
pub(crate) struct ReachedCluster {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) access: ClusterAccess,
}

impl Runner {
    /// A cluster's name for people: its kubeconfig context, or else its id.
    pub fn cluster_label(&self, cluster: Option<&str>) -> String {
        let Some(cluster) = cluster else {
            return "no cluster".to_owned();
        };
        let known = self.known_context(cluster);
        known.map_or_else(|| cluster.to_owned(), |known| known.label())
    }

    /// The clock of a cluster's runs. A simulated cluster has its own.
    pub fn clock_of(&self, cluster: Option<&str>) -> Arc<dyn Clock> {
        let cluster = cluster.unwrap_or_default();
        let mut clocks = self.clocks.lock().unwrap_or_else(PoisonError::into_inner);
        let find = || -> Arc<dyn Clock> {
            match self.candidates(cluster).into_iter().next() {
                Some(access) => access.settings.clock,
                None => Arc::new(SystemClock),
            }
        };
        clocks
            .entry(cluster.to_owned())
            .or_insert_with(find)
            .clone()
    }

    pub(crate) fn set_clock(&self, cluster: &str, clock: &Arc<dyn Clock>) {
        let mut clocks = self.clocks.lock().unwrap_or_else(PoisonError::into_inner);
        clocks.insert(cluster.to_owned(), clock.clone());
    }

    pub(crate) fn known_context(&self, cluster: &str) -> Option<KnownContext> {
        KnownContext::read(self.unchecked_dir().ok()?, cluster)
    }

    /// The ways that may lead to a cluster, best first.
    pub(crate) fn candidates(&self, cluster: &str) -> Vec<ClusterAccess> {
        let locate = |locator: &crate::runner::ClusterLocator| {
            locator(cluster, self.known_context(cluster).as_ref())
        };
        self.locator.as_ref().map(locate).unwrap_or_default()
    }

    /// Lets later workers find the cluster without being told.
    pub(crate) fn remember(
        &self,
        cluster: &Cluster,
        access: &ClusterAccess,
    ) -> Result<(), Failure> {
        let Some(connection) = access.connection() else {
            return Ok(());
        };
        KnownContext::remember(self.unchecked_dir()?, cluster.id().as_str(), connection)
    }

    /// Connects to the first candidate that is the wanted cluster. Failing that, the result is the
    /// first failure, or else a connection to another cluster.
    pub(crate) async fn reach(
        &self,
        wanted: Option<&str>,
        candidates: Vec<ClusterAccess>,
    ) -> Result<ReachedCluster, Failure> {
        let mut failed = None;
        let mut other = None;
        for access in candidates {
            match self.connect(&access).await {
                Ok(cluster) if wanted.is_none_or(|wanted| wanted == cluster.id().as_str()) => {
                    return Ok(ReachedCluster { cluster, access });
                }
                Ok(cluster) => other = other.or(Some(ReachedCluster { cluster, access })),
                Err(failure) => failed = failed.or(Some(failure)),
            }
        }
        match (failed, other) {
            (None, Some(other)) => Ok(other),
            (failed, _) => Err(failed.unwrap_or_else(|| no_context(wanted.unwrap_or_default()))),
        }
    }
}

pub(crate) fn no_context(cluster: &str) -> Failure {
    Failure::usage(
        format!("no known kubeconfig context leads to cluster {cluster}"),
        "name one with `windlass resume RUN --context NAME`",
    )
}

/// Why a run is left alone.
pub(crate) fn unlocated(run: RunId, cluster: &str) -> Failure {
    Failure::usage(
        format!("run {run:#} skipped: {}", no_context(cluster).message),
        format!("windlass resume {run:#} --context NAME"),
    )
}
