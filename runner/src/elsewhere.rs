//! The open runs of other machines, as their replicas in a cluster show them.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_engine::journal::JournalId;
use windlass_engine::{Event, OpenRun};

use crate::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::replica::ReplicaSource;
use crate::runner::{Runner, RunnerFuture};

/// The commands that look don't otherwise need a cluster, and must answer without one.
const LOOKUP_LIMIT: Duration = Duration::from_secs(5);

/// An open run that this journal could adopt.
pub struct RunElsewhere {
    pub state: OpenRun,
    /// The machine that drove it last.
    pub host: Option<String>,
}

impl Runner {
    /// Reads the replicas in a cluster. A journal in etcd adopts nothing, so it finds none.
    pub fn runs_elsewhere<'a>(
        &'a self,
        access: &'a ClusterAccess,
    ) -> RunnerFuture<'a, Vec<RunElsewhere>> {
        Box::pin(async move {
            if self.is_shared() {
                return Ok(Vec::new());
            }
            let lookup = async { self.runs_elsewhere_on(&self.connect(access).await?).await };
            let found = tokio::time::timeout(LOOKUP_LIMIT, lookup).await;
            found.unwrap_or_else(|_| {
                Err(Failure::new(
                    FailureClass::Unavailable,
                    format!("no answer within {} s", LOOKUP_LIMIT.as_secs()),
                    "retry",
                ))
            })
        })
    }

    pub(crate) async fn runs_elsewhere_on(
        &self,
        cluster: &Arc<Cluster>,
    ) -> Result<Vec<RunElsewhere>, Failure> {
        let own = JournalId::read(self.unchecked_dir()?)?.map(|id| id.to_string());
        let mut found = ReplicaSource::Cluster(cluster.clone()).open_runs().await?;
        found.retain(|found| Some(&found.journal) != own.as_ref());
        // A run that was adopted may have ended here without a replica.
        found.retain(|found| self.first_state(found.run).is_none());
        let elsewhere = found.into_iter().filter_map(|found| {
            let host = found.records.iter().rev().find_map(|record| {
                let Event::RunResumed { host, .. } = &record.event else {
                    return None;
                };
                Some(host.clone())
            });
            Some(RunElsewhere {
                state: OpenRun::fold(&found.records)?,
                host,
            })
        });
        Ok(elsewhere.collect())
    }
}
