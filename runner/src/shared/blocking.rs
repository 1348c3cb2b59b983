//! Keeps calls that wait for etcd away from the threads that must stay responsive.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tokio::sync::oneshot;

use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

impl Runner {
    /// Reads the journal from a thread that also renews leases, and so must not wait for etcd.
    pub(crate) async fn read_unblocked<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        if !self.is_shared() {
            return read(self);
        }
        let runner = self.clone();
        unblocked(move || read(&runner)).await
    }
}

pub async fn unblocked<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(call).await {
        Ok(value) => value,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the caller too.
        Err(_) => std::future::pending().await,
    }
}

/// Starts `work` on a runtime of its own. It goes on if the returned future is dropped.
pub fn on_own_thread<T, F>(
    name: &str,
    work: F,
) -> Result<impl Future<Output = T> + Send + use<T, F>, Failure>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    on_own_thread_with(name, || work)
}

/// The same for a future that can't be sent: `make` creates it on its thread.
pub fn on_own_thread_with<T, M, F>(
    name: &str,
    make: M,
) -> Result<impl Future<Output = T> + Send + use<T, M, F>, Failure>
where
    T: Send + 'static,
    M: FnOnce() -> F + Send + 'static,
    F: Future<Output = T>,
{
    let failed = |error: std::io::Error| {
        Failure::new(
            FailureClass::Failed,
            format!("can't start the thread of the {name}: {error}"),
            "raise the limits on open files and processes (ulimit -n, ulimit -u), then retry",
        )
    };
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build().map_err(failed)?;
    let (report, outcome) = oneshot::channel();
    let run = move || {
        let outcome = catch_unwind(AssertUnwindSafe(|| runtime.block_on(make())));
        // A call that still waits for etcd must not delay the exit.
        runtime.shutdown_background();
        // The caller may not wait for the result.
        let _ = report.send(outcome);
    };
    let thread = std::thread::Builder::new().name(name.to_owned());
    thread.stack_size(STACK_BYTES).spawn(run).map_err(failed)?;
    Ok(async move {
        match outcome.await {
            Ok(Ok(value)) => value,
            Ok(Err(panic)) => resume_unwind(panic),
            Err(gone) => resume_unwind(Box::new(gone)),
        }
    })
}

/// As much as the main thread has, where the worker of a folder runs.
const STACK_BYTES: usize = 8 << 20;
