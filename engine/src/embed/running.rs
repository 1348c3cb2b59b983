//! The worker that an engine shares with its clients.

use tokio::sync::watch;

use super::{CallResult, ClientCall, EngineError};
use crate::worker::WorkerHandle;

/// An engine's worker, which stops when the last reference is dropped.
pub(super) struct RunningWorker {
    pub(super) worker: WorkerHandle,
    pub(super) end: watch::Receiver<Option<EngineError>>,
}

impl RunningWorker {
    pub(super) async fn call(&self, call: ClientCall) -> CallResult {
        match self.worker.call(call).await {
            Ok(answer) => answer,
            Err(_) => Err(self.stopped().await),
        }
    }

    pub(super) async fn stopped(&self) -> EngineError {
        self.end
            .clone()
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|end| end.clone())
            .unwrap_or(EngineError::Stopped)
    }
}

impl Drop for RunningWorker {
    fn drop(&mut self) {
        self.worker.stop();
    }
}

impl std::fmt::Debug for RunningWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("end", &*self.end.borrow()).finish_non_exhaustive()
    }
}
