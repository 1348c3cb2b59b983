//! Where the code of activities runs.

use std::panic::resume_unwind;

use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use crate::worker::Worker;

/// The event loop's own runtime, unless another was named.
#[derive(Default)]
pub(super) struct StepRuntime(Option<Handle>);

impl Worker {
    /// Runs all code of activities on another runtime. An append that waits for long then delays
    /// the next step, but nothing that is under way.
    #[must_use]
    pub fn running_steps_on(mut self, runtime: Handle) -> Self {
        self.steps = StepRuntime(Some(runtime));
        self
    }
}

impl StepRuntime {
    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        match &self.0 {
            Some(runtime) => runtime.spawn(work).abort_handle(),
            None => tokio::spawn(work).abort_handle(),
        }
    }

    pub(super) async fn run(&self, work: impl Future<Output = ()> + Send + 'static) {
        let Some(runtime) = &self.0 else {
            return work.await;
        };
        if let Err(error) = runtime.spawn(work).await
            && error.is_panic()
        {
            resume_unwind(error.into_panic());
        }
    }
}
