//! Leaves the history of each run that ends in its cluster, where the replica drops it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use windlass_cluster::Cluster;
use windlass_cluster::replica::{KeptHistory, keep};
use windlass_engine::{OpenRun, Record};

use crate::event::RunnerEvent;
use crate::runner::Runner;

/// Bounds the release of a cluster whose API server does not respond.
const WRITE_LIMIT: Duration = Duration::from_secs(30);

/// For one claim of a cluster. Clones share the writes that are under way.
#[derive(Clone)]
pub(crate) struct HistoryKeeper {
    runner: Runner,
    cluster: Arc<Cluster>,
    journal: String,
    writes: Arc<Mutex<JoinSet<()>>>,
}

impl HistoryKeeper {
    pub(crate) fn new(runner: &Runner, cluster: &Arc<Cluster>, journal: &str) -> Self {
        Self {
            runner: runner.clone(),
            cluster: cluster.clone(),
            journal: journal.to_owned(),
            writes: Arc::default(),
        }
    }

    /// Starts the write. The journal has the history, so a failure only warns.
    pub(crate) fn keep(&self, records: Vec<Record>) {
        let Some(state) = OpenRun::fold(&records) else {
            return;
        };
        let history = KeptHistory { journal: self.journal.clone(), records };
        let runner = self.runner.clone();
        let cluster = self.cluster.clone();
        let mut writes = self.writes.lock();
        writes.spawn(async move {
            let write = keep(&cluster, &history, !state.held.is_empty());
            let cause = match tokio::time::timeout(WRITE_LIMIT, write).await {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer".to_owned(),
            };
            let run = state.run;
            runner.report(RunnerEvent::JournalWarning(&format!(
                "the cluster may not keep the history of run {run:#}: {cause}; `windlass export \
                 {run:#}` saves it"
            )));
        });
    }

    /// Waits for the writes, which need the cluster's lease.
    pub(crate) async fn finish(self) {
        let writes = std::mem::take(&mut *self.writes.lock());
        writes.join_all().await;
    }
}
