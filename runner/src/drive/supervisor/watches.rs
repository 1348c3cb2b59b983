//! A watch takes the place of a cluster. So it shares nothing with a run on the same cluster, and
//! neither waits for the other.

use windlass_engine::OpenRun;

use super::{ClusterNews, ClusterPhase, Supervisor};
use crate::begin::watch::is_watch;

const PREFIX: &str = "watch/";

pub(super) fn watch_key(run: &OpenRun) -> Option<String> {
    is_watch(run).then(|| format!("{PREFIX}{}", run.run))
}

pub(super) fn is_watch_key(key: &str) -> bool {
    key.starts_with(PREFIX)
}

impl Supervisor {
    pub(super) fn claim_watch(&mut self, key: &str, run: OpenRun) {
        let id = key.to_owned();
        let runner = self.setup.runner.clone();
        let task = self.tasks.spawn(async move {
            let claim = Box::pin(runner.claim_watch(&run)).await;
            Some((id, ClusterNews::Claimed(claim.map(Box::new))))
        });
        self.clusters
            .insert(key.to_owned(), ClusterPhase::Claiming(task));
    }

    /// The id of the cluster whose runs are driven under this key.
    pub(super) fn cluster_id<'a>(&'a self, key: &'a str) -> &'a str {
        let run = self.open_on(key).next();
        run.and_then(|it| it.run.state.cluster.as_deref())
            .unwrap_or(key)
    }

    /// Whether a watch keeps this process running.
    pub(super) fn is_watching(&self) -> bool {
        self.stays_for_watches && self.clusters.keys().any(|key| is_watch_key(key))
    }

    /// A command that was handed a watch does not stay for it.
    pub(super) fn stop_if_only_watches(&self) {
        if !self.stays_for_watches
            && !self.is_stopping
            && !self.clusters.is_empty()
            && self.clusters.keys().all(|key| is_watch_key(key))
        {
            self.group.handle().stop();
        }
    }
}
