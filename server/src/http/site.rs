//! What all connections share.

use std::sync::Arc;

use tokio::sync::{Semaphore, watch};

use super::origin::PublicUrl;
use super::tokens::AccessTokens;
use crate::metrics::WorkerMetrics;
use crate::tracker::Tracker;

/// Half of a listener's connections, so that streams never crowd out requests.
pub(super) const MOST_STREAMS: usize = 128;

pub(crate) struct Site {
    pub(super) tracker: Arc<Tracker>,
    pub(super) metrics: WorkerMetrics,
    pub(super) tokens: AccessTokens,
    pub(super) url: PublicUrl,
    pub(super) streams: Arc<Semaphore>,
    /// Closed when the server stops.
    running: watch::Receiver<()>,
}

impl Site {
    pub(crate) fn new(
        tracker: Arc<Tracker>,
        metrics: WorkerMetrics,
        tokens: AccessTokens,
        url: PublicUrl,
        running: watch::Receiver<()>,
    ) -> Self {
        let streams = Arc::new(Semaphore::new(MOST_STREAMS));
        Self {
            tracker,
            metrics,
            tokens,
            url,
            streams,
            running,
        }
    }

    /// Completes when the server stops.
    pub(crate) fn stopping(&self) -> impl Future<Output = ()> + use<> {
        let mut running = self.running.clone();
        async move { while running.changed().await.is_ok() {} }
    }
}
