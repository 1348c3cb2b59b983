//! What all connections share.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::sync::{Semaphore, watch};
use windlass_runner::{Failure, unblocked};

use super::credentials::Credentials;
use super::origin::PublicUrl;
use crate::metrics::WorkerMetrics;
use crate::tracker::Tracker;

/// Half of a listener's connections, so that streams never crowd out requests.
pub(super) const MOST_STREAMS: usize = 128;

pub(crate) struct Site {
    pub(super) tracker: Arc<Tracker>,
    pub(super) metrics: WorkerMetrics,
    pub(super) credentials: RwLock<Credentials>,
    reloads: watch::Sender<()>,
    pub(super) url: PublicUrl,
    pub(super) streams: Arc<Semaphore>,
    /// Closed when the server stops.
    running: watch::Receiver<()>,
}

impl Site {
    pub(crate) fn new(
        tracker: Arc<Tracker>,
        metrics: WorkerMetrics,
        credentials: Credentials,
        url: PublicUrl,
        running: watch::Receiver<()>,
    ) -> Self {
        let streams = Arc::new(Semaphore::new(MOST_STREAMS));
        Self {
            tracker,
            metrics,
            credentials: RwLock::new(credentials),
            reloads: watch::Sender::new(()),
            url,
            streams,
            running,
        }
    }

    /// Reads tokens, roles and certificate again. Every request logs in by itself, so only the
    /// event streams must end.
    pub(crate) async fn reload(&self) {
        let mut lines = self.credentials.write().reload();
        let rules = self.credentials.read().rules();
        self.reloads.send_replace(());
        let runner = self.tracker.runner().clone();
        let record =
            move || rules.map(|(rules, people)| runner.record_approval_rules(&rules, people));
        if let Some(Err(Failure { message, .. })) = unblocked(record).await {
            lines.push(format!(
                "the journal keeps the old rules and tokens until the next reload: {message}"
            ));
        }
        for line in lines {
            self.tracker.log(&line);
        }
    }

    /// Completes at the next reload.
    pub(super) fn reloaded(&self) -> impl Future<Output = ()> + use<> {
        let mut reloads = self.reloads.subscribe();
        async move { reloads.changed().await.unwrap_or_default() }
    }

    /// Completes when the server stops.
    pub(crate) fn stopping(&self) -> impl Future<Output = ()> + use<> {
        let mut running = self.running.clone();
        async move { while running.changed().await.is_ok() {} }
    }
}
