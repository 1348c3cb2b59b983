//! Where news of runs comes from, and how a person's answers reach them.

use std::sync::Arc;

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use windlass_engine::control::Request;
use windlass_engine::remote::{Watch, WorkerEvent};
use windlass_engine::{Clock, Update, WorkerHandle};
use windlass_runner::{Failure, Runner};

/// Where news comes from.
pub(crate) enum Feed {
    /// The worker of this process.
    Local(Receiver<Update>),
    /// The worker of another process.
    Remote(Watch),
}

impl Feed {
    /// The next news; `None` when the worker has gone.
    pub(super) async fn next(&mut self) -> Option<WorkerEvent> {
        match self {
            Self::Local(updates) => match updates.recv().await {
                Ok(update) => Some(WorkerEvent::Update(update)),
                Err(RecvError::Lagged(missed)) => Some(WorkerEvent::Missed(missed)),
                Err(RecvError::Closed) => None,
            },
            Self::Remote(watch) => watch.next().await.ok().flatten(),
        }
    }
}

/// How a person's answer reaches the run.
pub(crate) enum RequestSink {
    /// The worker of this process.
    Local(WorkerHandle),
    /// Whoever holds the journal.
    Remote(Runner, Arc<dyn Clock>),
}

/// Stops a worker of this process, which then ends by itself; `true` if there is none to wait for.
pub(super) fn stop(sink: &RequestSink) -> bool {
    match sink {
        RequestSink::Local(handle) => {
            handle.stop();
            false
        }
        RequestSink::Remote(..) => true,
    }
}

/// Passes a request on.
pub(super) async fn deliver(sink: &RequestSink, request: Request) -> Result<(), Failure> {
    match sink {
        RequestSink::Local(handle) => match handle.send(request).await {
            // Decided by somebody else in this very moment.
            Ok(Ok(()) | Err(_)) | Err(_) => Ok(()),
        },
        RequestSink::Remote(runner, clock) => runner.send(request, clock).await.map(drop),
    }
}
